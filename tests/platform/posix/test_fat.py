"""FAT is recognised in the table of mounts."""

from __future__ import annotations

import pytest

from capsa.platform.machine import drives
from capsa.platform.machine.mounts import Mount


@pytest.mark.parametrize(
    ("mounted", "is_fat"),
    [
        ([("", "ext4"), ("usb", "vfat")], True),
        ([("usb", "msdos"), ("", "apfs")], True),
        ([("usb", "autofs"), ("usb", "vfat")], True),
        ([("", "vfat"), ("usb", "exfat")], False),
        ([("us", "vfat")], False),
    ],
)
def test_the_innermost_and_latest_mount_decides(tmp_path, monkeypatch, mounted, is_fat):
    (tmp_path / "usb" / "backups").mkdir(parents=True)
    (tmp_path / "link").symlink_to("usb/backups")
    table = [Mount(None, "/", str(tmp_path.resolve() / name), kind, "disk") for name, kind in mounted]
    monkeypatch.setattr(drives, "read_mounts", lambda: table)
    assert drives.is_on_fat(tmp_path / "link") == is_fat
