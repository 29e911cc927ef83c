"""Add the figures of the owner's other computers to those of this one, so that all computers report the same."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from msgspec.structs import replace

from capsa.core.control.status import StatusReply
from capsa.core.copies.grades import GradeSummary, ShortLine


def total_status(status: StatusReply, summary: GradeSummary) -> StatusReply:
    """Extend a node's status to all of the owner's computers, so that each of them reports the same totals.

    `summary` has the other computers' counts of under-replicated data, and of blocks on offline nodes.
    """
    away = {line.node: line for line in status.away}
    for line in summary.watched_away:
        own_blocks = away[line.node].blocks if line.node in away else 0
        away[line.node] = replace(line, blocks=line.blocks + own_blocks)
    return replace(
        status,
        underreplicated=status.underreplicated + sum(line.claims for line in summary.watched_short),
        away=tuple(sorted(away.values(), key=lambda line: (-line.seconds, line.node))),
    )


def total_short(own: Iterable[ShortLine], summary: GradeSummary) -> tuple[ShortLine, ...]:
    """Add up the counts of under-replicated data of this computer (`own`) and of the owner's others (`summary`).

    Each row counts the claims (stored items) with certain numbers of existing and wanted copies. The worst row is
    first.
    """
    claims = Counter[tuple[int, int]]()
    for line in (*own, *summary.watched_short):
        claims[line.durable, line.wanted] += line.claims
    lines = (ShortLine(durable, wanted, count) for (durable, wanted), count in claims.items())
    return tuple(sorted(lines, key=lambda line: (line.durable - line.wanted, line.durable)))
