"""Find the revoked computers whose catalogs (file lists) are lost, and let the owner dismiss that warning.

Each computer keeps its own acknowledgements, so that a thief at one computer cannot silence the others. A computer also
writes them into its manifests on backup targets, from where only `recover --from` takes them over. See also
`capsa.core.health.lost_catalogs`.
"""

from __future__ import annotations

from capsa.api.home.connection import CommandContext
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.replication import ask_summary, cached_summary
from capsa.client.needs.count import count_files
from capsa.core.copies.grades import AcknowledgeCatalogs, LostCatalog, unacknowledged
from capsa.errors import UnreachableError


async def find_lost_catalogs(connection: CommandContext, contents: CurrentContents | None = None) -> tuple[str, ...]:
    """Return the names of the computers whose lost catalogs were not acknowledged.

    The keys must be unlocked. The catalog is read, unless its `contents` are given.
    """
    return tuple(one.computer for one in await _find_unacknowledged(connection, contents))


async def record_lost_catalogs(connection: CommandContext) -> None:
    """Tell the node if a revoked computer's catalog is lost, so that it can report that while the keys are locked.

    This is done by counting the stored files again.
    """
    if await _find_unacknowledged(connection):
        summary = await ask_summary(connection.link)
        await count_files(connection.link, await connection.contents(), summary, connection.clock.now())


async def acknowledge_lost_catalogs(connection: CommandContext) -> list[str]:
    """Stop reporting the catalogs that are lost now, and return the names of their computers. Nothing is deleted.

    Raises `UnreachableError` if none is known to be lost, but one is missing that an offline member may have.
    """
    if lost := await _find_unacknowledged(connection):
        await connection.link.ask(AcknowledgeCatalogs(tuple(one.head for one in lost)))
    elif (await connection.contents()).awaited:
        raise UnreachableError(
            "Nothing was acknowledged: a member who is offline may have the missing catalog.",
            "Try again when all members are online, or revoke those that are gone for good.",
        )
    return [one.computer for one in lost]


async def _find_unacknowledged(
    connection: CommandContext, contents: CurrentContents | None = None
) -> tuple[LostCatalog, ...]:
    contents = contents or await connection.contents()
    if not (contents.partial or contents.lost_catalogs):
        return ()
    summary = await cached_summary(connection.link)
    return unacknowledged(contents.lost_catalogs_since(summary.count), summary.acknowledged)
