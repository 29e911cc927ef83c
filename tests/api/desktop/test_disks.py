"""Which mounted disks are offered for backups."""

from __future__ import annotations

from threading import Event
from threading import enumerate as all_threads

import pytest

from capsa.api.desktop import disks
from capsa.api.desktop.disks import OfferedDisk, offered_disks
from capsa.platform.space import DiskSpace

GB = 10**9
PATIENCE_SECONDS = 60


@pytest.mark.parametrize(
    ("space", "expected"),
    [
        (DiskSpace(GB, 2 * GB, read_only=False), [(2 * GB, GB, False)]),
        (DiskSpace(0, GB, read_only=False), [(GB, 0, False)]),
        (DiskSpace(0, GB, read_only=True), [(GB, 0, True)]),
        (DiskSpace(0, 0, read_only=False), [(None, None, False)]),
        (DiskSpace(4096, 4096, read_only=False), []),
    ],
    ids=["usual", "full", "read-only", "without a size", "tiny"],
)
def test_disks_are_measured(tmp_path, monkeypatch, space, expected):
    monkeypatch.setattr(disks, "disk_space", lambda path: space)
    offered = offered_disks([str(tmp_path)], PATIENCE_SECONDS)
    assert [(disk.size, disk.free, disk.read_only) for disk in offered] == expected


def test_a_mounted_file_and_an_unplugged_disk_are_left_out(tmp_path):
    (tmp_path / "file").touch()
    assert offered_disks([str(tmp_path / "file"), str(tmp_path / "gone")], PATIENCE_SECONDS) == ()


def test_a_share_that_hangs_is_offered_without_sizes_and_keeps_one_thread(tmp_path, monkeypatch):
    released = Event()
    monkeypatch.setattr(disks, "disk_space", lambda path: released.wait() and DiskSpace(GB, GB, read_only=False))
    offered = [offered_disks([str(tmp_path)], wait_seconds=0) for _ in range(3)]
    waiting = [thread for thread in all_threads() if str(tmp_path) in thread.name]
    released.set()
    assert (set(offered), len(waiting)) == ({(OfferedDisk(str(tmp_path)),)}, 1)
    waiting[0].join()
