"""Find out whether the bins have given up a part of the catalog of an earlier time."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.results import FailedFile
from capsa.api.targets.listing import ask_targets
from capsa.client.snapshots.rewind import PastContents
from capsa.core.catalog.old_heads import find_forgotten
from capsa.core.control.claims import Whereabouts, WhereaboutsReply
from capsa.core.ids import NodeId, format_id
from capsa.core.members.features import said_features
from capsa.core.members.roster import Roster
from capsa.core.snapshots.moments import show_moment
from capsa.errors import NotFoundError

_DAY_SECONDS: Final = 86400


class ExpiredPast(Struct, frozen=True):
    """What an earlier catalog lacks."""

    failures: list[FailedFile]
    """One for each of the owner's computers whose part of that catalog is no longer kept."""
    doubt: NotFoundError | None
    """What to raise if that catalog has nothing to restore, because a later one may have expired unseen."""


async def find_expired(connection: HomeConnection, past: PastContents, before: float) -> ExpiredPast:
    """Judge the catalog that was found for a Unix time."""
    roster, current = await connection.roster(), (await connection.contents()).newest.values()
    ripe = connection.clock.now() - await _shortest_period(connection)
    added = roster.devices_added(connection.home.owner)
    error = NotFoundError(
        "No computer that answers knows what it had stored at that time.",
        "Give a later time, or try again when more computers are on.",
    )
    forgotten = find_forgotten(past.heads, current, added, before=before, ripe=ripe)
    failures = [FailedFile(f"computer {_name(roster, device)}", error) for device in forgotten]
    if before > ripe or all(head.device == connection.home.node or head in past.heads for head in current):
        return ExpiredPast(failures, None)
    return ExpiredPast(
        failures,
        NotFoundError(
            "Nothing was found to restore, but files of that time may have expired.",
            f"The bins are certain to reach back only to {show_moment(int(ripe))}.",
        ),
    )


async def _shortest_period(connection: HomeConnection) -> int:
    """Return for how many seconds the places that tell this computer of earlier catalogs keep these."""
    periods = [line.bin_days * _DAY_SECONDS for line in await ask_targets(connection)]
    if not periods or connection.facts.members > 1:
        periods.append((await connection.link.ask(Whereabouts(()), WhereaboutsReply)).bin_seconds)
    return min(periods)


def _name(roster: Roster, device: NodeId) -> str:
    """Return the name of the computer that writes a catalog. After a fork, it does so under a further id."""
    features = said_features(roster.statements).get(device)
    computer = NodeId(features.home) if features and features.home else device
    return roster.device_name(computer) or format_id(computer)[:8]
