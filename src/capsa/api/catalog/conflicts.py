"""List and acknowledge the files that several of the owner's computers wrote without knowledge of each other."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from functools import partial
from typing import TYPE_CHECKING

from capsa.api.home.connection import CommandContext
from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.replication import cached_summary
from capsa.core.catalog.conflicts import conflicting_versions, vector_for_acknowledgement
from capsa.core.catalog.view import PathView
from capsa.core.files.names import Spellings
from capsa.core.files.restore_paths import Selection
from capsa.core.messages import LIST_MAX

if TYPE_CHECKING:
    from capsa.client.commit.recorder import CatalogTransaction


async def find_conflicts(connection: CommandContext, path: Spellings) -> AsyncIterator[PathView]:
    """Yield the files with conflicting versions at a path or below it. Snapshots and published folders have none."""
    if isinstance(contents := await connection.shown(), CurrentContents):
        async for view in contents.scan_folder(await contents.spelling(path)):
            if conflicting_versions(view):
                yield view


async def find_hidden_conflicts(connection: CommandContext, prefix: Spellings, listed: int) -> list[str]:
    """Return the paths with a prefix that a listing leaves out, because a delete marker hides a conflicting version.

    This reads the catalog again, so it is done only if the node has counted more conflicts than the `listed` ones.
    """
    if not isinstance(contents := await connection.shown(), CurrentContents):
        return []
    if (await cached_summary(connection.link)).conflicts <= listed:
        return []
    views = contents.scan_all(await contents.spelling(prefix, prefix=True))
    return [view.path async for view in views if view.hidden and conflicting_versions(view)]


async def acknowledge_conflicts(connection: CommandContext, path: str = "") -> int:
    """Accept the current versions at a path or below it, for all computers; return how many conflicts that ends."""
    count = 0
    async for views in abatched(find_conflicts(connection, Selection.spellings(path or ".")), LIST_MAX):
        await connection.files().recorder.transact(partial(_record, views))
        count += len(views)
    return count


async def _record(views: Sequence[PathView], transaction: CatalogTransaction) -> None:
    for view in views:
        transaction.add_version_vector(view.path, vector_for_acknowledgement(view))
    await transaction.publish()
