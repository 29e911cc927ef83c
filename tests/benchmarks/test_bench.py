"""`python -m benchmarks` against a record, with a workload that takes no time."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeAlias

import pytest

from benchmarks import ground
from benchmarks.__main__ import bench
from benchmarks.figures import Line, Unit
from benchmarks.processes import FailedError
from benchmarks.workloads import WORKLOADS, Workload

Bench: TypeAlias = Callable[..., int]


@pytest.fixture
def measured() -> dict[Unit, float]:
    """What the workload comes to: a test changes it between two runs."""
    return {Unit.SHARE: 0.8, Unit.CPU_PER_GB: 4.0, Unit.MB_PER_SECOND: 300.0}


@pytest.fixture
def record(tmp_path: Path) -> Path:
    return tmp_path / "recorded.json"


@pytest.fixture
def run(measured: dict[Unit, float], record: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Bench:
    def measure(folder: Path, size: int) -> Iterator[Line]:
        yield Line("put", f"{size} B", dict(measured))

    monkeypatch.setitem(WORKLOADS, "made", Workload(measure, 7, room=0))
    monkeypatch.setattr(ground, "file_system_of", lambda folder: "ext4")
    return lambda *words: bench(["made", "--folder", str(tmp_path), "--repeat", "2", *words], record)


@pytest.mark.steady
def test_what_got_worse_is_named_and_fails(
    run: Bench, measured: dict[Unit, float], capsys: pytest.CaptureFixture[str]
) -> None:
    assert run("--record") == 0
    assert run() == 0
    measured[Unit.CPU_PER_GB], measured[Unit.SHARE] = 5.0, 0.72
    capsys.readouterr()
    assert run() == 1
    said = capsys.readouterr().out
    assert "Worse by more than 15%: put: 7 B (CPU-s/GB)." in said
    rows = [" ".join(line.split()) for line in said.splitlines()]
    assert "put: 7 B CPU-s/GB 4 5 +25% worse" in rows
    assert "put: 7 B of reference 0.8 0.72 -10% ≥ 0.75 goal missed" in rows


@pytest.mark.steady
def test_another_machines_record_says_so(
    run: Bench, measured: dict[Unit, float], record: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run("--record")
    told: dict[str, Any] = json.loads(record.read_text())
    assert told["figures"] == {"put: 7 B": {"of reference": 0.8, "CPU-s/GB": 4.0}}
    told["measured"]["machine"] = "an abacus"
    record.write_text(json.dumps(told))
    measured[Unit.CPU_PER_GB] = 5.0
    assert run() == 0
    assert "This is another machine" in capsys.readouterr().out
    measured[Unit.SHARE] = 0.6
    assert run() == 1


def test_without_a_record_nothing_is_judged(run: Bench, record: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run() == 0
    assert "Nothing is recorded yet" in capsys.readouterr().out
    assert not record.exists()


def test_a_record_that_is_something_else_is_refused_before_anything_is_measured(run: Bench, record: Path) -> None:
    record.write_text('{"figures": 3}')
    with pytest.raises(FailedError, match="is not a record"):
        run()
