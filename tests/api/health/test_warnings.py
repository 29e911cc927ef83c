"""Every kind of record is in the table of warnings, and damage to a record ends no alert."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from unittest import mock

import pytest

import capsa.api
from capsa.api.health.alarms import Alarms
from capsa.api.health.warnings import KINDS, check_warnings
from capsa.api.home.folder import WORDS_FILE
from capsa.api.keystore.kit import were_words_shown
from capsa.api.runtime import ThreadWorkers
from capsa.core.health.alarms import AlarmEvent, Problem
from capsa.core.health.diagnosis.findings import Level

FILES = [records.file.replace("*", "0") for kind in KINDS for records in kind.records]


def test_every_declared_record_is_in_the_table():
    modules = Path(capsa.api.__file__).parent.rglob("*.py")
    declared = sum(path.read_bytes().count(b"RecordKind(") for path in modules)
    assert declared == sum(bool(kind.records) for kind in KINDS), "damage is reported only for the records in KINDS"


@pytest.mark.parametrize("file", FILES)
def test_damage_is_reported_without_keys(tmp_path, file):
    (tmp_path / "snapshots").mkdir()
    for damage in (b"", b"{}", bytes(64), b"\xff\n"):
        (tmp_path / file).write_bytes(damage)
        [finding] = check_warnings(tmp_path)
        assert finding.level is Level.ERROR and file in finding.message


def test_a_damaged_note_on_the_recovery_words_means_that_they_were_not_shown(tmp_path):
    (tmp_path / WORDS_FILE).write_bytes(b"")
    assert were_words_shown(tmp_path) is False


async def test_a_problem_is_not_announced_as_over_while_its_record_is_unreadable(tmp_path, monkeypatch):
    monkeypatch.setattr(Alarms, "_send_alarm", tell := mock.AsyncMock(return_value=True))

    async def events_after_a_day():
        await alarms.look({}, 86400.0, mock.Mock(findings=check_warnings(tmp_path)))
        return [call.args[0].event for call in tell.call_args_list]

    with closing(ThreadWorkers()) as workers:
        alarms = Alarms(tmp_path, (), workers)
        await alarms.look({Problem.DRILL: "A drill failed."}, 0.0)
        (tmp_path / "drill.json").write_bytes(b"")
        assert await events_after_a_day() == [AlarmEvent.BEGAN]
        (tmp_path / "drill.json").unlink()
        assert await events_after_a_day() == [AlarmEvent.BEGAN, AlarmEvent.OVER]
