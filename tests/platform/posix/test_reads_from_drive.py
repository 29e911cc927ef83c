"""On macOS, a file leaves the cache before it is read from the drive. Linux has the same system calls."""

from __future__ import annotations

import os
import sys

from capsa.platform.durable_files import read_from_drive
from capsa.platform.macos import cache


def test_macos_evicts_a_file_before_it_reads_it(tmp_path, monkeypatch):
    (path := tmp_path / "file").write_bytes(bytes(4096) + b"end")
    evicted, evict, descriptor = [], cache.evict, os.open(path, os.O_RDONLY)
    monkeypatch.setattr(cache, "evict", lambda one, size: evicted.append((evict(one, size), size)))
    monkeypatch.setattr(sys, "platform", "darwin")
    try:
        assert read_from_drive(descriptor, 4096, 4096) == b"end"
    finally:
        os.close(descriptor)
    assert evicted == [(None, 8192)]
