"""Find out which existing snapshots the keep rules of a schedule would forget, before the schedule is saved."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.listing import find_snapshots
from capsa.core.schedule import FolderRule
from capsa.core.snapshots.rules import describe_rules, forgotten_by_next_backup
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import show_moment

_NAMED_MAX: Final = 5


class RetentionPreview(Struct, frozen=True):
    """What the first backup of a schedule does to the snapshots that the folder already has."""

    snapshots: tuple[str, ...] = ()
    """The ids of the snapshots that it may forget. It spares those that have more copies than the newer ones."""
    warning: str = ""
    """Sentences that name the keep rules and these snapshots; empty if no snapshot would be forgotten."""


async def preview_retention(connection: HomeConnection, rule: FolderRule) -> RetentionPreview:
    """Return what a backup with these settings would forget if it ran now."""
    if not rule.forget:
        return RetentionPreview()
    roster, node = await connection.roster(), connection.home.node
    found = await find_snapshots(connection)
    own = [one for one in found if one.prefix == rule.key and roster.successor_of(one.maker) == node]
    if not (going := forgotten_by_next_backup(rule.forget, own, connection.clock.now())):
        return RetentionPreview()
    names = [f"{one.id[:ID_SHOWN]} ({show_moment(one.created)})" for one in going[:_NAMED_MAX]]
    if len(going) > _NAMED_MAX:
        names.append(f"{len(going) - _NAMED_MAX:,} more")
    return RetentionPreview(
        tuple(one.id for one in going),
        f"The schedule keeps {describe_rules(rule.forget)}. So it will forget {len(going):,} of the "
        f"{count_of(len(own), 'snapshot')} that {rule.key} has now: {join(names)}.",
    )
