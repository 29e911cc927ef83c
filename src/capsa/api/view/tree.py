"""A catalog or a snapshot as folders with names in them, as a file system has it."""

from __future__ import annotations

from msgspec import Struct

from capsa.client.catalog.contents import CatalogView
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import listed_name
from capsa.core.catalog.pages import Steps
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, look_up
from capsa.core.files.filenames import spell, spell_exactly, unspell
from capsa.core.files.names import SEPARATOR, last_part
from capsa.core.files.pages import Kind


class Item(Struct, frozen=True, gc=False):
    """A file, a link or a folder. A folder that only its files make has no `version`."""

    path: str
    version: VersionEntry | None = None

    @property
    def kind(self) -> Kind:
        return Kind.FOLDER if self.version is None else self.version.kind

    @property
    def name(self) -> bytes:
        """Return its name in its folder, as a disk would have it."""
        return unspell(last_part(self.path)) if self.version is None else listed_name(self.version)


class Children(Struct, frozen=True):
    """Some of what a folder holds; `rest` is where the listing goes on, if it does."""

    items: list[Item]
    rest: str | None = None


class Tree:
    """Where two computers made a file and a folder of one name at the same time, it has the file."""

    def __init__(self, contents: CatalogView) -> None:
        self._contents = contents

    async def stored_path_of(self, path: bytes) -> str:
        """Return the key that a path is stored under, or else would be: all normal forms of a name find its file."""
        if path.isascii() and (plain := path.decode()).isprintable():
            return plain
        folder = ""
        for name in path.split(SEPARATOR.encode()):
            part = spell(name)
            if unspell(part) != name:
                for twin in (spell_exactly(name), name.decode(errors="replace")):
                    if await self.find(folder + twin):
                        part = twin
                        break
            folder += part + SEPARATOR
        return folder[:-1]

    async def find(self, stored_path: str) -> Item | None:
        """Return what has this key; the empty one is the folder of everything."""
        if not stored_path:
            return Item(stored_path)
        view = await self._contents.look_up(stored_path)
        return item_of(view) if view.current is not None or await self._contents.is_folder(stored_path) else None

    async def children(self, folder: str, limit: int, start: str = "") -> Children:
        """Return up to `limit` items of a folder, from the key `start` on. What lies deeper is not read."""
        return await self._contents.drive(self._children(folder and folder + SEPARATOR, limit, start))

    def _children(self, prefix: str, limit: int, start: str) -> Steps[Children]:
        cursor = self._contents.live(PathRange(max(prefix, start), PathRange.under(prefix).high))
        items: list[Item] = []
        while (view := (yield from cursor.next_path())) is not None:
            if len(items) == limit:
                return Children(items, view.path)
            if (end := view.path.find(SEPARATOR, len(prefix))) < 0:
                items.append(item_of(view))
                continue
            cursor.skip_to(PathRange.under(view.path[: end + 1]).high or "")
            if items and items[-1].path == view.path[:end]:
                continue
            own = yield from look_up(self._contents.roots.values(), view.path[:end])
            if own.current is None:  # else it was listed by its own key
                items.append(item_of(own))
        return Children(items)


def item_of(view: PathView) -> Item:
    """Return the file or folder that a key shows. It has no version if nothing is stored under the key itself."""
    version = view.current
    if view.metadata and (
        version is None or (version.kind is Kind.FOLDER and version.lamport < view.metadata[0].lamport)
    ):
        version = view.metadata[0]
    return Item(view.path, version)
