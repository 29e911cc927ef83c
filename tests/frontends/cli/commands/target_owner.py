"""One person who backs up to targets, and the days that pass."""

from __future__ import annotations

import random
import shutil
import time

import pytest

import capsa
from capsa.api.runtime import SystemClock
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.inprocess import run

DAY = 86400


class Ann:
    """Her computer, her folder `docs`, and her disk."""

    def __init__(self, folder, **options):
        self.folder, self.home, self.docs = folder, folder / "ann", folder / "docs"
        (folder / "words").write_text(capsa.create_home(self.home, name="Ann", **options).phrase)
        self.usb = self.disk("usb:share=a,b c")
        write(self.docs, {"note": "first", "sub/film": film("film")})

    def disk(self, name):
        (self.folder / "disks" / name).mkdir(parents=True)
        return self.folder / "disks" / name

    def __call__(self, *words, code=0):
        outcome = run(self.home, *map(str, words))
        assert outcome.code == code, outcome
        return outcome

    def backup(self, *words, code=0):
        return self("backup", self.docs, *words, code=code)

    def unplug(self, disk):
        """Leave the empty mount point."""
        away = disk.rename(disk.with_name(f"{disk.name} away"))
        disk.mkdir()
        return lambda: (disk.rmdir(), away.rename(disk))

    def recover(self, disk, *words, code=0):
        shutil.rmtree(self.home, ignore_errors=True)
        return self(
            "recover", "--from", disk, "--phrase-file", self.folder / "words", "--no-passphrase", *words, code=code
        )

    def restored(self, *words):
        shutil.rmtree(out := self.folder / "out", ignore_errors=True)
        self("restore", "docs", "-o", out, *words)
        return read(out / "docs")


def film(seed):
    return random.Random(seed).randbytes(200_000).hex()


def files_of(disk):
    return {path: path.read_bytes() for path in disk.rglob("*") if path.is_file()}


def objects_of(disk):
    return sorted(disk.glob("capsa-target/*/*/segments/*"), key=lambda path: -path.stat().st_size)


@pytest.fixture
def ann(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: "disks" in path.parts)
    return Ann(tmp_path)


@pytest.fixture
def days(monkeypatch):
    """Lets days pass."""
    passed = [0]
    monkeypatch.setattr(SystemClock, "now", lambda self: time.time() + passed[0] * DAY)
    return lambda count: passed.__setitem__(0, passed[0] + count)
