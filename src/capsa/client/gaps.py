"""Record, for one connection to the local node, which parts of the catalog were unreadable.

See `capsa.core.catalog.gaps`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from capsa.core.catalog.gaps import Gap
from capsa.core.catalog.pages import Page
from capsa.core.control.catalog import MissingHead
from capsa.core.control.commands import HeadsReply
from capsa.core.files.names import NotStoredError
from capsa.core.ids import BlockId
from capsa.core.members.named_nodes import NamedNode
from capsa.core.text.consistency import describe_silent
from capsa.errors import NotFoundError

_WHOLE_SECONDS: Final = 60.0
"""How long a catalog tree that was found complete on the local node is trusted without another check."""
_WHOLE_MAX: Final = 65_536
"""The number of pages that are remembered as complete, after which all are checked again."""
_PRUNED_MAX: Final = 1024
_OTHER_MEMBERS: Final = "To read another member's file, you need its cap, or the member must publish its folder."


class GapLog:
    """Records the unreadable parts (gaps) of the catalog, and caches which catalog trees were found complete."""

    def __init__(self) -> None:
        self.mark = 0
        """A counter of the catalog gaps that readers have met.

        Pass an earlier value to `since` to get the newer gaps.
        """
        self.pruned: dict[BlockId, Page] = {}
        """In-memory copies of catalog tree nodes without their missing children, so that the rest can be read."""
        self.silent: Sequence[NamedNode] = ()
        """The owner's computers that did not answer when their newest catalogs were last looked up."""
        self.missing_heads: Sequence[MissingHead] = ()
        """The newer heads that were known to exist, but not found, when the newest catalogs were last looked up."""
        self.reads = 0
        """The number of times that the catalog heads were read."""
        self.needs_quorum = False
        """Whether the node requires a quorum, so that a reader must fail rather than show an incomplete catalog."""
        self._has_other_members = False
        self._met: dict[bytes, tuple[int, Gap]] = {}
        self._whole: set[BlockId] = set()
        """The catalog pages that the local node has, together with all pages below them."""
        self._whole_until = 0.0

    def note(self, gap: Gap) -> None:
        """Record that a reader has found a part of a device's catalog unreadable."""
        self.mark += 1
        self._met[gap.device] = self.mark, gap

    def since(self, mark: int = 0) -> list[Gap]:
        """Return the unreadable parts of the catalog that readers have met since an earlier moment; by default, all.

        `mark` is the value that the counter `self.mark` had at that moment.
        """
        return [gap for met, gap in self._met.values() if met > mark]

    def note_heads(self, reply: HeadsReply) -> None:
        """Record from a reply which of the owner's computers did not answer, and whether there are other members."""
        self.reads += 1
        self.needs_quorum = reply.needs_quorum
        self.missing_heads = reply.missing
        self.silent, self._has_other_members = reply.silent, reply.has_other_members

    def describe_silent(self) -> str:
        """Return a sentence that names the owner's computers that did not answer; empty if all did."""
        return describe_silent([one.called for one in self.silent]) if self.silent else ""

    def explain(self, error: NotFoundError, *, with_silent: bool = True) -> None:
        """Add to the hint of an error where else the missing file may be, unless the hint says so already."""
        may_be_foreign = isinstance(error, NotStoredError) and self._has_other_members
        for sentence in (_OTHER_MEMBERS if may_be_foreign else "", self.describe_silent() if with_silent else ""):
            if sentence not in error.hint:
                error.advice += sentence

    def forget(self) -> None:
        """Forget the recorded catalog gaps, before the connection's only reader reads the catalog again."""
        self._met.clear()

    def add_pruned(self, pages: dict[BlockId, Page]) -> None:
        """Cache copies of catalog tree nodes without their missing children, so that the rest can still be read.

        The oldest cached copies are evicted.
        """
        old = [block for block in self.pruned if block not in pages]
        for block in old[: max(0, len(old) - _PRUNED_MAX)]:
            del self.pruned[block]
        self.pruned |= pages

    def unchecked(self, pages: Iterable[BlockId], now: float) -> set[BlockId]:
        """Return those of these catalog pages whose subtrees were not found complete recently."""
        if now >= self._whole_until:
            self._whole.clear()
        return {page for page in pages if page not in self._whole}

    def found_whole(self, pages: Iterable[BlockId], now: float) -> None:
        """Record that the local node has these catalog pages, and all pages below them."""
        if len(self._whole) > _WHOLE_MAX:
            self._whole.clear()
        if not self._whole:
            self._whole_until = now + _WHOLE_SECONDS
        self._whole.update(pages)

    def mark_for_recheck(self) -> None:
        """Make the next reader check all catalog trees for completeness again, because a page was missing."""
        self._whole.clear()
