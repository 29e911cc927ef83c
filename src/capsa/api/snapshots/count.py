"""Check the replication of all data while the keys are unlocked, so that later health checks need no keys."""

from __future__ import annotations

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.late import refresh_late_backups
from capsa.client.copies.replication import ask_summary
from capsa.client.needs.count import count_files


async def count_needed(connection: CommandContext) -> None:
    """Check how many copies all files and snapshots have, and have the node remember the result.

    The next backup then stores lost files again.
    """
    await refresh_late_backups(connection)
    summary = await ask_summary(connection.link)
    await count_files(connection.link, await connection.contents(), summary, connection.clock.now())
