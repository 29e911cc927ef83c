from __future__ import annotations

import asyncio
import logging
import tempfile
import time
from pathlib import Path

import pytest
from msgspec.structs import replace

import capsa
from capsa.api.backup.jobs.status import write_troubles
from capsa.api.desktop.backups import add_backup
from capsa.api.health import event_log
from capsa.api.health.notifications import check_in_subprocess, notification, notifier_of, show_event
from capsa.api.home.settings import HomeSettings
from capsa.api.node_runner import run_home
from capsa.api.web.endpoint import read_local_secret
from capsa.core.health.alarms import Alarm, AlarmEvent, Problem, ProblemHistory
from capsa.node.app import Node
from capsa.node.targets import keeper
from tests.api.household import household
from tests.node.network import until

ALL_KNOWN = "all known files (another disk or an offline member may have more from your revoked computers)"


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
    alarm = Alarm(Problem.BACKUP, AlarmEvent.BEGAN, '-<a href="x">\\n & failed.', 0.0)
    assert notification("/bin/notify-send", alarm)[-1] == '-&lt;a href="x"&gt;\\\\n &amp; failed.'
    assert notification("/bin/osascript", alarm)[-1] == '-<a href="x">\\n & failed.'


@pytest.mark.full
async def test_a_backup_that_has_failed_for_days_is_shown_once(tmp_path, program):
    async with household(tmp_path) as house:
        (folder := tmp_path / "Pictures").mkdir()
        await add_backup(ann := await house.connect("ann"), str(folder))
        folder.rmdir()
        old = ProblemHistory(time.time() - 3 * 86400, "", time.time(), ran_s=3000)
        write_troubles(ann.home.root, {Problem.BACKUP: old}, "notified.json")
        for _ in range(2):
            await check_in_subprocess(ann.home.root, program, 900.0)
    [shown] = (tmp_path / "shown").read_text().splitlines()
    assert "--urgency=critical" in shown and "backup of Pictures will fail" in shown and "stop its backup" in shown


@pytest.mark.steady
async def test_a_program_that_cannot_be_run_is_only_logged(tmp_path, program, monkeypatch, caplog):
    monkeypatch.setenv("PATH", str(tmp_path))
    (tmp_path / "notify-send").write_bytes(b"\0")
    await show_event(tmp_path, HomeSettings(notify=True), "USB-1 has everything.")
    assert "no notification on the desktop" in caplog.text


@pytest.mark.full
@pytest.mark.parametrize(
    ("reservations", "contents"),
    [
        ({}, "everything"),
        ({"lacks": ("1f" * 8,)}, "your files, but not all earlier snapshots"),
        ({"may_lack_inherited": True}, ALL_KNOWN),
        ({"may_lack_inherited": True, "lacks": ("1f" * 8,)}, f"{ALL_KNOWN}, but not all earlier snapshots"),
    ],
)
async def test_a_disk_that_has_caught_up_is_logged_and_shown(
    tmp_path, program, monkeypatch, caplog, reservations, contents
):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(event_log, "LOOK_SECONDS", 0.02)
    monkeypatch.setattr(keeper, "LOOK_SECONDS", 0.02)
    caplog.set_level(logging.INFO, "capsa")
    looked, look, shown = asyncio.Event(), Node.look, tmp_path / "shown"

    async def noted_look(node):
        if (seen := await look(node)) is not None:
            looked.set()
        return seen

    async def is_shown():
        return shown.exists() and shown.read_text().endswith("\n")

    async def with_reservations(targets, record, describe=keeper.TargetKeeper.describe, **how):
        return replace(await describe(targets, record, **how), **reservations)

    monkeypatch.setattr(Node, "look", noted_look)
    monkeypatch.setattr(keeper.TargetKeeper, "describe", with_reservations)
    capsa.create_home(home := tmp_path / "ann", copies=0)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as other_disk:
        (disk := Path(other_disk) / "USB-1").mkdir()
        async with capsa.AsyncClient(home) as client:
            await client.add_target(disk)
            await client.write("note", b"hello")
        drawer = disk.rename(disk.with_name("drawer"))
        async with asyncio.TaskGroup() as tasks:
            node = tasks.create_task(run_home(home, HomeSettings(listen=(), capacity=0, notify=True), lambda _: None))
            await looked.wait()
            drawer.rename(disk)
            await until(is_shown)
            async with capsa.AsyncClient(home) as client:
                assert [target.current for target in await client.targets()] == ["lacks" not in reservations]
            node.cancel()
    [line] = shown.read_text().splitlines()
    assert line.endswith(f"USB-1 has {contents}, and can be unplugged.")
    assert caplog.messages.count(f"USB-1 has {contents}, and can be unplugged.") == 1
