"""Which stored files are missing from a folder, by real folders, and what is no proof of that."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from capsa.client.puts.mirror import LocalState, StoredFolder
from capsa.client.scan.exclusions import NO_RULES, Rules
from capsa.client.scan.jobs import Job
from capsa.client.scan.mounts import ScanLimits
from capsa.client.scan.walk import folder_id, walk
from capsa.core.files.filenames import escape_non_ascii
from capsa.platform.machine import mounts as mount_table

NFC = "caf\N{LATIN SMALL LETTER E WITH ACUTE}"
NFD = "cafe\N{COMBINING ACUTE ACCENT}"


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    folder = tmp_path / "tree"
    fill(folder, "a", "b/c", "b/d/e", "b-", "x.tmp", "old/x.tmp", "old/y")
    return folder


def fill(folder: Path, *names: str) -> None:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(os.fsencode(name))


def places(tree: Path, prefix: str = "t") -> dict[str, str]:
    """What a put remembers of each file."""
    jobs = [found for found in walk(str(tree), prefix) if isinstance(found, Job) and not found.folder_metadata]
    return {job.path: job.place for job in sorted(jobs, key=lambda job: job.path)}


def missing(
    tree: Path,
    known: dict[str, str],
    rules: Rules = NO_RULES,
    *,
    scan_limits: ScanLimits | None = None,
    prefix: str = "t",
) -> list[str]:
    """The keys whose files are missing from where they were found."""
    states = StoredFolder(str(tree), prefix, rules, scan_limits=scan_limits or ScanLimits()).look_up_all(known)
    return [path for path, state in states.items() if state == known[path]]


@pytest.mark.parametrize("prefix", ["t", "deep/er", ""])
def test_a_missing_file_was_where_it_was_found(tree: Path, prefix: str) -> None:
    known = places(tree, prefix)
    assert len(known) == 7
    assert set(StoredFolder(str(tree), prefix).look_up_all(known).values()) == {LocalState.THERE}
    (tree / "a").unlink()
    shutil.rmtree(tree / "b")
    start = f"{prefix}/" if prefix else ""
    assert missing(tree, known, prefix=prefix) == [f"{start}{name}" for name in ("a", "b/c", "b/d/e")]
    shutil.rmtree(tree)
    assert missing(tree, known, prefix=prefix) == []  # as a whole, it may be on a disk that is away


def test_what_is_excluded_now_is_not_missing(tree: Path) -> None:
    known = places(tree)
    for name in ("x.tmp", "old", "b"):
        shutil.rmtree(tree / name) if (tree / name).is_dir() else (tree / name).unlink()
    assert missing(tree, known, Rules.of(["*.tmp", "/b/"])) == ["t/old/y"]
    (tree / ".capsaignore").write_text("old/\n*.tmp\n")
    assert missing(tree, known) == ["t/b/c", "t/b/d/e"]
    (tree / ".capsaignore").write_text("\0")  # then nothing of the folder is stored
    assert missing(tree, known) == []


def test_nothing_is_missing_below_what_is_no_folder_or_not_entered(tree: Path) -> None:
    known = places(tree)
    shutil.rmtree(tree / "b")
    (tree / "b").symlink_to("old")
    (tree / "old" / "y").unlink()
    home = folder_id(tree / "old")
    assert home is not None
    assert missing(tree, known, scan_limits=ScanLimits({home})) == []
    assert missing(tree, known) == ["t/old/y"]


def test_an_empty_mount_point_has_lost_nothing(tree: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (mounted := tmp_path / "mountinfo").write_text("")
    monkeypatch.setattr(mount_table, "MOUNTS", mounted)

    def mount(*lines: str) -> None:
        mounted.write_text("".join(f"1 1 0:1 {line}\n" for line in ("/ / rw - ext4 disk rw", *lines)))

    stick, other = (f"/ {tree}/b rw - vfat {name} rw" for name in ("stick", "other"))
    mount(stick)
    known = places(tree)
    shutil.rmtree(tree / "b")
    (tree / "b").mkdir()
    for now in ((), (other,), (f"/in {tree}/b rw - vfat stick rw",)):
        mount(*now)
        assert missing(tree, known) == []
    (tree / "b").rmdir()
    assert missing(tree, known) == []
    (tree / "b").mkdir()
    mount(stick)
    assert missing(tree, known) == ["t/b/c", "t/b/d/e"]
    mounted.unlink()  # then device numbers tell file systems apart
    assert missing(tree, known) == []
    assert missing(tree, places(tree) | {"t/b/d": places(tree)["t/a"].removesuffix("/a") + "/b/d"}) == ["t/b/d"]


def test_a_disk_that_goes_while_folders_are_compared_has_lost_nothing(
    tree: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (mounted := tmp_path / "mountinfo").write_text(f"1 1 0:1 / {tree}/b rw - vfat stick rw\n")
    monkeypatch.setattr(mount_table, "MOUNTS", mounted)
    known = places(tree)
    (tree / "a").unlink()
    folder = StoredFolder(str(tree), "t")
    assert folder.look_up_all(known)["t/a"] == known["t/a"]
    shutil.rmtree(tree / "b")
    (tree / "b").mkdir()
    mounted.write_text("")
    folder.begin()
    assert [path for path, state in folder.look_up_all(known).items() if state == known[path]] == ["t/a"]
    (tree / "x.tmp").unlink()
    mounted.write_text(f"1 1 0:1 / {tree}/b rw - vfat stick rw\n")
    assert set(folder.look_up_all(known).values()) == {LocalState.UNKNOWN}


def test_names_are_compared_as_the_walk_spells_them(tmp_path: Path) -> None:
    tree = tmp_path / "t"
    fill(tree, NFC, f"{NFD}/in", os.fsdecode(b"\xff"), "A" + NFD)
    known = places(tree)
    assert (twin := f"t/{escape_non_ascii(NFD.encode())}/in") in known
    assert missing(tree, known) == []
    shutil.rmtree(tree / NFD)
    (tree / os.fsdecode(b"\xff")).unlink()
    assert set(missing(tree, known)) == {twin, "t/\U0010feff"}
