"""Remember when each catalog page next has something to expire, so that a pass reads only new pages and due ones.

Pages never change, and whatever happens to a path adds an entry to a new page. So a known page that is not due yet need
not be read: if one of its paths has changed, that path is examined through the new page.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct, field

from capsa.core.catalog.pages import Inner, PageRef, Place, Steps, fetch_at
from capsa.core.catalog.scan import PathRange

_PAGE_ID_SIZE: Final = 12


class DueIndex(Struct):
    """The result of the last pass over one bucket. It is only a cache, and contains no names."""

    inputs: bytes = b""
    """A hash of the bucket's settings and of the backed-up folders, for which the times were computed."""
    day: int = 0
    """The midnight that ends the day of the pass, as a Unix time."""
    due: int = 0
    """The earliest Unix time at which anything in the bucket expires."""
    pages: dict[bytes, int] = field(default_factory=dict)
    """By `key_of` each leaf page, the earliest Unix time at which the rules change one of its paths."""


def key_of(leaf: Place | PageRef) -> bytes:
    """Return the key of a page in a `DueIndex`."""
    return (leaf.child.page if isinstance(leaf, Place) else leaf).id[:_PAGE_ID_SIZE]


def list_leaves(root: PageRef, paths: PathRange) -> Steps[list[Place | PageRef]]:
    """Return the leaf pages of a catalog tree that may have paths of a range, in order, without reading them."""
    leaves: list[Place | PageRef] = []
    ahead: list[Place | PageRef] = [root]
    while ahead:
        place = ahead.pop()
        if isinstance(place, Place) and not place.height:
            leaves.append(place)
            continue
        page, below = yield from fetch_at(place)
        if isinstance(page, Inner):
            ahead += reversed(paths.places_in(page, below))
        else:
            leaves.append(place)
    return leaves


def paths_in(leaf: Place | PageRef, paths: PathRange) -> Steps[list[str]]:
    """Return the paths of a range that have an entry in a leaf page, in order."""
    page, _ = yield from fetch_at(leaf)
    assert not isinstance(page, Inner)
    return list(dict.fromkeys(entry.key for entry in paths.entries_in(page)))
