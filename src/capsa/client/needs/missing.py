"""Find the files and snapshots that cannot be restored now, because a block is neither here nor within reach."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.forecast import prove_remains
from capsa.client.files.blocks import unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.needs.walk import Need, NeededData
from capsa.core.catalog.disk_names import full_path
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.status import Holders
from capsa.core.messages import LIST_MAX
from capsa.runtime import loop_time

_NAMED_MAX: Final = 1000


class Missing(Struct):
    """The files and snapshots that cannot be restored at the moment."""

    files: int = 0
    """How many files of the catalog lack their current version or an earlier one."""
    paths: list[str] = []
    """The paths of the first thousand files that cannot be restored."""
    snapshots: list[str] = []
    """The ids of the snapshots that cannot be restored completely."""
    is_catalog_whole: bool = False

    @property
    def is_nothing(self) -> bool:
        return self.is_catalog_whole and not (self.files or self.snapshots)


class MissingSearch:
    """Finds the files and snapshots with blocks that no reachable node or target has, without reading their content.

    It is given the batches of one walk over all needed data, which may serve another purpose too.
    """

    def __init__(self, link: ControlClient, contents: CurrentContents, deadline: asyncio.Timeout | None = None) -> None:
        """Prepare a search. `deadline` limits the other work of a shared walk, and is suspended during the search."""
        self._link = link
        self._contents = contents
        self._deadline = deadline
        self._has_skipped = False
        self._damaged = 0
        """A bit mask of the snapshots that need an unreadable version."""
        self._last_path: str | None = None
        self._is_readable: dict[int, bool] = {}
        """The results so far, by `_content_mark`, because most versions are both in the catalog and in snapshots."""
        self.missing = Missing()
        self.is_finished = False

    async def add(self, needs: Iterable[Need]) -> None:
        """Check the file versions in the next batch of the walk."""
        marked = [(_content_mark(version), version, need) for need in needs if (version := need.version) is not None]
        new = {mark: version for mark, version, _ in marked if mark not in self._is_readable}
        with unless_unreadable(), _suspended(self._deadline):
            lost = set(map(_content_mark, await _find_unreadable(self._link, self._contents, list(new.values()))))
            self._is_readable |= {mark: mark not in lost for mark in new}
        for mark, version, need in marked:
            if mark not in self._is_readable:
                self._has_skipped = True
            elif not self._is_readable[mark]:
                self._note_unreadable(version, need)

    def _note_unreadable(self, version: VersionEntry, need: Need) -> None:
        self._damaged |= need.snapshots
        if need.view is not None and version.key != self._last_path:
            self._last_path = version.key
            self.missing.files += 1
            if self.missing.files <= _NAMED_MAX:
                self.missing.paths.append(full_path(version))

    def finish(self, needed: NeededData) -> None:
        """Complete the result, after a walk that has reached its end."""
        self.missing.snapshots = [one.id for one in needed.select(self._damaged | needed.pages.unreadable)]
        self.missing.is_catalog_whole = not (self._has_skipped or self._contents.gaps or self._contents.lost_catalogs)
        self.is_finished = True


async def find_missing(link: ControlClient, contents: CurrentContents) -> Missing:
    """Run a `MissingSearch` with a walk of its own."""
    search = MissingSearch(link, contents)
    with unless_unreadable():
        needed = await NeededData.open(link, contents)
        async for batch in abatched(needed.versions(), LIST_MAX):
            await search.add(need for _, need in batch)
        search.finish(needed)
    return search.missing


@contextmanager
def _suspended(deadline: asyncio.Timeout | None) -> Iterator[None]:
    """Keep the time within the context from counting towards a deadline."""
    if deadline is None or deadline.expired() or (when := deadline.when()) is None:
        yield
        return
    left = when - loop_time()
    deadline.reschedule(None)
    try:
        yield
    finally:
        deadline.reschedule(loop_time() + left)


def _content_mark(version: VersionEntry) -> int:
    """Return a hash that is equal for versions with the same blocks, such as all the small files within one pack."""
    return hash(version.root if version.blocks == 1 else version.cap)


async def _find_unreadable(
    link: ControlClient, contents: CurrentContents, versions: Sequence[VersionEntry]
) -> Sequence[VersionEntry]:
    """Return the versions with unavailable blocks.

    Members are asked only if this computer and its targets lack some.
    """
    for question in (partial(Holders, here_only=True), partial(Holders, here_only=False)):
        proofs = await prove_remains(link, versions, home=contents.owner.device, question=question)
        versions = [version for version, proof in zip(versions, proofs, strict=True) if not proof.readable]
    return versions
