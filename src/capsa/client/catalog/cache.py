"""An in-memory cache of the catalog, with which reading an unchanged catalog costs only one request to the node."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from math import inf
from typing import Final

from capsa.client.catalog.contents import CatalogPageCache, CatalogView
from capsa.client.catalog.current import CurrentContents, Owner
from capsa.client.catalog.spent import SpentIndex
from capsa.client.link import ControlClient
from capsa.core.ids import OwnerId

IDLE_SECONDS: Final = 60.0
"""The cache is cleared after this long without a read, so that an idle program does not hold its memory."""


class CatalogCache:
    """Caches the most recently read catalog and its pages.

    The pages contain the encryption keys of files, so call `clear` when the owner's keys are locked.
    """

    def __init__(self, spent: SpentIndex | None = None) -> None:
        self.pages = CatalogPageCache()
        self.companion: object = None
        """Any data that a reader has derived from the cached catalog. It is cleared together with the cache."""
        self.album: tuple[object, CatalogView] | None = None
        """The cached listing of the published folder that was read last, as a cache key and a view of its files."""
        self.members: tuple[float, dict[OwnerId, str]] = -inf, {}
        """The time at which the members' names were read for published folders, and the names by owner id."""
        self.thumbnails: tuple[CatalogView, CatalogView] | None = None
        """A catalog, and the indexes of thumbnails that it points to."""
        self._spent = spent
        self._last: tuple[object, CurrentContents] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._used = False

    async def read(self, link: ControlClient, owner: Owner, heads: Sequence[bytes]) -> CurrentContents:
        """Return the catalog that the signed catalog heads describe, from the cache if they are unchanged."""
        self._used = True
        if self._timer is None:
            self._expire()
        state = heads, link.gaps.missing_heads
        if self._last is None or self._last[0] != state or not self._last[1].is_plain or self._last[1].needs_recheck():
            contents = await CurrentContents(link, owner, heads, self.pages).read(link.gaps.missing_heads)
            if self._spent is not None and contents.is_plain:
                contents.spent = self._spent.pages_of(contents.entries)
            self._last = state, contents
        return self._last[1]

    def clear(self) -> None:
        """Empty the cache, and save the index of catalog pages that listings can skip."""
        if self._timer is not None:
            self._timer.cancel()
        if self._spent is not None:
            self._spent.save()
        self.pages, self.companion, self._last, self._timer = CatalogPageCache(), None, None, None
        self.album = self.thumbnails = None

    def _expire(self) -> None:
        if self._used:
            self._used, self._timer = False, asyncio.get_running_loop().call_later(IDLE_SECONDS, self._expire)
        else:
            self.clear()
