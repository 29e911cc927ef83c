"""Read the leaves of several catalogs that were not read before, key by key; what is known already is not opened."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable

from capsa.core.catalog.entries import StoredEntry
from capsa.core.catalog.pages import Inner, PageRef, Place, Steps, fetch, fetch_root, places_in


class UnreadLeaves:
    """A place in the unread leaves of several trees, moving through their keys in order."""

    def __init__(
        self,
        roots: Iterable[PageRef | None],
        known: Collection[bytes],
        wanted: Callable[[str, str | None], bool] = lambda low, high: True,
    ) -> None:
        """Leave out pages that are `known`, with all below them, and those whose keys are not `wanted`.

        These are given by the first and a last one, which the page may have; None: to the end.
        """
        self.leaves: set[bytes] = set()
        """The ids of all leaves that were met, known ones included: at the end, of all that there are."""
        self.inner: set[bytes] = set()
        """Those of the pages above them that were read."""
        self._known = known
        self._wanted = wanted
        self._sources = [_Source(root) for root in roots if root is not None]

    def next_key(self) -> Steps[tuple[str, list[StoredEntry]] | None]:
        """Return the next key with its entries in unread leaves; None at the end. Raises as `Cursor.next_leaf`.

        Where a key goes on in a leaf that is known, those entries are not among them.
        """
        for source in self._sources:
            if not source.entries:
                yield from self._fill(source)
        self._sources = [source for source in self._sources if source.entries]
        if not self._sources:
            return None
        key = min(source.entries[0].key for source in self._sources)
        found: list[StoredEntry] = []
        for source in self._sources:
            while source.entries and source.entries[0].key == key:
                found.append(source.entries.popleft())
                if not source.entries:  # the rest of this key may be in the next leaf
                    yield from self._fill(source)
        return key, found

    def _fill(self, source: _Source) -> Steps[None]:
        while source.ahead and not source.entries:
            place = source.ahead.pop()
            page_id = place.child.page.id if isinstance(place, Place) else place.id
            if page_id in self._known or page_id in self.leaves:
                self.leaves.add(page_id)
                continue
            if isinstance(place, Place) and not self._wanted(place.child.key, place.below and place.below[0]):
                continue
            page = yield from (fetch(place) if isinstance(place, Place) else fetch_root(place))
            if isinstance(page, Inner):
                self.inner.add(page_id)
                source.ahead += reversed(places_in(page, place.below if isinstance(place, Place) else None))
            else:
                self.leaves.add(page_id)
                source.entries += page.items


class _Source:
    """One tree: the pages ahead, the next one last, and the entries that were read but not yet taken."""

    def __init__(self, root: PageRef) -> None:
        self.ahead: list[Place | PageRef] = [root]
        self.entries: deque[StoredEntry] = deque()
