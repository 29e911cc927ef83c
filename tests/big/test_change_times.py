"""Backups of real file systems that have no change times."""

from __future__ import annotations

import os
import subprocess
from contextlib import contextmanager

import pytest

from tests.big.conftest import SMALL_DISK_SIZE
from tests.big.disks import mounted
from tests.frontends.cli.commands.backing import ann, read, write
from tests.frontends.cli.networks import until

__all__ = ["ann"]
pytestmark = pytest.mark.big


@contextmanager
def exfat(folder, point):
    with (image := folder / "image").open("wb") as file:
        file.truncate(SMALL_DISK_SIZE)
    subprocess.run(["mkfs.exfat", image], check=True)
    with mounted(point, "-t", "exfat-fuse", "-o", "loop", image):
        yield point


@contextmanager
def rclone(folder, point):
    (server := folder / "server").mkdir()
    point.mkdir()
    command = ["rclone", "mount", server, point, "--config", folder / "none", "--no-checksum", "--dir-cache-time", "0"]
    with subprocess.Popen([*command, "--attr-timeout", "0"]) as process:
        try:
            until(point.is_mount)
            yield server
        finally:
            process.terminate()


@pytest.mark.parametrize("mount", [exfat, rclone])
def test_a_container_on_a_disk_below_the_folder_is_backed_up_with_its_current_bytes(ann, tmp_path, mount):
    with mount(tmp_path, ann.docs / "disk") as writable:
        for content in ("first", "other"):
            write(writable, {"vault": content})
            os.utime(writable / "vault", (1e9, 1e9))
            assert ann.backup()["reread"] == ["docs/disk"]
            ann("put", "-r", "docs/disk", "--mirror", "--new-version")
        ann.restore("docs", "-o", "out")
        ann("get", "-r", "disk", "-o", "got")
        assert read("out/docs") == read("docs") and list(read("got").values()) == ["other"]
