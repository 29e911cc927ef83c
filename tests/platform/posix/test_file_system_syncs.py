"""A whole file system is synced only where errors are reported, and while other programs have little to write."""

from __future__ import annotations

import errno
import os
import sys
from types import SimpleNamespace

import pytest

from capsa.platform import durable_files

QUIET = "MemFree: 900000 kB\nDirty:     1200 kB\nWriteback:       0 kB\nWritebackTmp: 900000 kB\n"


@pytest.mark.parametrize(
    ("release", "memory", "expected"),
    [
        ("5.17.0", QUIET, True),
        ("6.1.0-18-amd64", QUIET, True),
        ("5.15.0-91-generic", QUIET, False),
        ("5.8", QUIET, False),
        ("unknown", QUIET, False),
        ("6.1.0", "Dirty:   900000 kB\nWriteback:   0 kB\n", False),
        ("6.1.0", "Dirty:   0 kB\nWriteback:   900000 kB\n", False),
        ("6.1.0", "", False),
        ("6.1.0", None, False),
    ],
)
def test_the_kernel_and_the_unwritten_data_decide(tmp_path, monkeypatch, release, memory, expected):
    if memory is not None:
        (tmp_path / "meminfo").write_text(memory)
    monkeypatch.setattr(durable_files, "_MEMORY_STATUS", tmp_path / "meminfo")
    monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(release=release))
    assert durable_files.may_sync_file_system() is (expected and sys.platform == "linux")


def test_the_real_call_succeeds_and_reports_its_errors(tmp_path):
    with (tmp_path / "file").open("wb") as file:
        assert durable_files.sync_file_system(file.fileno()) is (sys.platform == "linux")
    assert durable_files._syncfs(-1) == (errno.EBADF if sys.platform == "linux" else errno.ENOSYS)
