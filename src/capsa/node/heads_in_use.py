"""Track the heads of the owner's catalog whose trees are being read, so that their replaced pages are not deleted."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from capsa.core.catalog.heads import Head, SeenHead
from capsa.core.catalog.page_lifetimes import KeptSequences, tag_of_device

_REPLIES_KEPT: Final = 8
"""How many of the last different replies to a command count as in use.

A command reports its heads with each request, but cannot report those of a reply that is still on its way.
"""


class _Reader:
    """The heads that one command may be reading."""

    def __init__(self) -> None:
        self.reported: Sequence[SeenHead] = ()
        self.replies = deque[Sequence[Head]](maxlen=_REPLIES_KEPT)


class HeadsInUse:
    """The heads that commands and updates of targets rely on, however long ago these heads were superseded."""

    def __init__(self) -> None:
        self._readers: dict[Hashable, _Reader] = {}
        self._starts: list[Sequence[Head]] = []

    def note(self, session: Hashable, reported: Sequence[SeenHead], reply: Sequence[Head]) -> None:
        """Record the heads that a command says it still reads, and those that it is being given."""
        if (reader := self._readers.get(session)) is None:
            reader = self._readers[session] = _Reader()
        reader.reported = reported
        if not reader.replies or reader.replies[-1] != reply:
            reader.replies.append(reply)

    def closed(self, session: Hashable) -> None:
        """Forget the heads of a command whose connection has ended."""
        self._readers.pop(session, None)

    @contextmanager
    def all_from(self, heads: Sequence[Head]) -> Iterator[None]:
        """Count the given heads and all later ones of their devices as in use, for the duration of the context."""
        self._starts.append(heads)
        try:
            yield
        finally:
            self._starts.remove(heads)

    def of(self, tag: bytes) -> KeptSequences:
        """Return the heads in use of the devices with a tag (`capsa.core.catalog.page_lifetimes`)."""

        def sequences(groups: Iterable[Sequence[Head | SeenHead]]) -> Iterator[int]:
            return (one.sequence for group in groups for one in group if tag_of_device(one.device) == tag)

        reported = sequences(reader.reported for reader in self._readers.values())
        given = sequences(reply for reader in self._readers.values() for reply in reader.replies)
        return KeptSequences((*reported, *given), min(sequences(self._starts), default=None))
