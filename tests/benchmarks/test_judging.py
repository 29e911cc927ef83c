"""What counts as worse: a share or CPU seconds that lost more than 15 %, and nothing else."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from benchmarks.figures import Line, Unit, medians
from benchmarks.judging import Verdict, judge

NAME = "put: 1 GiB"


def verdict(unit: Unit, was: float, now: float, *, same_machine: bool = True) -> Verdict:
    [judged] = judge({NAME: {unit: was}}, {NAME: {unit: now}}, same_machine=same_machine)
    return judged.verdict


@pytest.mark.parametrize(
    ("unit", "was", "now", "expected"),
    [
        (Unit.SHARE, 1.0, 0.84, Verdict.WORSE),
        (Unit.SHARE, 1.0, 0.86, Verdict.AS_GOOD),
        (Unit.SHARE, 0.5, 5.0, Verdict.AS_GOOD),
        (Unit.CPU_PER_GB, 4.0, 4.64, Verdict.WORSE),
        (Unit.CPU_PER_GB, 4.0, 4.56, Verdict.AS_GOOD),
        (Unit.CPU_PER_GB, 4.0, 0.4, Verdict.AS_GOOD),
        (Unit.CPU_EACH, 1.0, 1.16, Verdict.WORSE),
        (Unit.MB_PER_SECOND, 300.0, 3.0, Verdict.AS_GOOD),
        (Unit.MILLISECONDS, 6.0, 600.0, Verdict.AS_GOOD),
    ],
)
def test_only_a_loss_of_more_than_15_percent_is_worse(unit: Unit, was: float, now: float, expected: Verdict) -> None:
    assert verdict(unit, was, now) is expected


def test_cpu_seconds_of_another_machine_are_not_judged_and_shares_are() -> None:
    assert verdict(Unit.CPU_PER_GB, 1.0, 9.0, same_machine=False) is Verdict.OTHER_MACHINE
    assert verdict(Unit.SHARE, 0.9, 0.1, same_machine=False) is Verdict.WORSE


def test_what_only_one_side_has_is_told() -> None:
    recorded = {NAME: {Unit.SHARE: 0.8, Unit.CPU_PER_GB: 4.0}, "get: 1 GiB": {Unit.SHARE: 0.4}}
    measured = {NAME: {Unit.SHARE: 0.8, Unit.CPU_EACH: 1.0}}
    told = {(one.name, one.unit): one.verdict for one in judge(recorded, measured, same_machine=True)}
    assert told == {
        (NAME, Unit.SHARE): Verdict.AS_GOOD,
        (NAME, Unit.CPU_EACH): Verdict.NOT_RECORDED,
        (NAME, Unit.CPU_PER_GB): Verdict.NOT_MEASURED,
        ("get: 1 GiB", Unit.SHARE): Verdict.NOT_MEASURED,
    }


def test_the_median_of_several_runs_counts() -> None:
    def run(share: float) -> list[Line]:
        figures: Mapping[Unit, float] = {Unit.SHARE: share}
        return [Line("put", "1 GiB", figures), Line("start", "", {Unit.MILLISECONDS: 220.0})]

    lines = [line for share in (0.8, 0.1, 0.9) for line in run(share)]
    assert medians(lines) == {NAME: {Unit.SHARE: 0.8}, "start": {Unit.MILLISECONDS: 220.0}}
