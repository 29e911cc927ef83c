"""Add the figures of the owner's other computers to those of this one, so that all computers report the same."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from msgspec.structs import replace

from capsa.core.control.status import StatusReply
from capsa.core.copies.grades import GradeSummary, ShortLine


def total_status(status: StatusReply, summary: GradeSummary) -> StatusReply:
    """Return a node's status with the missing and the offline copies of all the owner's computers."""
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
    """Return the claims of all the owner's computers that lack copies, the worst first."""
    claims = Counter[tuple[int, int]]()
    for line in (*own, *summary.watched_short):
        claims[line.durable, line.wanted] += line.claims
    lines = (ShortLine(durable, wanted, count) for (durable, wanted), count in claims.items())
    return tuple(sorted(lines, key=lambda line: (line.durable - line.wanted, line.durable)))
