"""Find files in the folders that members publish: their listings are read, since the index has only one's own files."""

from __future__ import annotations

from collections.abc import AsyncIterator

from msgspec.structs import replace

from capsa.api.home.connection import HomeConnection
from capsa.api.publications.folders import list_folders, open_published
from capsa.client.catalog.contents import Contents
from capsa.client.search.resolver import FoundLine, Resolver
from capsa.core.batches import batched
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.names import SEPARATOR
from capsa.core.messages import LIST_MAX
from capsa.core.search.lines import PART_KEYS, Lines
from capsa.core.search.selection import Hit, Query, Scope, Selector
from capsa.errors import UsageError
from capsa.runtime import Lane


async def find_published(
    connection: HomeConnection, path: str, query: Query, *, every: bool
) -> AsyncIterator[FoundLine]:
    """Yield what is looked for below a path such as `@Ann/films`, `@Ann` (all that she publishes), or `@` (of all).

    `every` as for `Resolver.resolve`. Raises as `open_published`.
    """
    if query.scope is not Scope.NEWEST:
        raise UsageError("Members publish only what they have now.", "Leave out --deleted, --all and --at.")
    folders = await list_folders(connection, path.removesuffix(SEPARATOR))
    for place in [path] if folders is None else [folder.path for folder in folders]:
        contents = await open_published(connection, place)
        resolver = Resolver(connection.link, contents, home=connection.home.node, now=connection.clock.now())
        async for hits in _each_hits(connection, contents, place, query):
            for found in await resolver.resolve(hits, every=every):
                yield found


async def _each_hits(
    connection: HomeConnection, contents: Contents, prefix: str, query: Query
) -> AsyncIterator[list[Hit]]:
    types: dict[str, int] = {}
    lines, selector = Lines(), Selector(replace(query, keys=KeyRange.under(prefix)))

    async def select() -> list[Hit]:
        return await connection.workers.run(Lane.SEAL, selector.select, lines.cut(len(lines.keys)), list(types))

    async for view in contents.scan(prefix):
        lines.merge(view.key, view.versions, lambda name: types.setdefault(name, len(types)))
        if len(lines.keys) == PART_KEYS:
            for hits in batched(await select(), LIST_MAX):
                yield hits
    while lines.keys:
        for hits in batched(await select(), LIST_MAX):
            yield hits
