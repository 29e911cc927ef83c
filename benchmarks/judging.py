"""Whether figures got worse than those that were recorded: a pure judgement."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final

from benchmarks.figures import COMPARED, Figures, Unit

LOSS_MAX: Final = 0.15
"""Single runs differ by more than this: hence medians."""


class Verdict(Enum):
    """What is to be said of a figure."""

    AS_GOOD = ""
    WORSE = "worse"
    NOT_RECORDED = "not recorded yet"
    NOT_MEASURED = "not measured now"
    OTHER_MACHINE = "recorded on another machine"


@dataclass(frozen=True, slots=True)
class Judged:
    """A figure as it was recorded and as it is now; `change` is relative, above zero where there is more of it."""

    name: str
    unit: Unit
    was: float | None
    now: float | None
    change: float | None
    verdict: Verdict


def judge(recorded: Figures, measured: Figures, *, same_machine: bool) -> Sequence[Judged]:
    """Every figure that was measured, and then those that were only recorded.

    A share of a reference is compared whatever machine was recorded, CPU seconds only with the same one's, and all else
    never.
    """
    return [
        _judge(name, unit, recorded.get(name, {}).get(unit), measured.get(name, {}).get(unit), same_machine)
        for name in dict.fromkeys((*measured, *recorded))
        for unit in dict.fromkeys((*measured.get(name, {}), *recorded.get(name, {})))
    ]


def _judge(name: str, unit: Unit, was: float | None, now: float | None, same_machine: bool) -> Judged:
    change = now / was - 1 if was and now is not None else None
    if now is None:
        verdict = Verdict.NOT_MEASURED
    elif unit not in COMPARED:
        verdict = Verdict.AS_GOOD
    elif was is None:
        verdict = Verdict.NOT_RECORDED
    elif unit is not Unit.SHARE and not same_machine:
        verdict = Verdict.OTHER_MACHINE
    elif change is not None and (-change if unit is Unit.SHARE else change) > LOSS_MAX:
        verdict = Verdict.WORSE
    else:
        verdict = Verdict.AS_GOOD
    return Judged(name, unit, was, now, change, verdict)
