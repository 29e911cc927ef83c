"""A command that acknowledges changes on the owner's behalf acknowledges only its own, and only on its computer."""

from __future__ import annotations

import copy

import pytest

from capsa import Client
from tests.frontends.cli.commands.backing import ann, write
from tests.frontends.cli.commands.small_target import Owner

__all__ = ["ann"]
pytestmark = pytest.mark.safety


def letters(numbers, text):
    return {f"letter {number}": text for number in numbers}


def test_an_acknowledged_backup_in_python_excuses_its_own_changes_but_not_those_of_an_earlier_backup(ann):
    def back_up(files, **options):
        write(ann.docs, files)
        client.backup(ann.docs, **options)
        return client.health().sentence

    with Client(ann.home, passphrase="") as client:
        back_up(letters(range(80), "good"))
        assert "removed or changed" not in back_up(letters(range(20), "spoilt"))
        assert "removed or changed" not in back_up(letters(range(50, 80), "edited"), acknowledge=True)
        back_up(letters(range(20, 35), "spoilt"))
        assert "50 of 83 files were removed or changed" in back_up(letters(range(35, 50), "spoilt"))


def test_freeing_excluded_files_cannot_silence_the_alarm_of_another_computer(tmp_path, monkeypatch):
    desktop = Owner(tmp_path, monkeypatch)
    write(desktop.docs / "letters", letters(range(30), "good"))
    desktop.backup("--to", desktop.usb)
    laptop = copy.copy(desktop)
    laptop.home = tmp_path / "laptop"
    laptop.recover(desktop.usb, "--replaces", "")
    laptop("status")
    desktop.backup("--exclude", "letters", "--acknowledge")
    desktop("free", "excluded", "docs", "--yes", "--keep-bin")
    for computer in (desktop, laptop):
        computer("target", "sync")
    assert "removed or changed" not in str(desktop("status").last["reasons"])
    assert "30 of 32 files were removed or changed" in str(laptop("status").last["reasons"])
