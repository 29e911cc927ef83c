"""Find and acknowledge the lost catalogs of revoked computers (`capsa.core.health.lost_catalogs`).

Each computer keeps its own acknowledgements, so that a thief at one computer cannot silence the others.
"""

from __future__ import annotations

from capsa.api.home.connection import HomeConnection
from capsa.client.copies.replication import glance_at_summary
from capsa.core.control.commands import Done
from capsa.core.copies.grades import AcknowledgeCatalogs, LostCatalog, unacknowledged


async def find_lost_catalogs(connection: HomeConnection) -> tuple[str, ...]:
    """Return the names of the computers whose lost catalogs were not acknowledged. The keys must be unlocked."""
    return tuple(one.computer for one in await _find_unacknowledged(connection))


async def acknowledge_lost_catalogs(connection: HomeConnection) -> list[str]:
    """Stop reporting the catalogs that are lost now, and return the names of their computers. Nothing is deleted."""
    # While a member is offline, the last count may know of a loss that a new look cannot confirm.
    reported = (await glance_at_summary(connection.link)).lost_catalogs
    if lost := {one.head: one.computer for one in (*reported, *await _find_unacknowledged(connection))}:
        await connection.link.ask(AcknowledgeCatalogs(tuple(lost)), Done)
    return list(lost.values())


async def _find_unacknowledged(connection: HomeConnection) -> tuple[LostCatalog, ...]:
    if not (lost := (await connection.contents()).lost_catalogs):
        return ()
    return unacknowledged(lost, (await glance_at_summary(connection.link)).acknowledged)
