"""Remember, for one connection to a home, where its catalog could not be read (`capsa.core.catalog.gaps`)."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from capsa.core.catalog.gaps import Gap
from capsa.core.catalog.pages import Page
from capsa.core.ids import BlockId

_WHOLE_SECONDS: Final = 60.0
"""How long the pages of a tree count as being at home without another look."""
_PRUNED_MAX: Final = 1024


class GapLog:
    """The gaps that readers met, and what spares the next reader work."""

    def __init__(self) -> None:
        self.mark = 0
        """Counts up whenever a gap is met: see `since`."""
        self.pruned: dict[BlockId, Page] = {}
        """Inner pages without their missing children, which exist only here."""
        self._met: dict[bytes, tuple[int, Gap]] = {}
        self._whole: dict[BlockId, float] = {}

    def note(self, gap: Gap) -> None:
        """Note that a reader met a gap."""
        self.mark += 1
        self._met[gap.device] = self.mark, gap

    def since(self, mark: int = 0) -> list[Gap]:
        """Return the gaps that any reader met since `mark` had this value."""
        return [gap for met, gap in self._met.values() if met > mark]

    def forget(self) -> None:
        """Forget the gaps that were met: the only reader of this link reads the catalog again."""
        self._met.clear()

    def add_pruned(self, pages: dict[BlockId, Page]) -> None:
        """Keep pruned pages, in place of the oldest."""
        old = [block for block in self.pruned if block not in pages]
        for block in old[: max(0, len(old) - _PRUNED_MAX)]:
            del self.pruned[block]
        self.pruned |= pages

    def unchecked(self, roots: Collection[BlockId], now: float) -> set[BlockId]:
        """Return the roots whose trees were not lately found whole; other roots are forgotten."""
        self._whole = {root: until for root, until in self._whole.items() if root in roots and until > now}
        return set(roots) - self._whole.keys()

    def found_whole(self, roots: Iterable[BlockId], now: float) -> None:
        """Note that all pages of these trees are at home."""
        self._whole |= dict.fromkeys(roots, now + _WHOLE_SECONDS)

    def doubt(self) -> None:
        """Have the next reader look at all trees again: a page was not there."""
        self._whole.clear()
