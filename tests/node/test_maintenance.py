"""Commands do the maintenance that is due on a computer that never runs a node."""

from __future__ import annotations

import asyncio
import random
import time

import pytest

import capsa
from capsa.api.runtime import SystemClock
from capsa.node import maintenance
from capsa.stores.segments import SegmentStore
from tests.frontends.cli.inprocess import run

pytestmark = pytest.mark.full
DAY = 86400
FILM = random.Random(0).randbytes(5_000_000)


class Laptop:
    """A home without other nodes, whose clock shows the day that a command is given."""

    def __init__(self, folder, monkeypatch):
        self.home, self.docs, self._day = folder / "home", folder / "docs", 0
        capsa.create_home(self.home, name="Ann", copies=0)
        monkeypatch.setattr(SystemClock, "now", lambda clock: time.time() + self._day * DAY)
        self.docs.mkdir()
        for number in range(3):
            (self.docs / f"note {number}").write_text(str(number))
        (self.docs / "film").write_bytes(FILM)

    def on(self, day, *words, code=0):
        self._day = day
        outcome = run(self.home, *map(str, words))
        assert outcome.code == code, outcome
        return outcome

    def back_up(self, *days):
        for day in days:
            self.on(day, "backup", self.docs, "--keep-last", 1, "--acknowledge")

    def remove_film(self, day):
        (self.docs / "film").unlink()
        self.back_up(day)

    @property
    def segments(self):
        return list(self.home.glob("store/segments/*"))

    @property
    def has_film(self):
        """Whether the segments have the film's size in bytes other than the zeros of preallocated space."""
        return sum(len(data := path.read_bytes()) - data.count(0) for path in self.segments) > len(FILM) * 0.9


@pytest.fixture
def laptop(tmp_path, monkeypatch):
    laptop = Laptop(tmp_path, monkeypatch)
    laptop.back_up(0)
    return laptop


def test_backups_free_the_space_of_a_forgotten_snapshot_after_the_period_of_the_bin(laptop):
    laptop.remove_film(10)
    laptop.back_up(38, 39, 41)
    assert laptop.has_film
    laptop.back_up(42)
    assert not laptop.has_film
    laptop.on(42, "verify")


def test_a_removal_starts_the_period_also_if_the_daily_maintenance_is_done(laptop):
    laptop.back_up(10)
    laptop.remove_film(10)
    laptop.back_up(41, 42)
    assert not laptop.has_film


@pytest.mark.parametrize(
    ("removed", "days"),
    [(10, (400, 400, 11, 12)), (-400, (-399, 10, 11, 12))],
    ids=["jumps ahead once", "was behind at the removal"],
)
def test_a_wrong_clock_deletes_nothing_early(laptop, removed, days):
    laptop.back_up(9)
    laptop.on(removed, "rm", "docs/film", "--from-snapshots")
    for number, day in enumerate(days):
        laptop.on(day, "put", laptop.docs / "note 0", "--as", f"note {number}")
        assert laptop.has_film
    (laptop.docs / "film").unlink()
    laptop.back_up(45, 46)
    assert not laptop.has_film


def test_the_period_starts_when_a_clock_is_corrected_that_fell_while_the_computer_was_off(laptop):
    laptop.on(-200, "rm", "docs/film", "--from-snapshots")
    (laptop.docs / "film").unlink()
    laptop.back_up(40, 41, 69)
    assert laptop.has_film
    laptop.back_up(71, 72)
    assert not laptop.has_film


def test_commands_that_only_read_delete_nothing(laptop):
    laptop.remove_film(10)
    for day in (50, 51, 52):
        laptop.on(day, "ls")
    assert laptop.has_film


def test_retained_data_stays_while_no_other_clock_confirms_the_time(laptop):
    laptop.on(0, "put", laptop.docs / "film", "--as", "retained", "--retain", "1d")
    laptop.remove_film(10)
    laptop.on(10, "rm", "retained")
    laptop.back_up(50, 51, 52)
    assert laptop.has_film


def test_work_that_takes_too_long_is_continued_by_the_next_command(laptop, monkeypatch):
    laptop.remove_film(10)
    laptop.back_up(41)
    with monkeypatch.context() as patched:
        patched.setattr(maintenance, "COMMAND_SECONDS", 0.2)
        patched.setattr(SegmentStore, "compact", lambda store: asyncio.Event().wait())
        laptop.back_up(42)
    assert laptop.has_film
    laptop.back_up(42)
    assert not laptop.has_film


def test_a_command_finds_rot_in_the_local_copy(laptop):
    path = max(laptop.segments, key=lambda one: one.stat().st_size)
    with path.open("r+b") as file:
        file.seek(len(FILM) // 2)
        file.write(b"rot" * 10)
    assert laptop.on(31, "status").last["damaged"] == 0
    laptop.on(31, "put", laptop.docs / "note 0", "--as", "note")
    assert run(laptop.home, "status").last["damaged"] == 1
