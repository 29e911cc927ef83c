"""The log of a node that runs: where it goes, and what it says unasked."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import Capsa, run_well
from tests.frontends.cli.networks import until

UP = ("--listen", "none", "--capacity", "0")


@pytest.fixture
def home(tmp_path: Path) -> Path:
    run_well(tmp_path / "ann", "init", "--no-passphrase")
    return tmp_path / "ann"


@pytest.mark.full
def test_a_log_file_tells_of_start_restart_and_end_and_stderr_of_nothing(home: Path, tmp_path: Path) -> None:
    log = tmp_path / "node.log"
    with NodeProcess.started(home, *UP, "--log", "json", "--log-file", str(log)) as node:
        run_well(home, "restart")
        until(lambda: log.read_text().count(" started: ") == 2)  # it answers commands a moment before
        assert node.stop() == 0
        assert node.log.read_text() == ""
    told = [json.loads(line) for line in log.read_text().splitlines()]
    assert {entry["level"] for entry in told} == {"info"}
    assert [" started: " in entry["message"] for entry in told] == [True, False, True, False]
    assert "'capsa restart'" in told[1]["message"] and "SIGTERM" in told[3]["message"]
    with NodeProcess.started(home, "--log-file", "none"):  # else it is remembered
        pass
    assert len(log.read_text().splitlines()) == 4


@pytest.mark.full
def test_the_journal_gets_more_than_a_terminal(home: Path) -> None:
    log = home.with_name("ann.log")
    log.touch()
    stream = f"{log.stat().st_dev}:{log.stat().st_ino}"
    with NodeProcess.started(home, *UP, environment={"JOURNAL_STREAM": stream}) as node:
        assert node.stop() == 0
    lines = log.read_text().splitlines()
    assert len(lines) == 2 and all(line.startswith("<6>capsa: ") for line in lines)


def test_a_log_that_cannot_be_written_is_refused(alone: Capsa, tmp_path: Path) -> None:
    code, [told] = alone("up", *UP, "--log-file", str(tmp_path / "no" / "such.log"))
    assert code and "such.log" in told["error"]["message"]
    (alone.home / "capsa.toml").write_text("log_files = 1\n")
    assert alone("up")[0] == 2
