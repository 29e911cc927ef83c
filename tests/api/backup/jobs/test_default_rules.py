"""Keep rules that the user never named forget no snapshot that existed before the schedule, then or later."""

from __future__ import annotations

import asyncio
import time

import pytest

import capsa
from capsa.api.backup.jobs.editing import read_schedules
from capsa.api.desktop.backups import add_backup
from capsa.api.open_home import connection_of
from capsa.api.runtime import SystemClock
from capsa.core.snapshots.rules import KEEP_EVERYTHING, USUAL_RULES, default_rules
from tests.api.backup.jobs.lost_computer import house
from tests.api.household import fill
from tests.frontends.cli.inprocess import run_well

__all__ = ["house"]
pytestmark = pytest.mark.safety
DAY = 86400


class Ann:
    """An owner without a running node, who backs up one folder on days of the test's choice."""

    def __init__(self, folder, monkeypatch):
        self.home, self.docs, self.day = folder / "ann", folder / "docs", 0
        # All days of a test are in one year, since the default rules keep the last snapshot of each year.
        year = time.mktime((time.localtime().tm_year + 1, 3, 1, 12, 0, 0, 0, 0, -1)) - time.time()
        monkeypatch.setattr(SystemClock, "now", lambda _: time.time() + year + self.day * DAY)
        capsa.create_home(self.home, name="Ann", copies=0)

    def back_up(self, *days):
        for self.day in days:
            run_well(self.home, "backup", str(fill(self.docs, f"day {self.day}")))

    def snapshots(self):
        return {one["id"] for one in run_well(self.home, "snapshots").documents}


@pytest.fixture
def ann(tmp_path, monkeypatch):
    return Ann(tmp_path, monkeypatch)


def by_command(ann):
    assert "keeps all snapshots" in run_well(ann.home, "backup", str(ann.docs), "--daily", "03:00").stderr


def by_python(ann):
    with capsa.Client(ann.home) as client:
        assert not client.backup(ann.docs, daily="03:00", dry_run=True).would_forget
        [warning] = client.backup(ann.docs, daily="03:00").warnings
    assert "keeps all snapshots" in warning


def by_hand(ann):
    (ann.home / "capsa.toml").write_text(f"[[keep]]\nfolder = '{ann.docs}'\n")


def by_web_api(ann, **choice):
    async def add():
        async with capsa.AsyncClient(ann.home) as client:
            await add_backup(await connection_of(client, keys=True), str(ann.docs), **choice)

    asyncio.run(add())


@pytest.mark.parametrize("schedule", [by_command, by_python, by_web_api, by_hand])
def test_a_schedule_without_named_rules_forgets_no_earlier_snapshot(ann, schedule):
    ann.back_up(0, 1)
    before = ann.snapshots()
    # The default rules would keep both snapshots today, and forget the second one in the next backup of that day.
    ann.day = 2
    schedule(ann)
    assert read_schedules(ann.home)[0].forget in (KEEP_EVERYTHING, None)
    ann.back_up(1.01, 3)
    assert before <= ann.snapshots()


def test_the_default_rules_apply_after_a_single_backup_because_they_keep_it_for_ever(ann):
    ann.back_up(0)
    before = ann.snapshots()
    run_well(ann.home, "backup", str(ann.docs), "--daily", "03:00")
    ann.back_up(0.01, 0.02)
    assert before < ann.snapshots() and len(ann.snapshots()) == 2
    assert read_schedules(ann.home)[0].forget == USUAL_RULES
    run_well(ann.home, "backup", str(ann.docs), "--every", "1h")
    assert read_schedules(ann.home)[0].forget == default_rules(3600)


def test_the_web_api_applies_the_default_rules_if_the_user_has_chosen_them(ann):
    ann.back_up(0, 1)
    by_web_api(ann, keep_all=False)
    assert read_schedules(ann.home)[0].forget == default_rules(3600)


@pytest.mark.parametrize("has_own", [True, pytest.param(False, marks=pytest.mark.full)])
async def test_a_resumed_schedule_with_default_rules_keeps_the_snapshots_of_the_new_computer(house, has_own):
    laptop = await house.first("")
    laptop.write(letter=b"Dear Ben")
    async with laptop.client() as client:
        await client.backup(laptop.documents, daily="03:00")
    new = await house.next("new", "laptop")
    async with new.client() as client:
        await client.restore_backup("Documents")
        if has_own:
            await client.backup(new.documents)
        await client.resume_backup("Documents")
    assert read_schedules(new.root)[0].forget == (KEEP_EVERYTHING if has_own else USUAL_RULES)


def test_default_rules_spare_the_snapshots_of_a_lost_computer_that_is_replaced_after_the_schedule(ann, tmp_path):
    (disk := tmp_path / "disk").mkdir()
    run_well(ann.home, "target", "add", str(disk))
    ann.back_up(0, 0.01, 0.02)
    before = ann.snapshots()
    run_well(ann.home, "kit", "--format", "text", "-o", str(kit := tmp_path / "kit"))
    ann.home, ann.day = tmp_path / "new", 1
    recovery = ["recover", "--from", str(disk), "--kit", str(kit), "--no-passphrase", "--yes", "--name", "new"]
    run_well(ann.home, *recovery, "--replaces", "")
    run_well(ann.home, "backup", str(ann.docs), "--daily", "03:00", "--adopt")
    run_well(ann.home, "recover", "--replaces", "Ann", "--yes")
    ann.back_up(2)
    assert before < ann.snapshots()
