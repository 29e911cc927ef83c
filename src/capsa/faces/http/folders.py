"""Files and folders found by their names, and new folders."""

from __future__ import annotations

import asyncio
from tempfile import TemporaryDirectory
from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.api import DiskUsage, FindArguments, FoundFile
from capsa.api.results import FailedFile, Listing, StoredFile
from capsa.core.files.names import check_new_key
from capsa.errors import RefusedError
from capsa.faces.http.operations import Call, Operation


class Search(Struct, frozen=True):
    """Words of names; go on at `after`, the `next` of the last answer, which may have found nothing yet."""

    text: str
    after: str = ""
    limit: int = 200


class Find(Struct, frozen=True):
    """What files are looked for, as `capsa find` has it; go on at `after`, the `next` of the last answer."""

    pattern: str = ""
    type: str = ""
    newer: str = ""
    older: str = ""
    larger: str = ""
    smaller: str = ""
    prefix: str = ""
    at: str = ""
    deleted: bool = False
    after: str = ""
    limit: Annotated[int, Meta(ge=1, le=1000)] = 200


class FoundFiles(Struct, frozen=True):
    """Files, removed ones too, and folders, whose keys end with `/`; `next` is where it goes on, if it does."""

    files: tuple[FoundFile, ...]
    next: str | None = None


class Measured(Struct, frozen=True):
    """The folder to measure, by default everything, and how many levels of folders to list."""

    prefix: str = ""
    depth: int = 1


class NewFolder(Struct, frozen=True):
    """A folder without files."""

    key: str


async def search(call: Call) -> Listing:
    """Find files and folders by their names."""
    query: Search = call.query
    return await call.client.search(query.text, after=query.after, limit=query.limit)


async def find(call: Call) -> FoundFiles:
    """Find files by name, type, date and size, among all that was ever stored."""
    query: Find = call.query
    options = FindArguments(type=query.type, prefix=query.prefix, at=query.at, deleted=query.deleted, after=query.after)
    for name in ("newer", "older", "larger", "smaller"):
        if given := getattr(query, name):
            options[name] = given
    found: list[FoundFile] = []
    async for one in call.client.find(query.pattern, **options):
        if len(found) == query.limit:
            return FoundFiles(tuple(found), found[-1].key)
        found.append(one)
    return FoundFiles(tuple(found))


async def measure(call: Call) -> DiskUsage:
    """Return how much is stored in each folder, and what it costs."""
    return await call.client.usage(call.query.prefix, depth=call.query.depth)


async def make_folder(call: Call) -> StoredFile:
    """Store an empty folder."""
    key = check_new_key(call.body.key)
    folder = await asyncio.to_thread(TemporaryDirectory, prefix="capsa-")
    try:
        async for outcome in call.client.put_folder(folder.name, key, wait=False):
            if isinstance(outcome, FailedFile):
                raise outcome.error
            if isinstance(outcome, StoredFile):
                return outcome
    finally:
        await asyncio.to_thread(folder.cleanup)
    raise RefusedError(f"The folder {key} cannot be made.", "Choose another name.")


OPERATIONS: Final = (
    Operation("GET", "/api/v1/search", "Find files and folders by their names.", search, query=Search, returns=Listing),
    Operation(
        *("GET", "/api/v1/find", "Find files by name, type, date and size, removed ones too.", find),
        query=Find,
        returns=FoundFiles,
    ),
    Operation("GET", "/api/v1/usage", "Add up what is stored.", measure, query=Measured, returns=DiskUsage),
    Operation(
        *("POST", "/api/v1/folders", "Make an empty folder.", make_folder),
        takes=NewFolder,
        returns=StoredFile,
        status=201,
    ),
)
