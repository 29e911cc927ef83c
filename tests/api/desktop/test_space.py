"""The free space of targets."""

from __future__ import annotations

import os

from capsa.api.desktop.disks import DiskMeter
from capsa.api.desktop.space import measure_targets
from capsa.core.control.targets import TargetAddress, TargetLine
from capsa.core.targets.layout import FOLDER
from capsa.platform.space import DiskSpace


def line_at(path):
    return TargetLine("0123456789abcdef", "USB", TargetAddress(os.fsencode(path)), 0, is_present=True)


async def test_an_empty_mount_point_has_no_space(tmp_path):
    meter, line = DiskMeter(wait_seconds=60), line_at(tmp_path)
    (folder := tmp_path / FOLDER / line.id).mkdir(parents=True)
    assert [one.target for one in await measure_targets(meter, [line])] == [line.id]
    folder.rmdir()
    assert await measure_targets(meter, [line]) == ()


async def test_a_share_of_unknown_size_is_left_out(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.api.desktop.disks.available_space", lambda path: DiskSpace(0, 0, read_only=False))
    line = line_at(tmp_path)
    (tmp_path / FOLDER / line.id).mkdir(parents=True)
    assert await measure_targets(DiskMeter(wait_seconds=60), [line]) == ()
