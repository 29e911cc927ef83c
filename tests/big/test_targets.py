"""The three commands of one person with a disk, as an ordinary user: on real file systems, and in a real bucket."""

from __future__ import annotations

import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from benchmarks.buckets.servers import BUCKET, KEY_ID, SECRET, obtain, serving
from tests.big.conftest import SMALL_DISK_SIZE
from tests.big.disks import MB, USER, compare, free, mounted
from tests.loopback import loopback_alone

pytestmark = pytest.mark.big
MOUNT_OPTIONS = {"ext4": ("-o", "loop"), "exfat": ("-t", "exfat-fuse", "-o", f"loop,uid={USER},gid={USER}")}


@pytest.fixture
def folder():
    with tempfile.TemporaryDirectory() as name:  # others cannot enter those of pytest
        os.chown(name, USER, USER)
        yield Path(name)


def capsa(folder, *words, code=0):
    environment = {
        **os.environ,
        "HOME": str(folder),
        "CAPSA_HOME": str(folder / "home"),
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    arguments = [sys.executable, "-B", "-m", "capsa", "--json", *map(str, words)]
    done = subprocess.run(
        arguments, env=environment, cwd=folder, user=USER, group=USER, capture_output=True, text=True, check=False
    )
    assert done.returncode == code, done.stderr
    return json.loads(done.stdout.splitlines()[-1]) if done.stdout else {}, done.stderr


def begin(folder):
    (folder / "words").write_text(capsa(folder, "init", "--name", "Ann", "--no-passphrase")[0]["phrase"])
    (folder / "docs").mkdir()


def back_up(folder, night, *words, size=5 * MB, code=0):
    """Change the folder, back it up, and copy it under the snapshot's id; return that, and stderr."""
    rng = random.Random(night)
    (folder / "docs" / "note").write_text(f"night {night}")
    (folder / "docs" / f"film {night}").write_bytes(rng.randbytes(size))
    made, said = capsa(folder, "backup", "docs", *words, code=code)
    shutil.copytree(folder / "docs", folder / made["snapshot"]["id"])
    return made["snapshot"]["id"], said


def check_recovery(folder, snapshots, *source):
    shutil.rmtree(folder / "home")
    capsa(folder, "recover", "--phrase-file", "words", "--no-passphrase", "--from", *source)
    for snapshot in snapshots:
        capsa(folder, "restore", "docs", "--at", snapshot, "-o", f"back {snapshot}")
        compare(folder / snapshot, folder / f"back {snapshot}" / "docs")


@pytest.mark.parametrize("kind", MOUNT_OPTIONS)
def test_a_disk_is_found_wherever_it_is_mounted_and_recovers_when_it_is_full_and_read_only(folder, kind):
    with (image := folder / "image").open("wb") as file:
        file.truncate(SMALL_DISK_SIZE)
    subprocess.run([f"mkfs.{kind}", *(["-q", "-E", f"root_owner={USER}:{USER}"] * (kind == "ext4")), image], check=True)
    begin(folder)
    with mounted(folder / "usb", *MOUNT_OPTIONS[kind], image) as usb:
        snapshots = [back_up(folder, 1, "--to", usb, "--local-copy", "no")[0]]
        assert capsa(folder, "status")[0]["health"] == "ok"
        subprocess.run(["umount", usb], check=True)  # nothing is left open
        os.chown(usb, USER, USER)
        snapshots.append(back_up(folder, 2, "--to", usb, code=1)[0])
        assert "no disk is mounted there" in capsa(folder, "target", "add", usb, code=7)[1] and not list(usb.iterdir())
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", usb], check=True)
        with mounted(folder / "usb 1", *MOUNT_OPTIONS[kind], image) as moved:
            snapshots.append(back_up(folder, 3)[0])
            assert "usb is full" in back_up(folder, 4, "--to", "usb", size=free(moved) + MB, code=1)[1]
            subprocess.run(["mount", "--bind", "-o", "ro", moved, moved], check=True)
            try:
                assert "usb is read-only" in capsa(folder, "target", "sync", code=1)[1]
                check_recovery(folder, snapshots, moved)
            finally:
                subprocess.run(["umount", "--lazy", moved], check=True)
        assert not list(usb.iterdir())


def test_a_bucket_of_garage_brings_every_snapshot_back(folder, room):
    program = obtain("garage")
    (folder / "key").write_text(f"aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
    with loopback_alone(), serving(program, room / "server") as server:
        bucket = (f"s3://{BUCKET}/our café", "--endpoint", server.endpoint, "--credentials", "key")
        begin(folder)
        snapshots = [back_up(folder, 1, "--to", *bucket, size=40 * MB)[0], back_up(folder, 2, "--local-copy", "no")[0]]
        assert capsa(folder, "status")[0]["health"] == "ok"
        check_recovery(folder, snapshots, *bucket)
