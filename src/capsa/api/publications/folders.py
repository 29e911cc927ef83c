"""Publish, list, open and update the folders that all members of the network can read."""

from __future__ import annotations

from datetime import datetime

from msgspec import Struct
from msgspec.structs import asdict

from capsa.advice import at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.notes import StateFiles, named_lock
from capsa.client.listings.publications import read_publications
from capsa.client.members import read_roster
from capsa.client.publications.publisher import Publisher
from capsa.client.publications.reader import (
    SIGN,
    OthersContents,
    PublishingMember,
    find_folder,
    find_publisher,
    match_publishers,
    path_of,
)
from capsa.core.catalog.moves import Route
from capsa.core.catalog.scan import PathRange
from capsa.core.files.names import SEPARATOR, last_part
from capsa.core.files.restore_paths import Selection
from capsa.core.ids import OwnerId, format_id
from capsa.core.publications import check_folder_name, combine
from capsa.core.text.times import moment
from capsa.errors import NotFoundError, UsageError
from capsa.runtime import loop_time

_LOCK = "publishing"
_NAMES_SECONDS = 2.0
"""How long the members' names are cached for opening albums. One screen of photos opens an album forty times."""


class PublishedFolder(Struct, frozen=True):
    """A folder that a member has published for all members to read."""

    path: str
    """The path by which members address the folder, such as `@Ann/films`."""
    member: str
    owner: str
    """The id of the publishing member."""
    name: str
    key: str
    """The folder's stored path in the publisher's own catalog."""
    published: datetime
    """When the member last updated their published folders, by their own clock."""


class Album(PublishedFolder, frozen=True):
    """A folder that a member has published for all members to read, with a flag that says whether it is yours."""

    own: bool
    """Whether you are the folder's publisher."""

    @classmethod
    def of(cls, folder: PublishedFolder, owner: OwnerId) -> Album:
        """Convert a published folder to an `Album`, marked as own if the given owner has published it."""
        return cls(**asdict(folder), own=folder.owner == format_id(owner))


async def publish(
    connection: CommandContext, prefix: str, name: str = "", *, replacing: bool = True
) -> PublishedFolder:
    """Let all members read a folder, including its future changes. Repeating the call changes nothing.

    Members address it as `@MEMBER/NAME`; the name defaults to the folder's name. Raises `NotFoundError` if the folder
    has no files. If another folder is published under that name and `replacing` is false, raises `RefusedError`.
    """
    contents = await connection.contents()
    stored_path = await contents.spelling(Selection.spellings(prefix))
    if not stored_path:
        raise UsageError("You cannot publish all files at once.", "Name a folder.")
    if not await contents.is_folder(stored_path):
        raise NotFoundError(
            f"{stored_path} is not a folder that contains stored files.", at_terminal("`capsa ls` lists all files.")
        )
    name = check_folder_name(name or last_part(stored_path))
    async with named_lock(connection.home.root, _LOCK):
        await _publisher(connection).publish(stored_path, name, replacing=replacing)
    [folder] = [one for one in await list_published(connection) if one.name == name]
    return folder


async def unpublish(connection: CommandContext, name: str) -> None:
    """Stop publishing a folder. Members may keep what they have downloaded. Raises `NotFoundError`."""
    async with named_lock(connection.home.root, _LOCK):
        await _publisher(connection).unpublish(name)


async def renew_publications(connection: CommandContext) -> None:
    """Update the owner's published folders, so that other members see their current contents."""
    if await read_publications(connection.link, connection.home.network, own=True):
        async with named_lock(connection.home.root, _LOCK):
            await _publisher(connection).renew()


async def follow_move(connection: CommandContext, route: Route) -> None:
    """Update the publications of folders that are being moved, so that they stay published."""
    async with named_lock(connection.home.root, _LOCK):
        await _publisher(connection).follow(route)


async def list_albums(connection: CommandContext) -> list[Album]:
    """Return the folders that all members publish, by member and name."""
    return [Album.of(one, connection.home.owner) for one in await list_folders(connection, SIGN) or ()]


async def list_published(connection: CommandContext) -> list[PublishedFolder]:
    """Return the folders that this owner publishes."""
    folders = await list_folders(connection, SIGN) or []
    return [one for one in folders if one.owner == format_id(connection.home.owner)]


async def list_folders(connection: CommandContext, path: str) -> list[PublishedFolder] | None:
    """List all published folders for the path `@`, or one member's for `@Ann`. Return None for a deeper path.

    Raises `NotFoundError` if no member has this name, and `UsageError` if several have it.
    """
    members, publishers = await _read(connection)
    path, selected = path.removesuffix(SEPARATOR), set(members)
    if path != SIGN:
        named, owner = find_publisher(path, members)
        if path != named:
            return None
        selected = {owner}
    return [
        PublishedFolder(
            f"{path_of(one, members.values())}{SEPARATOR}{folder.name}",
            one.name,
            format_id(one.owner),
            folder.name,
            folder.key,
            moment(one.published.created),
        )
        for one in publishers
        for folder in one.published.folders
        if one.owner in selected
    ]


async def open_published(connection: CommandContext, path: str) -> OthersContents:
    """Return the files of the published folder that a path such as `@Ann/films/sea.mkv` leads into.

    Raises `NotFoundError` if there is none, and `UsageError` if two members have this name.
    """
    members, publishers = await _read(connection, _NAMES_SECONDS)
    found = find_folder(path, publishers, members)
    if (last := connection.catalog.album) is None or last[0] != found:
        is_own = found.member.owner == connection.home.owner
        contents = OthersContents(connection.link, found.folder.listing, found.folder.key, found.path, is_own=is_own)
        last = connection.catalog.album = found, contents
    assert isinstance(last[1], OthersContents)
    return last[1]


async def leads_into_album(connection: CommandContext, path: str) -> bool:
    """Whether a path names a member and a folder, as `@Ann/films` does, which need not be published."""
    if not path.startswith(SIGN):
        return False
    roster = await connection.roster()
    word, found = match_publishers(path, {owner: roster.given_name(owner) for owner in roster.members})
    return bool(found) and path.removesuffix(SEPARATOR) != SIGN + word


async def means_published(connection: CommandContext, stored_path: str) -> bool:
    """Whether a path refers to a published folder: it starts with `@`, and no file of the owner has that prefix."""
    return stored_path.startswith(SIGN) and not await (await connection.contents()).views(
        PathRange.under(stored_path), 1
    )


async def _read(connection: CommandContext, age_max: float = 0.0) -> tuple[dict[OwnerId, str], list[PublishingMember]]:
    """Return all members' names, cached for up to `age_max` seconds, and the members who publish folders."""
    values = await read_publications(connection.link, connection.home.network)
    read_at, members = connection.catalog.members
    if loop_time() - read_at >= age_max or any(value.owner not in members for value in values):
        roster = await read_roster(connection.link, connection.home.network)
        members = {owner: roster.given_name(owner) for owner in roster.members}
        connection.catalog.members = loop_time(), members
    publishers = [
        PublishingMember(owner, members[owner], combine([value for value in values if value.owner == owner]))
        for owner in {value.owner for value in values} & members.keys()
    ]
    return members, sorted(publishers, key=lambda one: (one.name.casefold(), one.owner))


def _publisher(connection: CommandContext) -> Publisher:
    return Publisher(connection.files().recorder, StateFiles(connection.home.root))
