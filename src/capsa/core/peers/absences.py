"""Announced absences: a node says until when it will be away, and others make no copies because it is silent.

They go by that for a limited time, and never so far that a block would be on one node only: a node that announces an
absence may lie, or never come back.
"""

from __future__ import annotations

from typing import Final

from capsa.advice import advise
from capsa.core.members.statements import AwayRecord, NodeRecord
from capsa.core.messages import Count, Message
from capsa.errors import UsageError

ABSENCE_SECONDS_MAX: Final = 400 * 86400
MARGIN_SECONDS: Final = 86400
"""How much later than announced a node may be back: days begin at other times elsewhere, and journeys take long."""
_ASLEEP_SECONDS: Final = 3600.0


class Absent(Message, frozen=True, array_like=True):
    """Announce that this node will be away until a Unix time, or is back (0); nothing changes without one.

    The reply is `AbsentReply`.
    """

    code = 214
    until: Count | None = None


class AbsentReply(Message, frozen=True, array_like=True):
    """Until when the node is announced to be away (0: it is not), and how many other nodes were told now."""

    code = 215
    until: Count
    told: Count = 0


def check_absence(until: int, now: float) -> int:
    """Return `until` if an absence may be announced until then; else raise `UsageError`."""
    if until <= now:
        raise UsageError("This time has already passed.", "Give the day on which this computer is back.")
    if until > now + ABSENCE_SECONDS_MAX:
        days = ABSENCE_SECONDS_MAX // 86400
        raise UsageError(
            f"An absence can be announced for at most {days} days.", advise("To leave permanently, use `capsa leave`.")
        )
    return until


def away_until(record: NodeRecord | None, now: float) -> int:
    """Return until when a node is away by its own word, if others go by that at `now`; else 0."""
    until = record.away_until if isinstance(record, AwayRecord) else 0
    return until if now < until + MARGIN_SECONDS and until <= now + ABSENCE_SECONDS_MAX + MARGIN_SECONDS else 0


def is_back(until: int, now: float, *, clock_passed_s: float, ran_s: float) -> bool:
    """Whether a node that announced an absence is back, though it was not started anew.

    Its time is over, or the computer slept since: its clock went on for longer than the node ran.
    """
    return now >= until or clock_passed_s - ran_s > _ASLEEP_SECONDS
