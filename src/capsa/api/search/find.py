"""Find files and folders by name, type, date and size, in the index of all names that the catalog has or had."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, suppress
from datetime import datetime
from typing import TypedDict

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.api.catalog.listing import check_limit
from capsa.api.home.connection import CommandContext
from capsa.api.keywords import check_keywords
from capsa.api.publications.folders import list_albums, list_folders, means_published, open_published
from capsa.api.results import File, Listing, file_of
from capsa.api.snapshots.point_in_time import catalog_at
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import CurrentContents
from capsa.client.search.index import NameIndex, read_names
from capsa.client.search.resolver import ResolvedHit, Resolver, VersionState
from capsa.core.batches import batched
from capsa.core.catalog.scan import PathRange
from capsa.core.files.names import SEPARATOR, prefix_spellings
from capsa.core.files.pages import Kind
from capsa.core.messages import LIST_MAX
from capsa.core.search.patterns import Pattern, parse_name, parse_pattern, parse_words
from capsa.core.search.selection import Hit, Query, Scope, Selector
from capsa.core.snapshots.moments import parse_since
from capsa.core.snapshots.selector import means_now
from capsa.core.text.quantities import parse_size
from capsa.core.text.times import moment
from capsa.errors import IntegrityError, NotFoundError, UsageError
from capsa.runtime import Lane


class FindArguments(TypedDict, total=False):
    """Conditions on the files to find, besides their names."""

    type: str
    """The type of entry to find: `file`, `link`, `folder`, or a media type such as `image/jpeg`.

    Either half of a media type works too, such as `image` or `pdf`.
    """
    newer: str | datetime
    """Only files that were modified at or after this: a day, a time, or an age such as `7d`."""
    older: str | datetime
    """Only files that were modified before this: a day, a time, or an age such as `7d`."""
    larger: str | int
    """Only files that have more bytes than this, such as `10MB`."""
    smaller: str | int
    """Only files that have fewer bytes than this, such as `10MB`."""
    prefix: str
    """Only files whose stored path begins with this text."""
    after: str
    """Only files whose stored path sorts after this path, for pagination."""
    deleted: bool
    """Only files that have been removed."""
    all_versions: bool
    """Find all versions of each file, rather than only the newest."""
    at: str
    """Search in a snapshot, selected by its name or by a day or time."""


class FoundFile(Struct, frozen=True):
    """A file version or folder that matches a search."""

    key: str
    """The stored path. It ends with `/` for a folder that contains files."""
    kind: str
    """The type of the entry: `file`, `link` or `folder`."""
    size: int
    media_type: str
    mtime: datetime | None
    state: str
    """Where the version is now: `current`, `older` (superseded), `snapshot`, `bin` or `gone`.

    It is `unknown` instead of `gone` if a computer that may have the version did not answer.
    """
    until: datetime | None = None
    """When a version in the bin expires; None if that depends on other computers."""
    snapshot: str | None = None
    """The name, or else the time, of the newest snapshot that contains a removed version. It can be passed as `at`."""
    file: File | None = None
    """The full details of the version; None for a version that is gone, and for a folder that contains files."""


async def find_files(
    connection: CommandContext, pattern: str, options: FindArguments, *, details: bool = True, of_gone: bool = False
) -> AsyncIterator[FoundFile]:
    """Yield the stored files that match a name pattern and further conditions, sorted by stored path.

    If `details` is false, the results omit their `file` field, which saves a lookup. If `of_gone` is true, that field
    is also filled in for versions that are gone. Raises `UsageError`, and `NotFoundError` for an unknown snapshot.
    """
    async for found in _find(connection, pattern, options, details=details):
        hit = found.hit
        version = None if found.fate in (VersionState.GONE, VersionState.UNKNOWN) and not of_gone else found.version
        yield FoundFile(
            hit.path,
            Kind(hit.kind).name.lower(),
            hit.size,
            hit.media_type,
            None if hit.path.endswith(SEPARATOR) else moment(hit.mtime_ns / 1e9),
            found.fate.value,
            None if found.until is None else moment(found.until),
            found.snapshot,
            file_of(version, found.copies) if details and version is not None else None,
        )


async def _find(
    connection: CommandContext, pattern: str, options: FindArguments, *, details: bool
) -> AsyncIterator[ResolvedHit]:
    check_keywords(options, FindArguments.__annotations__)
    contents: CatalogView = await connection.contents()
    prefix = await contents.spelling(prefix_spellings(options.get("prefix", "")), prefix=True)
    query = _query(prefix, options, connection.clock.now())
    is_published, shown = await means_published(connection, prefix), contents
    # In a search, `at` always selects a snapshot, so `now` means the newest snapshot.
    if (at := options.get("at")) and not is_published:
        shown = await (await catalog_at(connection, "latest" if means_now(at) else at, (prefix,))).shown()
        prefix = await shown.spelling(prefix_spellings(options.get("prefix", "")), prefix=True)
        query = _query(prefix, options, connection.clock.now())
    if pattern := pattern or ("*" if query.type == "folder" else ""):
        named = await _name_in_use(connection, shown, pattern, Query(scope=query.scope, paths=PathRange.under(prefix)))
        query = replace(query, pattern=named or parse_pattern(pattern))
    if is_published:
        async for found in _find_published(connection, prefix, query, details=details):
            yield found
        return
    resolver = _resolver(connection, contents)
    async for hits in _hit_batches(connection, shown, query):
        for found in await (resolver.resolve_in(shown, hits) if at else resolver.resolve(hits, every=details)):
            yield found


async def _find_published(
    connection: CommandContext, path: str, query: Query, *, details: bool
) -> AsyncIterator[ResolvedHit]:
    """Search published folders under a path such as `@Ann/films`, `@Ann` (all of Ann's) or `@` (all members')."""
    if query.scope is not Scope.NEWEST:
        raise UsageError(
            "Published folders contain only current files.", at_terminal("Leave out --deleted, --all and --at.")
        )
    folders = await list_folders(connection, path)
    for place in [path] if folders is None else [folder.path for folder in folders]:
        contents = await open_published(connection, place)
        resolver = _resolver(connection, contents)
        async for hits in _hit_batches(connection, contents, replace(query, paths=PathRange.under(place))):
            for found in await resolver.resolve(hits, every=details):
                yield found


async def _name_in_use(connection: CommandContext, contents: CatalogView, text: str, among: Query) -> Pattern | None:
    """Return a literal pattern for a text that looks like a shell pattern, if a file or folder has that name."""
    if (name := parse_name(text)) is None:
        return None
    query = replace(among, pattern=name, scope=Scope.CURRENT if among.scope is Scope.NEWEST else among.scope)
    async with aclosing(_hit_batches(connection, contents, query)) as hits:
        return name if await anext(hits, None) else None


def _query(prefix: str, options: FindArguments, now: float) -> Query:
    deleted, every, at = options.get("deleted", False), options.get("all_versions", False), options.get("at", "")
    if deleted + every + bool(at) > 1:
        raise UsageError("Choose only one of: removed files, all versions, or a snapshot.")
    stored_paths, kind = PathRange.under(prefix), options.get("type", "").lower()
    return Query(
        None,
        Scope.DELETED if deleted else Scope.ALL if every or at else Scope.NEWEST,
        stored_paths.after(options["after"]) if options.get("after") else stored_paths,
        kind,
        _time(options.get("newer"), now),
        _time(options.get("older"), now),
        _size(options.get("larger")),
        _size(options.get("smaller")),
    )


async def _hit_batches(connection: CommandContext, contents: CatalogView, query: Query) -> AsyncGenerator[list[Hit]]:
    """Yield batches of the entries that match a query.

    The current catalog is searched through the name index. Snapshots and published folders have no index, and are
    scanned.
    """
    if not isinstance(contents, CurrentContents):
        parts = read_names(contents, query.paths)
    else:
        parts = NameIndex(connection.home.root, connection.keys, connection.workers, contents).parts(query.paths)
    selector = Selector(query)
    async for part, types in parts:
        for hits in batched(await connection.workers.run(Lane.SEAL, selector.select, part, types), LIST_MAX):
            yield hits


def _resolver(connection: CommandContext, contents: CatalogView) -> Resolver:
    home, now = connection.home.node, connection.clock.now()
    return Resolver(connection.link, contents, home=home, now=now, watched=connection.facts.serving)


async def search(connection: CommandContext, text: str, *, after: str, limit: int) -> Listing:
    """Return one page of the files and folders whose stored paths contain all the words of a search text.

    At least one word must be in the last path component. Case and accents are ignored. `after` is the last path of the
    previous result.
    """
    check_limit(limit)
    stored_paths = PathRange().after(after) if after else PathRange()
    query = Query(parse_words(text), Scope.CURRENT, stored_paths)
    return _as_listing(await _first_found(connection, await connection.contents(), query, limit + 1), limit)


async def search_albums(connection: CommandContext, text: str, *, after: str, limit: int) -> Listing:
    """Search other members' published folders (albums) for paths that contain all the words of a text.

    Returns up to `limit` results whose paths follow `after`. An album that is damaged or lost is left out.
    """
    check_limit(limit)
    words, found = parse_words(text), list[ResolvedHit]()
    for path in sorted(album.path + SEPARATOR for album in await list_albums(connection) if not album.own):
        if len(found) <= limit and (stored_paths := PathRange.under(path).common(PathRange().after(after))):
            with suppress(IntegrityError, NotFoundError):
                contents = await open_published(connection, path)
                found += await _first_found(connection, contents, Query(words, Scope.CURRENT, stored_paths), limit + 1)
    return _as_listing(found, limit)


async def _first_found(
    connection: CommandContext, contents: CatalogView, query: Query, count: int
) -> list[ResolvedHit]:
    hits: list[Hit] = []
    async for some in _hit_batches(connection, contents, query):
        hits += some
        if len(hits) >= count:
            break
    return await _resolver(connection, contents).resolve(hits[:count], every=True)


def _as_listing(found: list[ResolvedHit], limit: int) -> Listing:
    return Listing(
        tuple(file_of(one.version, one.copies) for one in found[:limit] if one.version is not None),
        tuple(one.hit.path for one in found[:limit] if one.version is None),
        found[limit - 1].hit.path if len(found) > limit else None,
    )


def _time(given: str | datetime | None, now: float) -> float | None:
    if isinstance(given, datetime):
        return given.timestamp()
    return None if given is None else parse_since(given, now)


def _size(given: str | int | None) -> int | None:
    return parse_size(given) if isinstance(given, str) else given
