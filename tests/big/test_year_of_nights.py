"""A backup every night, for a year of other clocks: each day that is kept comes back as it was, on a new computer."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

import pytest

from capsa.api.runtime import SystemClock
from capsa.frontends.cli.demo.processes import NodeProcess, command
from tests.big.changing_folder import ChangingFolder, Held, Seen, look
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import until_alive
from tests.homes import stop_all
from tests.later import VARIABLE, LaterClock, set_ahead
from tests.releases.capsas import FIRST, install

_DAY: Final = 24 * 60 * 60
_RULES: Final = ("--keep-daily", "7", "--keep-weekly", "4", "--keep-monthly", "12")


class Nights:
    """Ann's folder is stored every night; Ben has the copies. All clocks are ahead by as many days as passed."""

    def __init__(self, folder: Path, files: int) -> None:
        self.folder = folder
        self.photos = ChangingFolder(folder / "photos", files)
        self.days: list[datetime] = []
        """When each night began."""
        self.nodes: dict[str, NodeProcess] = {}
        self.clock = folder / "clock"

    def home(self, name: str) -> Path:
        return self.folder / name

    def lose(self, name: str) -> None:
        """Lose a computer, with its home."""
        self.nodes.pop(name).kill()
        shutil.rmtree(self.home(name))

    def up(self, name: str, environment: Mapping[str, str] | None = None) -> None:
        node = NodeProcess.started(
            *(self.home(name), "--listen", "tcp://127.0.0.1:0", "--capacity", "10GB"),
            environment={VARIABLE: str(self.clock), **(environment or {})},
            module="tests.later",
        )
        self.nodes[name] = node
        until_alive(self.home(name), 1)

    def live(self, nights: int, changes: int) -> None:
        """Store the folder so many times, each after a day on which it changed."""
        ann = self.home("ann")
        for _ in range(nights):
            set_ahead(self.clock, len(self.days) * _DAY)
            self.photos.live(changes)
            self.photos.remember()
            self.days.append(datetime.fromtimestamp(SystemClock().now(), UTC).astimezone())
            run_well(ann, "put", "-r", str(self.photos.root), "--snapshot", "--mirror", "--mirror-max", "90%")

    def forget(self) -> None:
        """Forget what the rules do not keep."""
        run_well(self.home("ann"), "forget", *_RULES)

    def kept(self) -> set[int]:
        """Which nights the rules keep, counted from 0."""
        last = range(len(self.days))[::-1]
        weeks = {self.days[night].isocalendar()[:2]: night for night in reversed(last)}
        months = {(self.days[night].year, self.days[night].month): night for night in reversed(last)}
        first = {0} if len(months) < 12 else set[int]()  # a rule with room left keeps the first one
        return {*last[:7], *sorted(weeks.values())[-4:], *sorted(months.values())[-12:], *first}

    def night_of(self, snapshot: Mapping[str, Any]) -> int:
        """Return on which night a snapshot was made."""
        made = datetime.fromisoformat(snapshot["time"])
        return max(night for night, day in enumerate(self.days) if day <= made + timedelta(seconds=1))


@contextmanager
def nights(folder: Path, files: int, monkeypatch: pytest.MonkeyPatch, *, alone: bool = False) -> Iterator[Nights]:
    there = Nights(folder, files)
    try:
        set_ahead(there.clock, 0)
        clock = LaterClock(there.clock)
        monkeypatch.setattr(SystemClock, "now", lambda self: clock.now())
        ann, ben = there.home("ann"), there.home("ben")
        run_well(ann, "init", "--name", "Ann", "--copies", "0" if alone else "1")
        there.up("ann")
        if not alone:
            run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
            there.up("ben")
            until_alive(ann, 2)
        yield there
    finally:
        stop_all(list(there.nodes.values()))


def check_days(there: Nights, home: Path) -> None:
    """Each day that the rules keep is in a snapshot, and comes back from it as it was."""
    snapshots = run_well(home, "snapshots", "photos").documents
    assert {there.night_of(one) for one in snapshots} == there.kept()
    for one in snapshots:
        back = there.folder / "back" / one["time"]
        run_well(home, "get", "-r", "photos", "--at", one["time"], "-o", str(back))
        assert look(back / "photos") == there.photos.on_night(there.night_of(one)), one


@pytest.mark.full
@pytest.mark.parametrize("count", [4, pytest.param(10, marks=pytest.mark.full)])
def test_a_few_nights_come_back_as_they_were(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, count: int) -> None:
    with nights(tmp_path, 20, monkeypatch, alone=True) as there:
        there.live(count, 1)
        there.forget()
        check_days(there, there.home("ann"))


@pytest.mark.long
def test_a_year_of_nights_comes_back_on_a_new_computer(room: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with nights(room, 1_000, monkeypatch) as there:
        for _ in range(52):
            there.live(7, 9)
            there.forget()
        assert there.photos.made > 10_000
        _check_first_release(there)
        run_well(there.home("ann"), "kit", "-o", str(kit := room / "kit.html"))
        there.lose("ann")
        anew = there.home("anew")
        run_well(anew, "recover", "--kit", str(kit))
        there.up("anew")
        until_alive(anew, 2)
        check_days(there, anew)


def _check_first_release(there: Nights) -> None:
    """A device of capsa 0.1.0 lists and gets the current view."""
    first = install(FIRST, there.folder / "first")
    environment = {**os.environ, **first.environment, VARIABLE: str(there.clock), "CAPSA_PASSPHRASE": ""}
    run_well(there.home("ann"), "kit", "-o", str(kit := there.folder / "kit.txt"))

    def ask(*words: str) -> list[dict[str, Any]]:
        ran = subprocess.run(
            command(there.home("old"), *words, module="tests.later"),
            env=environment,
            check=False,
            capture_output=True,
        )
        assert not ran.returncode, ran
        return [json.loads(line) for line in ran.stdout.splitlines()]

    ask("recover", run_well(there.home("ann"), "card").last["card"], "--kit", str(kit))  # it reads no numbered lines
    there.up("old", first.environment)
    until_alive(there.home("ann"), 3)
    listed = {line["key"] for line in ask("ls")}
    assert listed >= {line["key"] for line in run_well(there.home("ann"), "ls").documents}
    ask("get", "-r", "photos", "-o", str(back := there.folder / "by the first"))
    # It writes names that are no text in another way, and does not know the times of folders.
    assert files_in(look(back / "photos")) == files_in(there.photos.on_night(len(there.days) - 1))
    there.lose("old")


def files_in(held: Held) -> list[Seen]:
    """All but the folders, without their names."""
    return sorted(seen for seen in held.values() if seen[0] != "folder")
