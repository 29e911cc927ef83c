"""Folders that members let all others read: published, found, and kept up to date."""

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
    find_publishers,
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
"""For how long the members' names serve to open albums: a screen of photos does that forty times."""


class PublishedFolder(Struct, frozen=True):
    """A folder that a member publishes. `path` is how to name it: `@Ann/films`; `owner` is the member's id.

    `key` is what it is called in the member's own catalog. `published` is when the member last changed what it
    publishes, by its own clock.
    """

    path: str
    member: str
    owner: str
    name: str
    key: str
    published: datetime


class Album(PublishedFolder, frozen=True):
    """A published folder, and whether it is the owner's `own`."""

    own: bool

    @classmethod
    def of(cls, folder: PublishedFolder, owner: OwnerId) -> Album:
        """Return a folder as this owner sees it."""
        return cls(**asdict(folder), own=folder.owner == format_id(owner))


async def publish(
    connection: CommandContext, prefix: str, name: str = "", *, replacing: bool = True
) -> PublishedFolder:
    """Let all members read a folder, as it is and as it will be, until `unpublish`; a repeat changes nothing.

    They name it `@MEMBER/NAME`, by default after the folder. Raises `NotFoundError` if nothing is stored there,
    and `RefusedError` if another folder has that name, unless this one is `replacing` it.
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
    """Let others read a folder no longer; what they have read, they may keep. Raises `NotFoundError`."""
    async with named_lock(connection.home.root, _LOCK):
        await _publisher(connection).unpublish(name)


async def renew_publications(connection: CommandContext) -> None:
    """Let others see what changed in the folders that this owner publishes."""
    if await read_publications(connection.link, connection.home.network, own=True):
        async with named_lock(connection.home.root, _LOCK):
            await _publisher(connection).renew()


async def follow_move(connection: CommandContext, route: Route) -> None:
    """Keep publishing the folders that move by a route."""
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
    """Return all published folders for `@`, those of a member for `@Ann`, and None for a path that leads into one.

    Raises `NotFoundError` if no member has this name.
    """
    members, publishers = await _read(connection)
    path, selected = path.removesuffix(SEPARATOR), set(members)
    if path != SIGN:
        named, owners = find_publishers(path, members)
        if path != named:
            return None
        selected = set(owners)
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
    try:
        member, _ = find_publishers(path, {owner: roster.given_name(owner) for owner in roster.members})
    except NotFoundError:
        return False
    return path.removesuffix(SEPARATOR) != member


async def means_published(connection: CommandContext, stored_path: str) -> bool:
    """Whether a key is the path of something published: no file of one's own begins with it."""
    return stored_path.startswith(SIGN) and not await (await connection.contents()).views(
        PathRange.under(stored_path), 1
    )


async def _read(connection: CommandContext, age_max: float = 0.0) -> tuple[dict[OwnerId, str], list[PublishingMember]]:
    """Return the names of all members, at most `age_max` seconds old, and those who publish something now."""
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
