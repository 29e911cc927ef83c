"""A power failure or a failed sync at any step of a restore leaves no named file incomplete, and no false success."""

from __future__ import annotations

import errno
import os
import stat
from pathlib import Path

import pytest

from capsa.client.gets import batch, target_file
from capsa.client.gets.attributes import FileMetadata
from capsa.errors import CapsaError, NoSpaceError
from capsa.platform import durable_files
from tests.client.vault import MTIME_NS, Vault
from tests.node.network import SMALL, noise

pytestmark = pytest.mark.safety
FILES = {f"t/{number % 4}/{number}": b"content %d" % number for number in range(40)}
FILES["t/0/large"] = noise(5 * SMALL.chunk_size)


class Drive:
    """A model of what survives a power failure, which follows the real system calls of a restore below `root`.

    A file or folder survives as it was at its last sync, and any name may survive as soon as it exists. After a failed
    sync, the unsynced files stay lost, although later syncs succeed. `syncfs` reaches only the drive's cache, which the
    next `fsync` flushes. It does not report a failure from before its descriptor was opened, unless no `syncfs` has
    reported that failure yet.
    """

    def __init__(self, root, monkeypatch):
        self.root = root
        self.durable = {}
        self.cached = {}
        self.lost = set()
        self.calls = []
        self.faults = []
        self.failing_call = None
        self.failure = errno.EIO
        self.has_syncfs = True
        self.loses_large_file = False
        """Whether the write-back of the large file has failed, which only a sync of that file reports."""
        self.old_failure = 0
        """The error number of another program's failed write, which the next `syncfs` reports."""
        self._link = os.link
        self._open_unnamed = target_file.open_unnamed
        monkeypatch.setattr(target_file, "open_unnamed", self._create)
        monkeypatch.setattr(os, "fsync", self._fsync)
        monkeypatch.setattr(os, "link", self._name)
        monkeypatch.setattr(durable_files, "_syncfs", self._syncfs)
        monkeypatch.setattr(batch, "may_sync_file_system", lambda: True)
        monkeypatch.setattr(batch, "may_be_unnamed", lambda folder: True)
        monkeypatch.setattr(batch, "_SYNCS_AT_ONCE", 1)

    def _create(self, mode, *, folder):
        descriptor = self._open_unnamed(mode, folder=folder)
        # The new file may have the inode number of a lost file that was closed.
        self.lost.discard(os.fstat(descriptor).st_ino)
        return descriptor

    def _all_paths(self):
        """Return paths to everything below the root, including the open files that have no name."""
        links = [path for path in Path("/proc/self/fd").iterdir() if path.exists()]
        unnamed = [path for path in links if path.readlink().is_relative_to(self.root)]
        return [self.root, *self.root.rglob("*"), *unnamed]

    def _states(self, paths):
        states = {}
        for path in paths:
            found = path.stat()
            if stat.S_ISDIR(found.st_mode):
                states[found.st_ino] = {one.name: one.lstat().st_ino for one in path.iterdir()}
            elif found.st_ino not in self.lost and not self._is_lost_large_file(path):
                states[found.st_ino] = path.read_bytes(), found.st_mtime_ns
        return states

    def _is_lost_large_file(self, path):
        return self.loses_large_file and path.stat().st_size == len(FILES["t/0/large"])

    def _fails(self, call, paths):
        self.calls.append(call)
        if len(self.calls) != self.failing_call:
            return False
        self.lost |= {path.stat().st_ino for path in paths if path.is_file()} - self.durable.keys()
        return True

    def _fsync(self, descriptor):
        path = Path(f"/proc/self/fd/{descriptor}")
        if self._fails("fsync", [path]) or self._is_lost_large_file(path):
            self.lost |= self.cached.keys() - self.durable.keys()
            self.cached = {}
            raise OSError(self.failure, os.strerror(self.failure))
        self.durable |= self.cached | self._states([path])
        self.cached = {}

    def _syncfs(self, descriptor):
        if not self.has_syncfs:
            return errno.ENOSYS
        if self._fails("syncfs", paths := self._all_paths()):
            return self.failure
        self.cached = self._states(paths)
        failure, self.old_failure = self.old_failure, 0
        return failure

    def _name(self, source, name, *, src_dir_fd=None, **options):
        inode = os.stat(source, dir_fd=src_dir_fd).st_ino
        [expected] = [content for path, content in FILES.items() if Path(path).name == name]
        if self.durable.get(inode) != (expected, MTIME_NS):
            self.faults.append(f"{name} got its name before it was durable")
        self._link(source, name, src_dir_fd=src_dir_fd, **options)

    def check_report(self, restored):
        state = self.durable.get(self.root.stat().st_ino)
        for name in restored.version.key.split("/"):
            state = state and self.durable.get(state.get(name))
        if restored.error is None and state != (FILES[restored.version.key], MTIME_NS):
            self.faults.append(f"{restored.version.key} was reported before it was durable")

    async def restore(self):
        """Restore the files, and return the errors by path."""
        vault = Vault()
        for path, content in FILES.items():
            vault.file(path, content)
        self.root.mkdir()
        try:
            outcomes = await vault.restore(self.root, "t", heard=self.check_report)
        finally:
            assert self.faults == []
        assert outcomes.keys() == FILES.keys()
        return {path: one.error for path, one in outcomes.items() if one.error}


@pytest.fixture
def drive(tmp_path, monkeypatch):
    return Drive(tmp_path.resolve() / "out", monkeypatch)


async def test_new_small_files_are_durable_after_two_syncs_of_their_file_system(drive):
    assert await drive.restore() == {}
    # The single syncs are two for the drive's cache, one for the large file, and two for the parents of new folders.
    assert (drive.calls.count("syncfs"), drive.calls.count("fsync")) == (2, 5)


@pytest.mark.parametrize("failure", [errno.EIO, errno.ENOSPC])
async def test_an_earlier_failure_of_another_program_fails_no_file(drive, failure):
    drive.old_failure = failure
    assert await drive.restore() == {}


@pytest.mark.parametrize(("call", "name"), [(2, "syncfs"), (3, "fsync")])
async def test_files_that_were_lost_in_their_common_sync_are_written_again(drive, call, name):
    drive.failing_call = call
    assert await drive.restore() == {}
    assert drive.calls[call - 1] == name


async def test_a_file_that_is_written_again_lists_each_lacking_attribute_once(drive, monkeypatch):
    apply_to, lists = FileMetadata.apply_to, []

    def apply_partly(self, target, **options):
        apply_to(self, target, **options)
        self.lacking.append("owner ann")
        lists.append(self.lacking)

    monkeypatch.setattr(FileMetadata, "apply_to", apply_partly)
    drive.old_failure = errno.EIO
    assert await drive.restore() == {}
    assert len(lists) > len(FILES) and all(lacking == ["owner ann"] for lacking in lists)


@pytest.mark.parametrize("call", [1, 4, 5, 6, 7])
async def test_a_failure_of_any_other_sync_is_reported_and_names_no_lost_file(drive, call):
    drive.failing_call = call
    errors = await drive.restore()
    assert errors and all(isinstance(error, CapsaError) for error in errors.values())


async def test_a_disk_that_turns_out_full_during_the_sync_ends_the_restore(drive):
    drive.failing_call = 1
    drive.failure = errno.ENOSPC
    with pytest.raises(NoSpaceError):
        await drive.restore()


async def test_a_disk_that_stays_full_after_the_common_sync_ends_the_restore(drive, monkeypatch):
    def fail(file):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(target_file, "sync_to_drive", fail)
    monkeypatch.delitem(FILES, "t/0/large")
    drive.old_failure = errno.ENOSPC
    with pytest.raises(NoSpaceError):
        await drive.restore()
    assert not [path for path in drive.root.rglob("*") if path.is_file()]


async def test_a_large_file_that_was_lost_before_the_batch_began_gets_no_name(drive):
    drive.loses_large_file = True
    assert list(await drive.restore()) == ["t/0/large"]


@pytest.mark.parametrize("obstacle", ["a sandbox", "the system", "the file system", "two file systems"])
async def test_each_file_is_synced_alone_where_the_file_system_cannot_be(drive, monkeypatch, obstacle):
    if obstacle == "a sandbox":
        drive.has_syncfs = False
    elif obstacle == "the system":
        monkeypatch.setattr(batch, "may_sync_file_system", lambda: False)
    elif obstacle == "the file system":
        monkeypatch.setattr(batch, "may_be_unnamed", lambda folder: False)
    else:
        monkeypatch.setattr(batch, "read_status", lambda folder: os.stat_result((0, 0, folder, *[0] * 7)))
    assert await drive.restore() == {}
    assert "syncfs" not in drive.calls
