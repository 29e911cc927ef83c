"""Restoring as on macOS and in cloud folders, against fakes of what Apple and Microsoft document."""

from __future__ import annotations

import errno
import fcntl
import os
import sys

import pytest

from capsa.client.gets import batch, target_tree
from capsa.client.gets.target_tree import TargetTree
from capsa.core.files.restore_paths import RestorePath
from capsa.errors import RefusedError
from tests.client.vault import MTIME_NS, Vault

F_FULLFSYNC = 51


class Drive:
    """Notes each fsync(2), which stops at the drive's cache, and each flush with the names that exist by then."""

    def __init__(self, monkeypatch, folder):
        self.folder, self.events, self.is_broken = folder, [], False
        monkeypatch.setattr(sys, "platform", "darwin")
        monkeypatch.setattr(batch, "may_be_unnamed", lambda folder: False)
        monkeypatch.setattr(target_tree, "is_placeholder", lambda status: False)
        monkeypatch.setattr(os, "fsync", lambda descriptor: self.events.append("sync"))
        monkeypatch.setattr(fcntl, "fcntl", self._flush)

    def _flush(self, descriptor, command):
        assert command == F_FULLFSYNC
        if self.is_broken:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        self.events.append(f"flush with {len([*self.folder.glob('[0-9]*')])} names")


def twenty_files():
    vault = Vault()
    for number in range(20):
        vault.file(str(number), b"text")
    return vault


async def test_a_mac_flushes_once_before_a_batch_gets_its_names_and_once_after(tmp_path, monkeypatch):
    drive = Drive(monkeypatch, tmp_path)
    await twenty_files().restore(tmp_path)
    assert drive.events == [*["sync"] * 20, "flush with 0 names", "sync", "flush with 20 names"]


async def test_no_file_gets_its_name_or_keeps_its_bytes_after_a_failed_flush(tmp_path, monkeypatch):
    Drive(monkeypatch, tmp_path).is_broken = True
    outcomes = await twenty_files().restore(tmp_path)
    assert (sum(bool(one.error) for one in outcomes.values()), [*tmp_path.iterdir()]) == (20, [])


async def test_small_files_count_as_progress_on_systems_without_unnamed_files(tmp_path, monkeypatch):
    monkeypatch.setattr(batch, "may_be_unnamed", lambda folder: False)
    vault, sizes = twenty_files(), []
    vault.file("large", bytes(range(256)) * 100)
    await vault.restore(tmp_path, progress=sizes.append)
    assert sum(sizes) == 20 * len(b"text") + 25_600


async def test_a_placeholder_is_neither_opened_nor_replaced_nor_deleted(tmp_path, monkeypatch):
    vault = Vault()
    vault.file("same", b"text")
    vault.file("edited", b"text")
    vault.link("link", "same")
    for name in ("same", "edited", "link"):
        (tmp_path / name).write_bytes(b"mine")
    os.utime(tmp_path / "same", (0, MTIME_NS // 10**9))
    monkeypatch.setattr(target_tree, "HAS_PLACEHOLDERS", True)
    monkeypatch.setattr(target_tree, "is_placeholder", lambda status: True)
    monkeypatch.setattr(TargetTree, "open_file", lambda *_: pytest.fail("This would download it."))
    outcomes = await vault.restore(tmp_path, overwrite=True)
    assert outcomes["same"].unchanged
    assert all("online only" in outcomes[name].error.message for name in ("edited", "link"))
    tree = TargetTree(tmp_path)
    with pytest.raises(RefusedError, match="online only"):
        tree.remove(RestorePath((), "edited", 0))
    tree.close()
    assert [one.read_bytes() for one in tmp_path.iterdir()] == [b"mine"] * 3
