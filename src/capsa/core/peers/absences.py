"""Announced absences: a node says until when it will be offline, so that the others do not replace its copies.

The others honour this only for a limited time, and never if a block would be left on one node, because the absent node
may lie or never return.
"""

from __future__ import annotations

from typing import Final

from capsa.advice import advise
from capsa.core.members.statements import AwayRecord, NodeRecord
from capsa.core.messages import Count, Message, Request
from capsa.errors import UsageError

ABSENCE_SECONDS_MAX: Final = 400 * 86400
MARGIN_SECONDS: Final = 86400
"""The grace period after the announced end of a node's absence, which allows for time zones and long journeys."""
_ASLEEP_SECONDS: Final = 3600.0


class Absent(Request["AbsentReply"], frozen=True, array_like=True):
    """Have the node announce that it is away until a Unix time, or that it is back (0). None only queries."""

    code = 214
    until: Count | None = None


class AbsentReply(Message, frozen=True, array_like=True):
    """Until when the node is announced to be away (0: it is not), and how many other nodes were told now."""

    code = 215
    until: Count
    told: Count = 0


def check_absence(until: int, now: float) -> int:
    """Validate and return the Unix time until which this computer is to be announced as offline.

    Raises `UsageError` if that time has passed, or is too far ahead.
    """
    if until <= now:
        raise UsageError("This time has already passed.", "Give the day on which this computer is back.")
    if until > now + ABSENCE_SECONDS_MAX:
        days = ABSENCE_SECONDS_MAX // 86400
        raise UsageError(
            f"An absence can be announced for at most {days} days.", advise("To leave permanently, use `capsa leave`.")
        )
    return until


def away_until(record: NodeRecord | None, now: float) -> int:
    """Return the end of the absence that a node record announces; 0 if it has none, or it is over or too long."""
    until = record.away_until if isinstance(record, AwayRecord) else 0
    return until if now < until + MARGIN_SECONDS and until <= now + ABSENCE_SECONDS_MAX + MARGIN_SECONDS else 0


def is_back(until: int, now: float, *, clock_passed_s: float, ran_s: float) -> bool:
    """Whether a node's announced absence has ended, although the node was not restarted.

    It has ended if its time is over, or if the computer has slept, which shows in the clock advancing more than the
    node ran.
    """
    return now >= until or clock_passed_s - ran_s > _ASLEEP_SECONDS
