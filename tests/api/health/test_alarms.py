"""The owner's command, as real processes."""

from __future__ import annotations

import asyncio
import json
import logging
import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from threading import Event

import pytest

from capsa.api.health.alarms import Alarms
from capsa.api.runtime import ThreadWorkers
from capsa.core.health.alarms import Problem

pytestmark = pytest.mark.steady

FAILED = {Problem.DISK: "The disk\nfailed: $(touch hacked); 'x'"}


@pytest.fixture
def workers() -> Iterator[ThreadWorkers]:
    with closing(ThreadWorkers()) as workers:
        yield workers


async def test_a_command_is_told_by_its_environment_and_its_stdin(
    tmp_path: Path, workers: ThreadWorkers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CAPSA_PASSPHRASE", "correct horse")
    script = f'cat > "{tmp_path}/told"; env > "{tmp_path}/env"; echo "$CAPSA_MESSAGE" >> "{tmp_path}/messages"'
    alarms = Alarms(tmp_path, ["sh", "-c", script], workers)
    await alarms.look(FAILED, 0.0)
    await alarms.look(FAILED, 300.0)
    await Alarms(tmp_path, ["sh", "-c", script], workers).look(FAILED, 300.0)  # the node was started again
    told = json.loads((tmp_path / "told").read_text())
    assert told["message"] == "The disk failed: $(touch hacked); 'x'"
    assert (told["problem"], told["event"], told["home"]) == ("disk", "began", str(tmp_path))
    assert (tmp_path / "messages").read_text().splitlines() == [told["message"]]
    assert "correct horse" not in (tmp_path / "env").read_text()


@pytest.mark.parametrize(
    ("command", "command_s", "said"),
    [
        (["sh", "-c", "exit 3"], 60.0, "exit code 3"),
        (["/nowhere/tell-me"], 60.0, "No such file"),
        (["sh", "-c", "sleep 1000 & wait"], 0.2, "was stopped"),
    ],
)
async def test_a_command_that_fails_is_logged_and_ended(
    tmp_path: Path,
    workers: ThreadWorkers,
    caplog: pytest.LogCaptureFixture,
    command: list[str],
    command_s: float,
    said: str,
) -> None:
    with caplog.at_level(logging.WARNING):
        await Alarms(tmp_path, command, workers, command_s=command_s).look(FAILED, 0.0)
    assert said in caplog.text


async def test_the_end_of_a_problem_is_told_again_where_the_command_failed(
    tmp_path: Path, workers: ThreadWorkers
) -> None:
    told, works = tmp_path / "told", tmp_path / "works"
    alarms = Alarms(tmp_path, ["sh", "-c", f'test -e "{works}" && echo "$CAPSA_EVENT" >> "{told}"'], workers)
    works.touch()
    await alarms.look(FAILED, 0.0)
    works.unlink()
    await alarms.look({}, 3600.0)
    works.touch()
    await alarms.look({}, 3600.0)
    assert told.read_text().split() == ["began"]
    await alarms.look({}, 86400.0)
    await alarms.look({}, 86400.0)
    assert told.read_text().split() == ["began", "over"]


async def test_a_home_whose_disk_hangs_does_not_stop_the_node(
    tmp_path: Path, workers: ThreadWorkers, monkeypatch: pytest.MonkeyPatch
) -> None:
    loop, works, ended = asyncio.get_running_loop(), Event(), []

    def write(*_: object) -> None:
        """Write once the loop has had a turn."""
        loop.call_soon_threadsafe(works.set)
        ended.append(works.wait(10))

    monkeypatch.setattr("capsa.api.health.alarms.write_troubles", write)
    await Alarms(tmp_path, ["true"], workers).look(FAILED, 0.0)
    assert ended == [True]


async def test_what_a_command_left_in_the_background_goes_on(tmp_path: Path, workers: ThreadWorkers) -> None:
    """As `mail` leaves the delivery. This one echoes a line, which it gets after the command has ended."""
    for name in ("question", "answer"):
        os.mkfifo(tmp_path / name)
    script = f'cd "{tmp_path}"; exec 3<>question 4>answer; (read line <&3; echo "$line" >&4) </dev/null &'
    with (
        os.fdopen(os.open(tmp_path / "answer", os.O_RDONLY | os.O_NONBLOCK), "rb", 0) as answer,
        os.fdopen(os.open(tmp_path / "question", os.O_RDWR), "wb", 0) as question,
    ):
        await Alarms(tmp_path, ["sh", "-c", script], workers).look(FAILED, 0.0)
        question.write(b"delivered\n")
        os.set_blocking(answer.fileno(), True)
        assert await asyncio.to_thread(answer.read) == b"delivered\n"
