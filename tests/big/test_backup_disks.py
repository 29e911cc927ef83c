"""`backup` and `restore` with real disks that are small or plain, and as another user: also on a new computer."""

from __future__ import annotations

import os
import stat
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from capsa.node.store.collector import FIRST_SECONDS
from tests.big.conftest import SMALL_DISK_SIZE
from tests.big.disks import MB, USER, compare, free, mounted
from tests.frontends.cli import networks
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.moving import COMPUTERS, moving

pytestmark = [pytest.mark.big, pytest.mark.parametrize("computer", COMPUTERS)]
SMALL = ("-t", "tmpfs", "-o", f"size={SMALL_DISK_SIZE}", "tmpfs")


@pytest.fixture
def exfat(tmp_path):
    """A disk without owners, attributes, links or case."""
    with (image := tmp_path / "image").open("wb") as file:
        file.truncate(SMALL_DISK_SIZE)
    subprocess.run(["mkfs.exfat", image], check=True)
    with mounted(tmp_path / "exfat", "-t", "exfat-fuse", "-o", "loop", image) as place:
        yield place


def fill(folder, *sizes):
    folder.mkdir()
    for number, size in enumerate(sizes):
        (folder / str(number)).write_bytes(os.urandom(size))


def test_a_disk_without_attributes_links_or_case_gets_no_file_with_the_bytes_of_another(room, exfat, computer):
    fitting = {"a": "a", "README": "upper", "Sub/x": "X", "Large": "L" * 3 * MB}
    with moving(room) as move:
        move.begin()
        write(docs := move.old.docs, fitting | {"readme": "lower", "sub/x": "x", "sub/y": "y", "large": "l" * 3 * MB})
        os.link(docs / "a", docs / "twin")
        (docs / "link").symlink_to("a")
        os.setxattr(docs / "a", "user.tags", b"tax")
        move.old("backup", docs)
        move.go_on(computer)
        for words in ([], ["--overwrite", "--delete", "--yes"]):
            done = move.new.restore("docs", "-o", exfat, *words, code=1)
            assert read(exfat / "docs") == fitting | {"twin": "a"}
            assert (done["failed"], done["different"], done["extra"]) == (6, [], [])  # the link, and five names
            assert {"user.tags", "hard link", "permissions"} <= done["lacking"].keys()


def test_a_full_disk_ends_the_restore_and_a_repeat_finishes_it(room, small_disk, computer):
    with moving(room) as move:
        move.begin()
        fill(move.old.docs, 10 * MB, *[MB] * 10)
        move.old("backup", move.old.docs)
        move.go_on(computer)
        (small_disk / "other").write_bytes(bytes(free(small_disk) - 15 * MB))
        move.new("restore", "docs", "-o", small_disk, code=8)
        (small_disk / "other").unlink()
        move.new.restore("docs", "-o", small_disk)
        compare(move.old.docs, small_disk / "docs")


def test_a_folder_larger_than_the_disk_of_the_home_is_backed_up_and_restored(room, small_disk, computer, monkeypatch):
    monkeypatch.setattr(networks, "PATIENCE_SECONDS", 2 * FIRST_SECONDS)  # the space may wait for the first collection
    with mounted(room / "new disk", *SMALL) as new_disk, moving(room) as move:
        old, new = move.old, move.new
        old.home, new.home = small_disk / "home", new_disk / "home"
        move.begin()
        fill(old.docs, SMALL_DISK_SIZE + MB, *[2 * MB] * 10, *[50_000] * 100)
        old("backup", old.docs, "--local-copy", "auto")
        old.restore("docs", "-o", room / "out")
        compare(old.docs, room / "out" / "docs")
        move.go_on(computer)
        new.restore("docs", "--in-place")
        compare(old.docs, new.docs)
        new("wait", "--timeout", "60s")
        (new.docs / "later").write_bytes(os.urandom(MB))
        new("backup", new.docs, *["--as", "mine"] * (computer == "second"))
        networks.until(lambda: min(free(small_disk), free(new_disk)) > 0.75 * SMALL_DISK_SIZE)


def test_another_user_cannot_set_owners_and_gets_nothing_more_open(computer):
    with tempfile.TemporaryDirectory() as folder, moving(Path(folder)) as move:  # others cannot enter those of pytest
        move.begin()
        write(move.old.docs, {"f": "f"})
        os.chown(move.old.docs / "f", 4321, 4322)
        (move.old.docs / "f").chmod(0o2660)
        move.old("backup", move.old.docs)
        move.go_on(computer)
        move.nodes.pop("new").stop()
        os.chown(folder, USER, USER)
        subprocess.run(["chown", "-R", str(USER), move.new.home, move.new.folder], check=True)
        done = subprocess.run(
            [
                sys.executable,
                "-B",
                "-m",
                "capsa",
                "--home",
                move.new.home,
                "restore",
                "docs",
                "--in-place",
                "--privileged",
            ],
            env={**os.environ, "HOME": str(move.new.folder)},
            cwd=folder,
            user=USER,
            group=USER,
            extra_groups=[],
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done
        assert "docs/f is restored, but not these attributes: owner 4321, group 4322" in done.stderr
        assert (read(move.new.docs), stat.S_IMODE((move.new.docs / "f").stat().st_mode)) == ({"f": "f"}, 0o600)
