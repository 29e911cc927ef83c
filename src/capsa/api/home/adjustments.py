"""Change a running node's capacity, upload limit and pause without restarting the node."""

from __future__ import annotations

from datetime import datetime

from capsa.api.home.connection import CommandContext
from capsa.core.control.adjustments import PAUSE_SECONDS_MAX, Adjust, Adjusted
from capsa.core.text.quantities import SIZE_MAX, check_rate_limit
from capsa.core.text.times import moment
from capsa.errors import UsageError


async def adjust_node(
    connection: CommandContext,
    *,
    capacity: int | None = None,
    limit_upload: int | None = None,
    pause_seconds: float | None = None,
    pause_on_metered: bool | None = None,
    pause_on_battery: int | None = None,
) -> None:
    """Change the running node's capacity, upload limit or pause. An argument of None changes nothing.

    `capacity` is the space for other members, in bytes. `limit_upload` is in bytes per second, and 0 removes the limit.
    `pause_seconds` pauses copying, and 0 resumes it. The pause survives a restart; the other values do so only if the
    caller also writes them to the settings.

    Raises `UsageError` for a value out of range. Nothing is changed then.
    """
    if capacity is not None and not 0 <= capacity <= SIZE_MAX:
        raise UsageError("This amount of space for others is out of range.", "Give 0, or a size that a disk can have.")
    if limit_upload is not None:
        check_rate_limit(limit_upload)
    if pause_seconds is not None and not 0 <= pause_seconds <= PAUSE_SECONDS_MAX:
        raise UsageError("A pause lasts 24 hours at most.", "Give 0 to 24 hours.")
    await connection.link.ask(Adjust(capacity, limit_upload, pause_seconds, pause_on_metered, pause_on_battery))


async def ask_pause(connection: CommandContext) -> Adjusted:
    """Return whether and why the node is paused."""
    return await connection.link.ask(Adjust())


async def paused_until(connection: CommandContext) -> datetime | None:
    """Return the time until which the user has paused the node's copying; None if the user has not paused it."""
    return moment(until) if (until := (await ask_pause(connection)).paused_until) else None
