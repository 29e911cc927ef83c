"""`python -m benchmarks.steps`: each step has a cost, and the sums are theirs."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from benchmarks import steps


@pytest.mark.full
def test_the_sums_are_those_of_the_steps(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def done_once(do: Callable[[int], object], pieces: int) -> float:
        do(0)
        return 0.5

    monkeypatch.setattr(steps, "_cpu_ms", done_once)
    monkeypatch.setattr("benchmarks.ground.file_system_of", lambda folder: "ext4")
    steps.main(["--folder", str(tmp_path)])
    _, _, *rows, total = [line.strip("| ").split(" | ") for line in capsys.readouterr().out.splitlines()]
    assert len(rows) == 7 and {row[1] for row in rows} == {"0.50"}
    counts = [sum(int(row[column]) for row in rows) for column in (2, 3, 4)]
    assert counts == [23, 10, 5]
    assert [cell.strip("| ") for cell in total[-3:]] == [f"{count * 0.5 * 1e6 / 1024**2:.1f}" for count in counts]
    assert list(tmp_path.iterdir()) == []
