"""Detect whether the catalogs needed to restore an earlier state have expired from the bins."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.results import FailedFile
from capsa.api.targets.listing import ask_targets
from capsa.client.snapshots.rewind import PastContents, find_restorable_time
from capsa.core.catalog.heads import Head
from capsa.core.catalog.old_heads import find_forgotten, find_replaced
from capsa.core.control.catalog import CheckExpiredHeads, FindOldHeads
from capsa.core.control.claims import LocateBlocks
from capsa.core.ids import NodeId, format_id
from capsa.core.members.features import latest_features
from capsa.core.members.roster import Roster
from capsa.core.text.times import rfc3339, show_moment
from capsa.errors import DiskError, IntegrityError, NotFoundError

_DAY_SECONDS: Final = 86400


async def find_expired(
    connection: CommandContext, past: PastContents, before: float, nodes: Sequence[NodeId], folder: str = ""
) -> list[FailedFile]:
    """Return a failure for each computer whose catalog as of the Unix time `before` has expired, or may have.

    There is also a failure if a node dropped the catalogs of that time because its history was full.

    `past` is the catalog that was found for that time. `nodes` are the nodes that were asked for it; empty means all.
    `folder` is the folder to restore, for the advice.
    """
    roster, current = await connection.roster(), list((await connection.contents()).newest.values())
    ripe = connection.clock.now() - await _shortest_period(connection)
    added = roster.devices_added(connection.home.owner)
    errors: dict[NodeId, NotFoundError] = {}
    if before <= ripe:
        try:
            # The local node's catalog heads include those of the computers whose catalogs it has taken over.
            current += await _find_heads_here(connection, connection.clock.now() + _DAY_SECONDS)
            own = [head for head in await _find_heads_here(connection, before) if head.device == connection.home.node]
        except (IntegrityError, DiskError) as error:
            own = []
            errors[connection.home.node] = NotFoundError(
                f"capsa cannot tell whether a later catalog has expired. {error.message}", "Check the restored files."
            )
        replaced = [head for head in find_replaced(past.heads, current) if head not in own]
        for head in replaced if replaced and not await _is_kept(connection, before, ripe, nodes) else ():
            errors[head.device] = NotFoundError(
                f"Its catalog from {show_moment(head.created)} is used, but a later one may have expired.",
                f"The bins are certain to reach back only to {show_moment(int(ripe))}. "
                "Check the restored files, or try again with all targets and computers connected.",
            )
    # Members and targets have no heads from before the owner came to this network, as if those heads had expired.
    known_since = max([ripe, *(former.created for former in roster.former_networks(connection.home.owner))])
    for device in find_forgotten(past.heads, current, added, before=before, ripe=known_since):
        errors[device] = NotFoundError(
            "No computer that answers knows what it had stored at that time.",
            "Give a later time, or try again when more computers are on.",
        )
    failures = [FailedFile(f"computer {_name(roster, device)}", error) for device, error in errors.items()]
    if past.dropped_since:
        certain = await find_restorable_time(connection.link, past.dropped_since - 1, nodes, later=False)
        failures.append(_report_gap(certain, folder))
    return failures


def _report_gap(certain: int, folder: str) -> FailedFile:
    error = NotFoundError(
        "The history of your catalog was full on a computer at that time, so an earlier state may have been used.",
        advise(
            "The last time that is certain is {time}: restore it with `capsa bin restore {folder} --at={at}`, and "
            "restore later files by their names.",
            web="The last time that is certain is {time}.",
            time=show_moment(certain),
            folder=folder or None,
            at=rfc3339(certain),
        ),
    )
    return FailedFile("the catalog", error)


async def _find_heads_here(connection: CommandContext, before: float) -> list[Head]:
    """Return the last catalog heads (root pointers) before a Unix time, from this computer's own records."""
    reply = await connection.link.ask(FindOldHeads(int(before), (connection.home.node,)))
    return [Head.parse(signed, connection.home.network) for signed in reply.heads]


async def _is_kept(connection: CommandContext, before: float, ripe: float, nodes: Sequence[NodeId]) -> bool:
    return (await connection.link.ask(CheckExpiredHeads(int(before), int(ripe), tuple(nodes)))).is_kept


async def _shortest_period(connection: CommandContext) -> int:
    """Return the shortest time, in seconds, for which the bins of the nodes and targets keep earlier catalogs."""
    periods = [line.bin_days * _DAY_SECONDS for line in await ask_targets(connection)]
    if not periods or connection.facts.members > 1:
        periods.append((await connection.link.ask(LocateBlocks(()))).bin_seconds)
    return min(periods)


def _name(roster: Roster, device: NodeId) -> str:
    """Return the name of the computer that writes a catalog. After a fork, it does so under a further id."""
    features = latest_features(roster.statements).get(device)
    computer = NodeId(features.home) if features and features.home else device
    return roster.device_name(computer) or format_id(computer)[:8]
