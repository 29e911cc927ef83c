"""The demo: what it tells, and that it leaves nothing behind however it ends."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.frontends.cli.demo.leftovers import processes_in

DEMO = [sys.executable, "-m", "capsa", "--json", "demo", "--size", "3MB"]


@pytest.fixture
def stage(tmp_path: Path) -> Path:
    """Where the demo plays."""
    folder = tmp_path / "stage"
    folder.mkdir()
    return folder


@pytest.mark.full
def test_the_demo_gets_the_file_back_after_two_nodes_are_killed(stage: Path) -> None:
    done = subprocess.run(DEMO, capture_output=True, env={**os.environ, "TMPDIR": str(stage)}, check=True)
    told = json.loads(done.stdout)
    steps = {step["step"]: step for step in told["steps"]}
    assert [*steps] == ["make", "found", "join", "meet", "put", "locate", "search", "kill", "get", "compare"]
    assert steps["put"]["copies"] == {"durable": 4, "wanted": 4, "offline": 0}
    assert steps["locate"]["holders"]["eve"] == 0
    assert steps["kill"]["killed"][0] == "ann"
    assert len(steps["kill"]["killed"]) == 2
    assert list(stage.iterdir()) == []
    assert processes_in(stage) == []


@pytest.mark.full
@pytest.mark.parametrize(
    ("number", "line"),
    [
        (signal.SIGINT, b"starts a node"),
        (signal.SIGTERM, b"starts a node"),
        (signal.SIGTERM, b"Done in"),  # while it cleans up
    ],
)
def test_an_interrupted_demo_cleans_up_after_itself(stage: Path, number: signal.Signals, line: bytes) -> None:
    words = [word for word in DEMO if word != "--json"]
    with subprocess.Popen(
        words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env={**os.environ, "TMPDIR": str(stage)}
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        while line not in process.stdout.readline():
            pass
        assert processes_in(stage) or line == b"Done in"
        process.send_signal(number)
        assert b"Traceback" not in process.stderr.read()
    assert process.returncode == 130 or line == b"Done in"
    assert list(stage.iterdir()) == []
    assert processes_in(stage) == []


@pytest.mark.full
def test_a_kept_demo_is_healthy_and_its_printed_commands_work(stage: Path) -> None:
    words = [word for word in DEMO if word != "--json"]
    printed = subprocess.check_output([*words, "--keep"], text=True, env={**os.environ, "TMPDIR": str(stage)})
    *commands, remove = [line for line in printed.splitlines() if str(stage) in line]
    try:
        stored, fetched, status = (subprocess.check_output(line, shell=True, text=True) for line in commands)
    finally:
        subprocess.run(f"{remove} --yes", shell=True, check=True)
    assert ", 3 remote copies" in stored and fetched == "Salve\n" and "5 of 5 nodes running" in status
    assert list(stage.iterdir()) == []
    assert processes_in(stage) == []


@pytest.mark.full
def test_a_file_of_ones_own_must_be_there(stage: Path) -> None:
    for path, code in ((stage / "nothing", 3), (stage, 2)):
        words = [sys.executable, "-m", "capsa", "demo", "--file", str(path)]
        done = subprocess.run(words, capture_output=True, env={**os.environ, "TMPDIR": str(stage)}, check=False)
        assert done.returncode == code
        assert done.stderr.count(b"\n") == 1
    assert list(stage.iterdir()) == []
