"""Make reads of real files fail, as on bad sectors."""

from __future__ import annotations

import errno
import os

from capsa.platform.durable_files import read_at


def fail_reads(monkeypatch, fails):
    """Let those reads of a target's files fail for which `fails(status, start, stop)` holds."""

    def read(descriptor, offset, size):
        if fails(os.fstat(descriptor), offset, offset + size):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return read_at(descriptor, offset, size)

    monkeypatch.setattr("capsa.stores.targets.directory.read_at", read)
    monkeypatch.setattr("capsa.stores.targets.directory.read_from_drive", read)


def make_unreadable(monkeypatch, path):
    spoilt = path.stat()
    fail_reads(monkeypatch, lambda status, start, stop: os.path.samestat(status, spoilt))


def invert(path, offset=0, size=4096):
    """Make the bytes of a file's sector or of a longer range wrong. A second call undoes that."""
    with path.open("r+b") as file:
        file.seek(offset)
        wrong = file.read(size).translate(bytes(range(255, -1, -1)))
        file.seek(offset)
        file.write(wrong)
