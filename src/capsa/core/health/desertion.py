"""Decide whether the other members have been gone for so long that going on alone is worth offering."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.core.control.status import PeerLine
from capsa.core.ids import NodeId
from capsa.core.members.roster import Roster

_GONE_FOR_LONG_SECONDS: Final = 30 * 86400


def is_deserted(roster: Roster, node: NodeId, silent: Sequence[PeerLine], now: float) -> bool:
    """Whether `node` is its owner's only computer, and all others have been silent for long without announcing it."""
    lines = {line.node: line for line in silent}
    others = {other: owner for other, owner in roster.nodes.items() if other != node}
    if not others or roster.owner_of(node) in others.values():
        return False
    return all(other in lines and _is_gone_for_long(roster, node, lines[other], now) for other in others)


def _is_gone_for_long(roster: Roster, node: NodeId, line: PeerLine, now: float) -> bool:
    if line.away_until > now:
        return False
    if line.seen_seconds_ago >= 0:
        return line.seen_seconds_ago >= _GONE_FOR_LONG_SECONDS
    # A computer that has never answered has been silent since both became members.
    certificates = (one for each in (node, NodeId(line.node)) for one in roster.ledger.certificates.get(each, ()))
    return now - max((one.body.created for one in certificates), default=now) >= _GONE_FOR_LONG_SECONDS
