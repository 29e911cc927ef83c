"""Which mounted disks are offered for backups."""

from __future__ import annotations

from queue import Queue
from threading import Event, current_thread

import pytest

from capsa.api.desktop import disks
from capsa.api.desktop.disks import DiskMeter, OfferedDisk, offered_disks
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
async def test_disks_are_measured(tmp_path, monkeypatch, space, expected):
    monkeypatch.setattr(disks, "available_space", lambda path: space)
    offered = await offered_disks(DiskMeter(PATIENCE_SECONDS), [str(tmp_path)])
    assert [(disk.size, disk.free, disk.read_only) for disk in offered] == expected


async def test_a_mounted_file_and_an_unplugged_disk_are_left_out(tmp_path):
    (tmp_path / "file").touch()
    assert await offered_disks(DiskMeter(PATIENCE_SECONDS), [str(tmp_path / "file"), str(tmp_path / "gone")]) == ()


async def test_a_share_that_hangs_is_offered_without_sizes_and_keeps_one_thread(tmp_path, monkeypatch):
    released, threads = Event(), Queue()

    def hang(path):
        threads.put(current_thread())
        released.wait()
        raise OSError

    monkeypatch.setattr(disks, "available_space", hang)
    meter = DiskMeter(wait_seconds=0)
    offered = {await offered_disks(meter, [str(tmp_path)]) for _ in range(3)}
    released.set()
    threads.get().join()
    assert offered == {(OfferedDisk(str(tmp_path)),)} and threads.empty()
