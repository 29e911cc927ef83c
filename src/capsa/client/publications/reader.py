"""Read other members' folders: published folders, as `@NAME/FOLDER`, and folders that were shared by a cap.

Names, paths and links come from other people. Paths are checked here, and `get -r` writes nothing outside its folder.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.client.catalog.contents import CatalogView
from capsa.client.gets.reader import FileReader
from capsa.client.link import ControlClient
from capsa.core.catalog.entries import NewerEntry, StoredEntry
from capsa.core.catalog.pages import Inner, Leaf, Page, PageRef
from capsa.core.files.caps import Cap
from capsa.core.files.names import SEPARATOR, is_valid_path, last_part
from capsa.core.files.pages import MEDIA_TYPE_SNAPSHOT
from capsa.core.ids import OwnerId, format_id
from capsa.core.members.names import ID_SHOWN, Named, check_one_member, find_named, is_id_prefix
from capsa.core.publications import Folder, Published
from capsa.core.snapshots.listing import LISTING
from capsa.core.snapshots.record import SnapshotRecord
from capsa.errors import FormatError, NotFoundError, RefusedError

SIGN: Final = "@"
"""The first character of a published folder's path."""


class PublishingMember(Struct, frozen=True):
    """A member who publishes folders."""

    owner: OwnerId
    name: str
    published: Published


class FoundFolder(Struct, frozen=True):
    """A member's published folder, and its path as the user typed it, such as `@Ann/films`."""

    member: PublishingMember
    folder: Folder
    path: str


def path_of(publisher: PublishingMember, names: Iterable[str]) -> str:
    """Return the path of a member's publications: `@NAME`, or `@` and an id prefix if the name is not unique."""
    wanted = publisher.name.casefold()
    is_unique = sum(name.casefold() == wanted for name in names) == 1
    return SIGN + (publisher.name if wanted and is_unique else format_id(publisher.owner)[:ID_SHOWN])


def find_publisher(asked: str, members: Mapping[OwnerId, str]) -> tuple[str, OwnerId]:
    """Parse the member at the start of a path such as `@Ann/films`; return that prefix and the member.

    Raises `NotFoundError` if no member matches, and `UsageError` if several do, whatever they publish.
    """
    word, found = match_publishers(asked, members)
    if not found:
        raise NotFoundError(f"No member is called {word!r}.", at_terminal("`capsa ls @` lists who publishes what."))
    check_one_member(word, found)
    return SIGN + word, OwnerId(found[0].id)


def match_publishers(asked: str, members: Mapping[OwnerId, str]) -> tuple[str, list[Named]]:
    """Return the name or id at the start of a path such as `@Ann/films`, and all members that it fits."""
    rest, known = asked.removeprefix(SIGN), [Named(owner, name, owner) for owner, name in members.items()]
    first = rest.partition(SEPARATOR)[0]
    # An id goes before a name, because `path_of` builds paths from ids.
    if by_id := [one for one in known if is_id_prefix(first, one.id)]:
        return first, by_id
    # A member's name may contain a slash, so the longest matching name is taken.
    word = max((rest[: len(name)] for name in members.values() if name and _begins(rest, name)), key=len, default="")
    return word or first, find_named(word, known)


def _begins(path: str, name: str) -> bool:
    return path[: len(name)].casefold() == name.casefold() and path[len(name) : len(name) + 1] in ("", SEPARATOR)


def find_folder(asked: str, publishers: Iterable[PublishingMember], members: Mapping[OwnerId, str]) -> FoundFolder:
    """Return the published folder that a path leads into; raises `NotFoundError`, and `UsageError` for two members."""
    member, owner = find_publisher(asked, members)
    there = [one for one in publishers if one.owner == owner and one.published.folders]
    rest = asked[len(member) :].removeprefix(SEPARATOR)
    name = rest.partition(SEPARATOR)[0]
    found = [(one, folder) for one in there for folder in one.published.folders if folder.name == name]
    if not there:
        raise NotFoundError(f"{member[1:]} publishes nothing.", at_terminal("`capsa ls @` lists who publishes what."))
    if not found:
        folders = ", ".join(f"{member}/{folder.name}" for one in there for folder in one.published.folders)
        what = f"{member[1:]} publishes no folder {name!r}" if name else f"{member} stands for all that is published"
        raise NotFoundError(f"{what}.", f"There are {folders}.")
    [(publisher, folder)] = found
    return FoundFolder(publisher, folder, f"{member}{SEPARATOR}{name}")


class OthersContents(CatalogView):
    """A view of another member's published or shared folder, with its files renamed to appear below `path`."""

    def __init__(
        self, link: ControlClient, listing: PageRef | None, stored_path: str, path: str, *, is_own: bool = False
    ) -> None:
        super().__init__(link, {LISTING: listing})
        self._stored_path = stored_path
        self.path = path
        self.is_own = is_own
        """Whether the reading user is the member who publishes this folder."""

    def _opened(self, page: Page) -> Page:
        """Return a page with the publisher's path prefix replaced by the reader's, which preserves the order."""
        if isinstance(page, Inner):
            return Inner(page.height, tuple(replace(child, key=self._renamed(child.key)) for child in page.items))
        return Leaf(tuple(map(self._entry, page.items)))

    def _entry[E: StoredEntry](self, entry: E) -> E:
        if isinstance(entry, NewerEntry) and entry.known is not None:
            return replace(entry, key=self._renamed(entry.key), known=self._entry(entry.known))
        return replace(entry, key=self._renamed(entry.key))

    def _renamed(self, stored_path: str) -> str:
        if self._stored_path and not f"{stored_path}{SEPARATOR}".startswith(f"{self._stored_path}{SEPARATOR}"):
            raise FormatError("A folder of another member names files that are not in it.", "Tell that member.")
        return self.path + stored_path[len(self._stored_path) :]


async def open_shared(link: ControlClient, reader: FileReader, cap: Cap) -> OthersContents:
    """Return the files of a folder that was shared by this cap; raises `RefusedError` if it is the cap of a file."""
    root = await reader.open(cap)
    if root.media_type != MEDIA_TYPE_SNAPSHOT:
        raise RefusedError(
            "This is the cap of a file, not of a folder.", at_terminal("Fetch it with `capsa get`, without -r.")
        )
    record = SnapshotRecord.parse(root.inline)
    if record.prefix and not is_valid_path(record.prefix):
        raise FormatError("A shared folder has an invalid name.")
    return OthersContents(link, record.listing, record.prefix, last_part(record.prefix))
