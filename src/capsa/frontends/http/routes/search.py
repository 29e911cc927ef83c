"""Routes that search for files, and that report the disk usage of folders."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from capsa.api import DiskUsage, FindArguments, FoundFile
from capsa.api.results import Listing
from capsa.frontends.http.operations import Call, Routes

routes = Routes()


class Search(Struct, frozen=True):
    """The query and pagination for a search in file names."""

    text: str
    """The words to look for in the names."""
    after: str = ""
    """The position at which to continue. Pass the `next` of the previous response, even if that had no results."""
    limit: int = 200
    """The maximum number of results."""


class Find(Struct, frozen=True):
    """The filters and pagination for finding files, as in `capsa find`."""

    pattern: str = ""
    """A word in the file's name, or a pattern as in `.gitignore`."""
    type: str = ""
    """The type of the files to find: `file`, `link`, `folder`, or a media type such as `image`."""
    newer: str = ""
    """Find only files modified since this day or time, or within this duration."""
    older: str = ""
    """Find only files modified before this day, time or age."""
    larger: str = ""
    """Find only files larger than this size, such as `10MB`."""
    smaller: str = ""
    """Find only files smaller than this size."""
    prefix: str = ""
    """Find only paths that begin with this prefix."""
    at: str = ""
    """The snapshot to search, given by its name, a day or a time."""
    deleted: bool = False
    """Whether to find only removed files."""
    after: str = ""
    """The position at which to continue. Pass the `next` of the previous response."""
    limit: Annotated[int, Meta(ge=1, le=1000)] = 200
    """The maximum number of results."""


class FoundFiles(Struct, frozen=True):
    """One page of search results, including removed files. The paths of folders end with `/`."""

    files: tuple[FoundFile, ...]
    next: str | None = None
    """The value to pass as `after` for the next page; null on the last page."""


class Measured(Struct, frozen=True):
    """The options for a report of disk usage."""

    prefix: str = ""
    """The stored folder to measure; by default, all files."""
    depth: int = 1
    """The number of levels of subfolders to list."""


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
