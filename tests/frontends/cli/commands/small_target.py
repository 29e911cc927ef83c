"""One person whose target has a limited capacity."""

from __future__ import annotations

import random
import shutil
import time
from contextlib import suppress

import pytest
from blake3 import blake3

from capsa.api.runtime import SystemClock
from capsa.errors import NoSpaceError
from capsa.frontends.cli.exits import Exit
from capsa.stores.targets.directory import DirectoryBucket
from tests.frontends.cli.commands.target_owner import DAY, Ann, files_of, objects_of
from tests.stores.targets.parity_files import is_parity

MB = 1_000_000
EMPTY = ("bin", "empty", "--target", "usb")


def read(folder):
    return {path.relative_to(folder): blake3(data).hexdigest() for path, data in files_of(folder).items()}


class Owner(Ann):
    """Ann, with a clock that can be set, and a disk that can be made full."""

    def __init__(self, folder, monkeypatch):
        super().__init__(folder)
        self.usb, self.day, self.capacity = self.disk("usb"), 0, None
        write_file = DirectoryBucket.put

        async def put_if_it_fits(bucket, name, parts):
            if self.capacity is not None and sum(self._sizes().values()) + sum(map(len, parts)) > self.capacity:
                raise NoSpaceError("The target is full.")
            return await write_file(bucket, name, parts)

        monkeypatch.setattr(DirectoryBucket, "put", put_if_it_fits)
        monkeypatch.setattr(SystemClock, "now", lambda clock: time.time() + self.day * DAY)
        monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: "disks" in path.parts)

    @property
    def used(self):
        """The capacity at which the disk is full even after its parity has given way."""
        return sum(size for path, size in self._sizes().items() if not is_parity(path))

    def _sizes(self):
        sizes = {}
        for path in self.usb.rglob("*"):
            with suppress(FileNotFoundError):  # another upload has just renamed or deleted it
                sizes[path] = path.stat().st_size if path.is_file() else 0
        return sizes

    @property
    def stored(self):
        return sum(path.stat().st_size for path in objects_of(self.usb))

    def on(self, day, *words, code=0):
        self.day = day
        return self(*words, code=code)

    def make(self, name, size):
        (self.docs / name).write_bytes(random.Random(name).randbytes(size))

    def fill_disk(self, *options):
        """Back up a large file, and replace it on day 1 by another one, for which the disk has no space."""
        self.make("large", 6 * MB)
        self.backup("--to", self.usb, *options)
        self.capacity, self.day = self.used + 1000, 1
        (self.docs / "large").unlink()
        self.make("new", 4 * MB)
        return self.backup("--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)

    def remove_large(self, *options):
        """Back up a large file, and remove it from the folder and the snapshots."""
        self.make("large", 6 * MB)
        self.backup("--to", self.usb, *options)
        (self.docs / "large").unlink()
        self.backup("--keep-last", 1, "--acknowledge")

    def restored(self):
        shutil.rmtree(out := self.folder / "out", ignore_errors=True)
        self("restore", "docs", "-o", out)
        return read(out / "docs")

    def check_recovery(self):
        self.recover(self.usb)
        assert self.restored() == read(self.docs)


@pytest.fixture
def ann(tmp_path, monkeypatch):
    return Owner(tmp_path, monkeypatch)
