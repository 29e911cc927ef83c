from __future__ import annotations

import time

import pytest

from capsa.api.desktop.backups import add_backup
from capsa.api.health.notifications import look_in_process, notification, notifier_of
from capsa.api.home.settings import HomeSettings
from capsa.api.schedule.status import write_troubles
from capsa.api.web.endpoint import read_local_secret
from capsa.core.health.alarms import Alarm, AlarmEvent, Problem, Trouble
from tests.api.household import household


@pytest.fixture
def program(tmp_path):
    (program := tmp_path / "notify-send").write_text(f'#!/bin/sh\necho "$@" >> "{tmp_path}/shown"\n')
    program.chmod(0o700)
    (tmp_path / "osascript").symlink_to(program)
    return str(program)


def test_only_a_home_whose_page_was_opened_notifies_unless_that_is_set(tmp_path, program, monkeypatch):
    def wanted():
        return [bool(notifier_of(tmp_path, HomeSettings(notify=one))) for one in (None, True, False)]

    monkeypatch.setenv("PATH", str(tmp_path))
    assert wanted() == [False, True, False]
    read_local_secret(tmp_path)
    assert wanted() == [True, True, False]


def test_a_name_stays_text():
    alarm = Alarm(Problem.BACKUP, AlarmEvent.BEGAN, '-<a href="x">\\n & failed. Add --meant.', 0.0)
    assert notification("/bin/notify-send", alarm)[-1] == '-&lt;a href="x"&gt;\\\\n &amp; failed.'
    assert notification("/bin/osascript", alarm)[-1] == '-<a href="x">\\n & failed.'


@pytest.mark.steady
async def test_a_backup_that_has_failed_for_days_is_shown_once(tmp_path, program):
    async with household(tmp_path) as house:
        (folder := tmp_path / "Pictures").mkdir()
        await add_backup(ann := await house.connect("ann"), str(folder))
        folder.rmdir()
        old = Trouble(time.time() - 3 * 86400, "", time.time(), ran_s=3000)
        write_troubles(ann.home.root, {Problem.BACKUP: old}, "notified.json")
        for _ in range(2):
            await look_in_process(ann.home.root, program, 900.0)
    [shown] = (tmp_path / "shown").read_text().splitlines()
    assert "--urgency=critical" in shown and "backup of Pictures will fail" in shown and "under Backups" in shown
