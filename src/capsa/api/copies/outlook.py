"""Ask the node why missing copies have not been made yet."""

from __future__ import annotations

from capsa.api.home.adjustments import ask_pause
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers, ask_status, have_one_owner
from capsa.api.targets.listing import ask_coverage, ask_targets
from capsa.core.claims import COPIES_MAX
from capsa.core.copies.outlook import CopyOutlook

__all__ = ["CopyOutlook", "ask_outlook"]


async def ask_outlook(connection: CommandContext) -> CopyOutlook:
    """Return the facts that explain missing copies, such as offline peers or a paused node."""
    status, pause = await ask_status(connection.link), await ask_pause(connection)
    targets = await ask_targets(connection)
    others = status.alive + status.suspect + status.gone
    # The owners matter only if there may be too few computers, so a large network is not listed.
    peers = await ask_peers(connection.link) if 0 < others < COPIES_MAX else ()
    return CopyOutlook(
        others,
        status.alive,
        is_serving=status.serving,
        is_shut_out=status.shut_out,
        is_paused=bool(pause.paused_until or pause.pause_reason),
        has_targets=bool(targets) and (await ask_coverage(connection)).replace_members,
        has_only_same_disk=bool(targets) and all(line.shares_disk for line in targets),
        has_one_owner=have_one_owner(peers, connection.home.owner),
        default_copies=connection.facts.copies,
    )
