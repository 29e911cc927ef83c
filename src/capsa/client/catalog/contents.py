"""Read what a catalog says at one moment, or what a snapshot shows: fetch its pages, and decrypt them."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from typing import Final, TypeVar

from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.live import LiveCursor
from capsa.core.catalog.lookup import PathStatus, survey
from capsa.core.catalog.pages import Inner, Page, PageRef, Steps, open_page
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor, look_up, look_up_all
from capsa.core.control.catalog import Gather, Gathered
from capsa.core.encryption import SUITE_COMPRESSED
from capsa.core.files.names import SEPARATOR, Spellings, usual
from capsa.core.ids import BlockId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.errors import NotFoundError, UnreachableError

PAGES_CACHED_MAX: Final = 128
"""In memory, a page takes up to ten times its encoded 64 KiB."""
ITEMS_LASTING_MAX: Final = 40_000
"""Entries in the pages that a program keeps between its looks at the catalog: about 20 MB."""

_READ_AHEAD: Final = 64

T = TypeVar("T")


class LastingPages:
    """The pages that were used last. They hold keys of files: drop them with those of the owner."""

    def __init__(self) -> None:
        self._pages: OrderedDict[BlockId, Page] = OrderedDict()
        self._items = 0
        self.items_max = ITEMS_LASTING_MAX
        self.added = 0
        """How many were ever added."""

    def get(self, block: BlockId) -> Page | None:
        """Return a page if it is here."""
        if (page := self._pages.get(block)) is not None:
            self._pages.move_to_end(block)
        return page

    def add(self, block: BlockId, page: Page) -> None:
        """Keep a page, in place of those that were not used for longest."""
        self.drop(block)
        self._pages[block] = page
        self.added += 1
        self._items += len(page.items)
        while self._items > self.items_max:
            self.drop(next(iter(self._pages)))

    def drop(self, block: BlockId) -> None:
        """Forget a page, if it is here."""
        if (page := self._pages.pop(block, None)) is not None:
            self._items -= len(page.items)


class CatalogView:
    """What the union of some trees of entries holds. Pages that were read are cached."""

    def __init__(
        self,
        link: ControlClient,
        roots: Mapping[NodeId, PageRef | None],
        pages: dict[BlockId, Page] | None = None,
        lasting: LastingPages | None = None,
        made: Mapping[BlockId, bytes] | None = None,
    ) -> None:
        """Read the trees that begin at `roots`, by the devices that wrote them. Blocks in `made` are stored nowhere.

        `lasting` pages outlive these contents, and are used in place of `pages`.
        """
        self._link = link
        self._pages = {} if pages is None else pages
        self._lasting = lasting
        self.made = made or {}
        self._row: Inner | None = None
        """The parent of the leaves that were used last."""
        self._in_a_row: BlockId | None = None
        self._ahead: dict[BlockId, memoryview] = {}
        self.roots = dict(roots)
        self.spent: set[BlockId] | None = None
        """The pages that listings skip, if these are known (`capsa.core.catalog.live`)."""

    async def drive(self, steps: Steps[T]) -> T:
        """Run a generator of `capsa.core.catalog`, and fetch the pages that it asks for."""
        try:
            wanted = next(steps)
            while True:
                wanted = steps.send(await self._page(wanted))
        except StopIteration as stop:
            result: T = stop.value
            return result

    async def _page(self, ref: PageRef) -> Page:
        if ref.id in self._link.gaps.pruned:
            return self._link.gaps.pruned[ref.id]
        page = self._pages.get(ref.id) if self._lasting is None else self._lasting.get(ref.id)
        if page is None:
            page = self._opened(open_page(ref, self.made.get(ref.id) or await self._read(ref.id)))
            self._remember(ref.id, page)
        if isinstance(page, Inner) and page.height == 1:
            self._row = page
        return page

    def _remember(self, block: BlockId, page: Page) -> None:
        if self._lasting is not None:
            self._lasting.add(block, page)
            return
        while len(self._pages) >= PAGES_CACHED_MAX:
            del self._pages[next(iter(self._pages))]
        self._pages[block] = page

    async def _read(self, block: BlockId) -> memoryview:
        """Return a page's block. Compact leaves are small: those that are read in a row come many at a time."""
        if block not in self._ahead and self._row is not None and self._in_a_row:
            ids = [child.page.id for child in self._row.items]
            if block in ids[1:] and ids[(place := ids.index(block)) - 1] == self._in_a_row:
                self._ahead = await self._fetch_ahead(ids[place : place + _READ_AHEAD])
        found = self._ahead.pop(block, None) or await self._fetch(block)
        self._in_a_row = block if found[0] == SUITE_COMPRESSED else None
        return found

    async def _fetch_ahead(self, blocks: Sequence[BlockId]) -> dict[BlockId, memoryview]:
        await self._link.ask(Gather(tuple(blocks)), Gathered)  # so that they stay at home, as below
        return await self._link.fetch_several(blocks)

    async def _fetch(self, block: BlockId) -> memoryview:
        try:
            # Keep pages of the owner's other devices at home, so that the catalog can be read offline.
            return await self._link.fetch(block, keep=True)
        except (NotFoundError, UnreachableError):
            self._link.gaps.doubt()
            raise

    async def do_without(self, device: NodeId, *, lost: bool) -> bool:
        """Whether a reader may go on without a block that a device stored for the catalog; if so, that is noted."""
        return False

    def _opened(self, page: Page) -> Page:
        """Return a page as it is to be read."""
        return page

    async def pages(self) -> AsyncIterator[tuple[NodeId, PageRef]]:
        """Yield all pages of the catalog, each with the device that stored it."""
        for device, root in self.roots.items():
            ahead = [] if root is None else [(root, True)]
            while ahead:
                ref, may_be_inner = ahead.pop()
                if ref.id not in self._link.gaps.pruned:
                    yield device, ref
                if may_be_inner and isinstance(page := await self._page(ref), Inner):
                    ahead += [(child.page, page.height > 1) for child in page.items]

    async def spelling(self, spellings: Spellings, *, prefix: bool = False) -> str:
        """Return the first spelling under which something is or was stored; else the usual one.

        This may be a file, or the files in a folder. With `prefix`, keys need only begin with it.
        """
        for text in spellings[: len(spellings) if len(spellings) > 1 else 0]:
            ranges = [PathRange.under(text)] if prefix else [PathRange.only(text), PathRange.under(text + SEPARATOR)]
            for keys in ranges:
                cursor = UnionCursor(self.roots.values(), keys)
                while (view := await self.drive(cursor.next_path())) is not None:
                    if view.versions or view.removed:
                        return text
        return usual(spellings)

    async def is_folder(self, key: str) -> bool:
        """Whether anything is stored under a key and a slash."""
        return await anext(aiter(self.scan(key + SEPARATOR)), None) is not None

    async def look_up(self, key: str) -> PathView:
        """Return all that is known of one key."""
        return await self.drive(look_up(self.roots.values(), key))

    async def look_up_all(self, keys: Iterable[str]) -> dict[str, PathView]:
        """Return all that is known of each key, in one walk."""
        return await self.drive(look_up_all(self.roots.values(), keys))

    async def views_of(self, keys: Iterable[str]) -> AsyncIterator[list[PathView]]:
        """Yield the same in order, up to `LIST_MAX` keys at a time."""
        for some in batched(sorted(keys), LIST_MAX):
            yield [*(await self.look_up_all(some)).values()]

    def live(self, keys: PathRange) -> LiveCursor:
        """Return a cursor over the keys in a range that have a current version."""
        return LiveCursor(self.roots.values(), keys, self.spent)

    async def views(self, keys: PathRange, limit: int) -> list[PathView]:
        """Return up to `limit` of the keys in a range that have a current version, in order."""
        return await self.drive(self.live(keys).next_paths(limit))

    async def kept(self, keys: PathRange, limit: int, *, only_hidden: bool = False) -> list[PathView]:
        """Return the same with hidden keys: all that have a version."""
        cursor = UnionCursor(self.roots.values(), keys)
        found: list[PathView] = []
        while len(found) < limit and (view := await self.drive(cursor.next_path())) is not None:
            if view.hidden if only_hidden else view.versions:
                found.append(view)
        return found

    async def scan(self, prefix: str = "") -> AsyncIterator[PathView]:
        """Yield the keys that begin with `prefix` and have a current version, in order."""
        cursor = self.live(PathRange.under(prefix))
        while (view := await self.drive(cursor.next_path())) is not None:
            yield view

    async def scan_all(self, prefix: str = "", after: str = "") -> AsyncIterator[PathView]:
        """Yield all keys that begin with `prefix`, in order, including removed ones; those behind `after` if given."""
        keys = PathRange.under(prefix)
        cursor = UnionCursor(self.roots.values(), keys.after(after) if after else keys)
        while (view := await self.drive(cursor.next_path())) is not None:
            yield view

    async def scan_folder(self, key: str) -> AsyncIterator[PathView]:
        """Yield a key itself and all keys below it, as `scan_all` does; everything if it is empty."""
        for keys in PathRange.of_folder(key):
            cursor = UnionCursor(self.roots.values(), keys)
            while (view := await self.drive(cursor.next_path())) is not None:
                yield view

    async def scan_removed(self, prefix: str = "", after: str = "") -> AsyncIterator[PathView]:
        """Yield those of `scan_all` that had a version that was removed."""
        async for view in self.scan_all(prefix, after):
            if view.removed:
                yield view

    async def survey(self, keys: Iterable[str]) -> dict[str, PathStatus]:
        """Return the status of each key, in one walk."""
        return await self.drive(survey(self.roots.values(), keys))
