"""What root creates in a user's data directory belongs to that user. Without root, the owners are not tested."""

from __future__ import annotations

import os

import pytest

from capsa.frontends.cli.logs.writer import LogFileHandler
from tests.frontends.cli.commands.backing import ann

__all__ = ["ann"]
pytestmark = pytest.mark.gate


def test_the_first_commands_of_root_leave_everything_to_the_owner(ann):
    if os.geteuid() == 0:
        for path in (ann.home, *ann.home.rglob("*")):
            os.chown(path, 4711, 4711)
    (ann.folder / "disk").mkdir()
    ann("backup", "docs", "--to", "disk")
    ann.restore("docs", "-o", "out")
    ann("find", "a")
    LogFileHandler(ann.home / "capsa.log").close()
    assert not [path for path in ann.home.rglob("*") if path.lstat().st_uid != ann.home.stat().st_uid]


def test_the_doctor_names_a_folder_that_an_earlier_release_left_to_root(ann, monkeypatch):
    ann.backup()
    monkeypatch.setattr("capsa.api.home.folder.may_use", lambda path, write: path.name != "snapshots")
    assert "to use snapshots" in str(ann("doctor", code=None).documents)
