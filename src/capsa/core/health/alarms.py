"""Decide when to alert the owner to a problem: once it has lasted a while, weekly after that, and when it ends."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

_HOUR: Final = 3600.0
_DAY: Final = 24 * _HOUR
AGAIN_S: Final = 7 * _DAY
RETRY_S: Final = _DAY
_OVER_S: Final = _HOUR
"""The seconds of node uptime for which a reported problem must be absent before it counts as resolved."""
_FORGOTTEN_S: Final = 600.0
"""The seconds for which a problem that was not reported yet must be absent before it is forgotten.

A disk that is full every other minute has one problem, but a problem on two separate evenings counts as two.
"""


class Problem(StrEnum):
    """A kind of problem about which the owner is alerted."""

    DISK = "disk"
    """The disk has failed, and accepts no new data."""
    FULL = "full"
    DAMAGE = "damage"
    """Stored data is damaged, or other nodes miss it."""
    COPIES = "copies"
    """Files lack copies on other computers."""
    BACKUP = "backup"
    """A scheduled backup has failed or is overdue."""
    DRILL = "drill"
    """A trial recovery failed."""
    CHANGES = "changes"
    """Most files of a folder were removed or changed, and the owner has not acknowledged that."""


_GRACE: Final[Mapping[Problem, tuple[float, float]]] = {
    Problem.DISK: (0.0, 0.0),
    Problem.FULL: (3 * _HOUR, _HOUR),
    Problem.DAMAGE: (_DAY, _HOUR),
    # Three days allow for other members' computers being off over a weekend.
    Problem.COPIES: (3 * _DAY, 2 * _HOUR),
    Problem.BACKUP: (2 * _DAY, _HOUR),
    Problem.DRILL: (0.0, 0.0),
    Problem.CHANGES: (0.0, 0.0),
}
"""The grace period before each kind of problem is reported, since most problems end by themselves.

The values are how long the problem must last, and how long the node must have run meanwhile, in seconds.
"""


class AlarmEvent(StrEnum):
    """Whether an alert reports that a problem has begun, still lasts, or is over."""

    BEGAN = "began"
    LASTS = "lasts"
    OVER = "over"


class ProblemHistory(Struct, frozen=True):
    """The history of one ongoing problem, which decides when the owner is alerted."""

    since: float
    """The Unix time at which the problem was first seen."""
    message: str
    seen: float
    """The Unix time at which the problem was last seen."""
    ran_s: float = 0.0
    """The seconds for which the node has run with the problem.

    This is reset if the node was off for a day, because it then needs time to catch up.
    """
    gone_s: float = 0.0
    """The seconds for which the node has run since the problem was last seen."""
    told: float = 0.0
    """The Unix time of the last attempt to alert the owner; 0 for never."""
    heard: bool = False
    """Whether an alert about this problem was delivered."""


class Alarm(Struct, frozen=True):
    """An alert for the owner, which says that a problem has begun, still lasts, or is over."""

    problem: Problem
    event: AlarmEvent
    message: str
    since: float


ProblemHistories = Mapping[Problem, ProblemHistory]


def judge(
    before: ProblemHistories, seen: Mapping[Problem, str], now: float, passed_s: float
) -> tuple[dict[Problem, ProblemHistory], list[Alarm]]:
    """Update the history of each problem from the current observations.

    Return the histories, and the alerts to send.

    `seen` has a message for each current problem. `passed_s` is how long the node has run since the last call. A wrong
    clock delays a reminder by at most a week.
    """
    after: dict[Problem, ProblemHistory] = {}
    alarms: list[Alarm] = []
    for problem in Problem:
        trouble = before.get(problem)
        if problem in seen:
            if trouble is None:
                trouble = ProblemHistory(now, seen[problem], now)
            else:
                since, told = min(trouble.since, now), min(trouble.told, now)
                ran_s = 0.0 if now - trouble.seen > _DAY else trouble.ran_s + passed_s
                trouble = ProblemHistory(since, seen[problem], now, ran_s, told=told, heard=trouble.heard)
            if _is_alert_due(problem, trouble, now):
                event = AlarmEvent.LASTS if trouble.heard else AlarmEvent.BEGAN
                alarms.append(Alarm(problem, event, trouble.message, trouble.since))
                trouble = replace(trouble, told=now, heard=True)
            after[problem] = trouble
        elif trouble is not None and trouble.gone_s + passed_s < (_OVER_S if trouble.told else _FORGOTTEN_S):
            after[problem] = replace(trouble, gone_s=trouble.gone_s + passed_s)
        elif trouble is not None and trouble.heard:
            alarms.append(Alarm(problem, AlarmEvent.OVER, trouble.message, trouble.since))
    return after, alarms


def with_unknown(before: ProblemHistories, seen: Mapping[Problem, str]) -> dict[Problem, str]:
    """Return the problems to assume while a health record is unreadable, so that none is wrongly taken as resolved.

    The result has the observed problems (`seen`), and the earlier problems that the record may be hiding.
    """
    recorded = (Problem.BACKUP, Problem.DRILL, Problem.CHANGES)
    lasting = {problem: one.message for problem, one in before.items() if problem in recorded and not one.gone_s}
    return {**lasting, **seen}


def _is_alert_due(problem: Problem, trouble: ProblemHistory, now: float) -> bool:
    if trouble.told:
        return now - trouble.told >= AGAIN_S
    lasting_s, ran_s = _GRACE[problem]
    return now - trouble.since >= lasting_s and trouble.ran_s >= ran_s


def after_failed_alert(trouble: ProblemHistory, alarm: Alarm, retry_s: float = RETRY_S) -> ProblemHistory:
    """Return a problem's history after its alert could not be delivered, so that it is retried after `retry_s`."""
    if alarm.event is AlarmEvent.OVER:
        return replace(trouble, gone_s=_OVER_S - retry_s)
    return replace(trouble, told=trouble.told - AGAIN_S + retry_s, heard=alarm.event is not AlarmEvent.BEGAN)
