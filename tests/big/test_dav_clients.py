"""litmus and rclone against WebDAV, with a holder."""

from __future__ import annotations

import os
import re
import subprocess
from contextlib import ExitStack

import pytest

from capsa.frontends.cli.demo.processes import run_well
from tests.big.conftest import SMALL_DISK_SIZE
from tests.frontends.dav.conftest import ALL, MIB, Drive, up
from tests.frontends.s3.meeting import meet
from tests.node.network import noise

pytestmark = [pytest.mark.big, pytest.mark.usefixtures("shared_loopback")]


@pytest.fixture
def drive(request, room):
    run_well(room / "ann", "init", "--name", "Ann", "--copies", "1", "--no-passphrase")
    with ExitStack() as nodes:
        node = nodes.enter_context(up(room / "ann", dav=f"{getattr(request, 'param', 'http')}://127.0.0.1:0"))
        invite = run_well(room / "ann", "invite").last["invite"]
        run_well(room / "ben", "join", "--name", "Ben", "--no-passphrase", stdin=invite.encode())
        nodes.enter_context(up(room / "ben", dav="off"))
        meet(room / "ann")
        yield Drive(room / "ann", node.dav, "--folder", "work", *ALL, folder="work")
    assert "Traceback" not in node.log.read_text()


def output_of(folder, *words, **environment):
    own = {"PATH": os.environ["PATH"], "LANG": "C.UTF-8", "HOME": str(folder), **environment}
    done = subprocess.run(words, cwd=folder, env=own, capture_output=True, timeout=600, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return (done.stdout + done.stderr).decode(errors="replace")


def test_litmus_passes_all_its_tests_without_a_warning(drive, room):
    said = output_of(room, "litmus", "-k", drive.key["dav"], drive.key["id"], drive.key["secret"])
    assert sum(map(int, re.findall(r"(\d+) passed, 0 failed", said))) == 104 and "WARNING" not in said


@pytest.mark.parametrize("drive", ["http", "https"], indirect=True)
def test_rclone(drive, room):
    (room / "tree" / "sub" / "deep").mkdir(parents=True)
    files = {"large": 40 * MIB + 1, "empty": 0, "sub/a b+c;d?#.txt": 100, "sub/\u00e9%20": 70_000, "sub.txt": 1}
    for name, size in (files | {f"sub/deep/{number}": 50 * number for number in range(150)}).items():
        (room / "tree" / name).write_bytes(noise(size, name))
    password = output_of(room, "rclone", "obscure", drive.key["secret"]).strip()
    remote = {
        "TYPE": "webdav",
        "VENDOR": "owncloud",
        "URL": drive.key["dav"],
        "USER": drive.key["id"],
        "PASS": password,
    }
    settings = {f"RCLONE_CONFIG_DAV_{name}": value for name, value in remote.items()}
    trust = ("--ca-cert", "ann/certificate.pem") if drive.url.startswith("https") else ()

    def rclone(*words):
        return output_of(room, "rclone", "-v", "--retries=1", "--low-level-retries=1", *trust, *words, **settings)

    rclone("sync", "tree", "dav:")
    assert all("0 differences found" in rclone("check", *how, "tree", "dav:") for how in ((), ("--download",)))
    assert "nothing to transfer" in rclone("sync", "tree", "dav:")
    os.utime(room / "tree" / "sub.txt", (0, 1_000_000_000))
    (room / "tree" / "empty").unlink()
    rclone("sync", "tree", "dav:")
    assert "erver" in rclone("moveto", "dav:sub", "dav:moved")
    (room / "tree" / "sub").rename(room / "tree" / "moved")
    rclone("move", "dav:", "back", "--delete-empty-src-dirs")
    output_of(room, "diff", "-r", "tree", "back")
    assert (room / "back" / "sub.txt").stat().st_mtime == 1_000_000_000


def test_a_file_that_fills_the_disk_is_refused_and_leaves_the_old_one(small_disk):
    run_well(home := small_disk / "home", "init", "--copies", "0", "--no-passphrase")
    with up(home, "--capacity", "0") as node:
        drive = Drive(home, node.dav, "--folder", "work", folder="work")
        drive(201, "PUT", "k", b"old")
        for body in (data := os.urandom(2 * SMALL_DISK_SIZE), iter([data])):
            drive(507, "PUT", "k", body)
        assert drive.read("k") == b"old"
