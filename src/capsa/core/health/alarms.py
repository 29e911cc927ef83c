"""Decide when an owner is told that something is wrong: once it lasts, each week from then on, and when it is over."""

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
"""How long a problem that was told must be gone, while the node runs, to be over."""
_FORGOTTEN_S: Final = 600.0
"""The same for others: a disk can be full every other minute, but two evenings with a problem are two problems."""


class Problem(StrEnum):
    """What an owner may be told of."""

    DISK = "disk"
    """It failed, and takes nothing new."""
    FULL = "full"
    DAMAGE = "damage"
    """Stored data is damaged, or other nodes miss it."""
    COPIES = "copies"
    """Files lack copies on other computers."""
    BACKUP = "backup"
    """A folder was not stored for too long."""
    DRILL = "drill"
    """A trial recovery failed."""
    CHANGES = "changes"
    """Most files were removed or changed, and the owner has not said that this was meant."""


_GRACE: Final[Mapping[Problem, tuple[float, float]]] = {
    Problem.DISK: (0.0, 0.0),
    Problem.FULL: (3 * _HOUR, _HOUR),
    Problem.DAMAGE: (_DAY, _HOUR),
    Problem.COPIES: (3 * _DAY, 2 * _HOUR),  # others are away at weekends
    Problem.BACKUP: (2 * _DAY, _HOUR),
    Problem.DRILL: (0.0, 0.0),
    Problem.CHANGES: (0.0, 0.0),
}
"""How long each must last, and for how much of that the node must have run: most problems end by themselves."""


class AlarmEvent(StrEnum):
    """What happened to a problem."""

    BEGAN = "began"
    LASTS = "lasts"
    OVER = "over"


class Trouble(Struct, frozen=True):
    """A problem: `since` when it is seen, when it was `told` last (Unix seconds, 0: never), and whether that worked.

    It was `seen` last then. The node ran for `ran_s` seconds with it, and for `gone_s` since. The first begins anew
    after a day without the node, which then needs time to do what is due.
    """

    since: float
    message: str
    seen: float
    ran_s: float = 0.0
    gone_s: float = 0.0
    told: float = 0.0
    heard: bool = False


class Alarm(Struct, frozen=True):
    """Something to tell the owner."""

    problem: Problem
    event: AlarmEvent
    message: str
    since: float


Troubles = Mapping[Problem, Trouble]


def judge(
    before: Troubles, seen: Mapping[Problem, str], now: float, passed_s: float
) -> tuple[dict[Problem, Trouble], list[Alarm]]:
    """Return the troubles now, and what the owner is to be told.

    `seen` has what is wrong, in words; the node ran for `passed_s` seconds since the last look. A clock that was wrong
    delays a repetition by a week at most.
    """
    after: dict[Problem, Trouble] = {}
    alarms: list[Alarm] = []
    for problem in Problem:
        trouble = before.get(problem)
        if problem in seen:
            if trouble is None:
                trouble = Trouble(now, seen[problem], now)
            else:
                since, told = min(trouble.since, now), min(trouble.told, now)
                ran_s = 0.0 if now - trouble.seen > _DAY else trouble.ran_s + passed_s
                trouble = Trouble(since, seen[problem], now, ran_s, told=told, heard=trouble.heard)
            if _is_to_be_told(problem, trouble, now):
                event = AlarmEvent.LASTS if trouble.heard else AlarmEvent.BEGAN
                alarms.append(Alarm(problem, event, trouble.message, trouble.since))
                trouble = replace(trouble, told=now, heard=True)
            after[problem] = trouble
        elif trouble is not None and trouble.gone_s + passed_s < (_OVER_S if trouble.told else _FORGOTTEN_S):
            after[problem] = replace(trouble, gone_s=trouble.gone_s + passed_s)
        elif trouble is not None and trouble.heard:
            alarms.append(Alarm(problem, AlarmEvent.OVER, trouble.message, trouble.since))
    return after, alarms


def with_unknown(before: Troubles, seen: Mapping[Problem, str]) -> dict[Problem, str]:
    """Return the `seen` problems, plus the earlier problems that an unreadable health record may be hiding."""
    recorded = (Problem.BACKUP, Problem.DRILL, Problem.CHANGES)
    lasting = {problem: one.message for problem, one in before.items() if problem in recorded and not one.gone_s}
    return {**lasting, **seen}


def _is_to_be_told(problem: Problem, trouble: Trouble, now: float) -> bool:
    if trouble.told:
        return now - trouble.told >= AGAIN_S
    lasting_s, ran_s = _GRACE[problem]
    return now - trouble.since >= lasting_s and trouble.ran_s >= ran_s


def unheard(trouble: Trouble, alarm: Alarm, retry_s: float = RETRY_S) -> Trouble:
    """Return a trouble of which the owner could not be told just now: that is tried again after `retry_s`."""
    if alarm.event is AlarmEvent.OVER:
        return replace(trouble, gone_s=_OVER_S - retry_s)
    return replace(trouble, told=trouble.told - AGAIN_S + retry_s, heard=alarm.event is not AlarmEvent.BEGAN)
