"""Count the needed data while the keys are unlocked, so that the health status knows the result without them."""

from __future__ import annotations

from contextlib import suppress

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.late import refresh_late_backups
from capsa.client.copies.replication import ask_summary
from capsa.client.needs.count import count_files
from capsa.errors import UnknownKindError


async def count_needed(connection: CommandContext) -> None:
    """Grade all needed data: the node remembers the result, and the next backup stores lost files again."""
    await refresh_late_backups(connection)
    with suppress(UnknownKindError):
        summary = await ask_summary(connection.link)
        await count_files(connection.link, await connection.contents(), summary, connection.clock.now())
