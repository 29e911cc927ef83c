"""Ask the node what missing copies wait for."""

from __future__ import annotations

from capsa.api.home.adjustments import ask_pause
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_status
from capsa.api.targets.listing import ask_coverage
from capsa.core.copies.outlook import CopyOutlook

__all__ = ["CopyOutlook", "ask_outlook"]


async def ask_outlook(connection: HomeConnection) -> CopyOutlook:
    """Return the circumstances as they are now."""
    status, pause = await ask_status(connection.link), await ask_pause(connection)
    return CopyOutlook(
        status.alive + status.suspect + status.gone,
        status.alive,
        is_serving=status.serving,
        is_shut_out=status.shut_out,
        is_paused=bool(pause.paused_until or pause.pause_reason),
        has_targets=(await ask_coverage(connection)).replace_members,
    )
