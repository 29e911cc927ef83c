"""What a home's folder shows of its backups, before the next run fails."""

from __future__ import annotations

import os
from threading import Event

import pytest

from capsa.api.backup.jobs.status import KeptRecords, write_records
from capsa.api.health.backups import check_backups
from capsa.api.home.folder import DataDirectory
from capsa.api.keystore.unattended import record_passphrase_source
from capsa.api.results import KeysState
from capsa.core.backup.history import FolderHistory
from capsa.core.health.diagnosis.findings import Level

NOW = 1_800_000_000.0
OPEN, LOCKED = KeysState(passphrase=False, unlocked=True), KeysState(passphrase=True, unlocked=False)


@pytest.fixture
def pictures(tmp_path):
    """A folder of one file, which was backed up a minute ago."""
    folder = tmp_path / "Pictures"
    folder.mkdir()
    (folder / "sea").touch()
    (tmp_path / "capsa.toml").write_text(f'[[keep]]\nfolder = "{folder}"\n')
    note(folder)
    return folder


def note(folder, **more):
    history = FolderHistory(NOW - 99, NOW - 60, files=1, folder=str(folder))
    write_records(folder.parent, KeptRecords({"Pictures": history}, **more))


def faults(folder, keys=OPEN):
    findings = check_backups(DataDirectory(folder.parent, b"", b"", b"", "Ann"), keys, NOW, serving=True)
    return " ".join(finding.message for finding in findings if finding.level is not Level.OK)


def test_a_folder_that_is_empty_or_gone(pictures, monkeypatch):
    monkeypatch.setattr("capsa.api.health.backups._DISK_TIMEOUT_SECONDS", 60.0)
    assert not faults(pictures)
    (pictures / "sea").unlink()  # as where its disk is not mounted
    assert "Pictures will fail" in faults(pictures)
    pictures.rmdir()
    assert "cannot be read" in faults(pictures)


def test_locked_keys_unless_a_run_can_open_them(pictures, monkeypatch):
    monkeypatch.setattr("capsa.api.keystore.keychain.recall_keys", lambda home: None)
    assert "the keys are locked" in faults(pictures, LOCKED)
    monkeypatch.setenv("CAPSA_PASSPHRASE", "as the node was given it")
    record_passphrase_source(pictures.parent)
    assert not faults(pictures, LOCKED)
    monkeypatch.delenv("CAPSA_PASSPHRASE")
    record_passphrase_source(pictures.parent)
    assert "the keys are locked" in faults(pictures, LOCKED)
    monkeypatch.setattr("capsa.api.keystore.keychain.recall_keys", lambda home: b"entropy")
    assert not faults(pictures, LOCKED)


def test_a_mistake_in_the_settings_does_not_hide_the_backups(pictures):
    (pictures.parent / "capsa.toml").write_text("[[keep]]\nfoldr = 1\n")
    assert "Backups cannot be checked" in faults(pictures)
    (pictures.parent / "capsa.toml").write_text("")
    assert not faults(pictures)


def test_a_disk_that_hangs_holds_up_no_health_status_and_is_asked_once(pictures, monkeypatch):
    asked, answers, scandir = Event(), Event(), os.scandir

    def hang(path):
        if path == str(pictures):
            assert not asked.is_set()
            asked.set()
            answers.wait()
        return scandir(path)

    monkeypatch.setattr("capsa.api.health.backups._DISK_TIMEOUT_SECONDS", 0.01)
    monkeypatch.setattr(os, "scandir", hang)
    try:
        assert not faults(pictures)
        asked.wait()
        assert not faults(pictures)
    finally:
        answers.set()
