"""A step that fails without failing its command leaves a trace."""

from __future__ import annotations

import shutil
from unittest import mock

import pytest

from capsa.api.targets import tasks
from capsa.core.control.targets import Task
from capsa.errors import DiskError
from tests.frontends.cli.commands.target_owner import ann, days
from tests.frontends.cli.inprocess import run

__all__ = ["ann", "days"]
pytestmark = pytest.mark.gate


@pytest.fixture
def failing_collection(ann, days, monkeypatch):
    ann.backup("--to", ann.usb)
    days(2)
    finish_task = tasks.finish_task

    async def fail_to_collect(link, request, progress):
        if request.task is Task.COLLECT:
            raise DiskError("diary.txt cannot be deleted.")
        return await finish_task(link, request, progress)

    monkeypatch.setattr(tasks, "finish_task", fail_to_collect)


def test_a_failed_garbage_collection_appears_in_the_debug_log_without_its_message(ann, failing_collection):
    lines = run(ann.home, "backup", str(ann.docs), environment={"CAPSA_DEBUG": "1"}).stderr.splitlines()
    [line] = [line for line in lines if line.startswith("capsa: debug: suppressed in capsa.api.targets.tasks:")]
    assert "DiskError" in line and line.endswith("a later update collects its garbage.")
    assert "diary" not in line


def test_a_failed_garbage_collection_is_a_warning_of_a_successful_backup(ann, failing_collection):
    done = ann.backup()
    assert "Garbage collection has failed on" in done.stderr
    assert "capsa: debug" not in done.stderr


def test_a_target_on_the_disk_of_the_files_is_named_even_if_the_node_cannot_record_that(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    monkeypatch.setattr(tasks, "is_on_same_disk", mock.AsyncMock(return_value=True))
    monkeypatch.setattr(tasks, "AddTarget", mock.Mock(side_effect=DiskError("The disk has failed.")))
    assert "is on the same disk as docs" in ann.backup().stderr


def test_a_healthy_first_backup_and_its_checks_suppress_no_error(ann):
    for words in (["backup", str(ann.docs), "--to", str(ann.usb)], ["status"], ["doctor"]):
        done = run(ann.home, *words, environment={"CAPSA_DEBUG": "1"})
        assert done.code == 0
        assert "capsa: debug" not in done.stderr


def test_a_checksum_that_cannot_be_written_appears_in_the_debug_log(ann):
    ann.backup("--to", ann.usb)
    shutil.rmtree(ann.home / "checksums")
    (ann.home / "checksums").touch()
    done = run(ann.home, "backup", str(ann.docs), "--local-copy", "no", environment={"CAPSA_DEBUG": "1"})
    assert done.code == 0
    assert "suppressed in capsa.stores.checksums:" in done.stderr
