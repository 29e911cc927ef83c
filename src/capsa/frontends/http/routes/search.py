"""Routes that find files, and add up what they take."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from capsa.api import DiskUsage, FindArguments, FoundFile
from capsa.api.results import Listing
from capsa.frontends.http.operations import Call, Routes

routes = Routes()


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


@routes.add("GET", "/api/v1/search")
async def search(call: Call, query: Search) -> Listing:
    """Find files and folders by their names."""
    return await call.client.search(query.text, after=query.after, limit=query.limit)


@routes.add("GET", "/api/v1/find")
async def find(call: Call, query: Find) -> FoundFiles:
    """Find files by name, type, date and size, removed ones too."""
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


@routes.add("GET", "/api/v1/usage")
async def measure(call: Call, query: Measured) -> DiskUsage:
    """Return the size of each folder, and the space that it uses."""
    return await call.client.usage(query.prefix, depth=query.depth)
