"""`put` with folders: keys, what is told of each file and of all, repeats, and what goes wrong for one of many."""

from __future__ import annotations

import errno
import json
import os
import re
import shutil
import signal
import stat
import subprocess
from pathlib import Path
from typing import Any

import pytest

from capsa.client.scan import walk
from capsa.client.scan.jobs import BATCH_FILES
from capsa.client.scan.sources import FileSource
from capsa.errors import from_os_error
from capsa.frontends.cli.demo.processes import command
from tests.frontends.cli.commands.putting import Capsa, capsa, fill, photos
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network, until

__all__ = ["capsa", "photos"]
TOGETHER = BATCH_FILES - 1
PLENTY = 8 * 2**30
"""More bytes than are put while a test looks on."""


def by_path(lines: list[dict[str, Any]]) -> dict[str, dict[str, Any]]:
    assert len({line["key"] for line in lines}) == len(lines)
    return {line["key"]: line for line in lines}


# --- keys


@pytest.mark.parametrize(
    ("argument", "paths"),
    [
        ("photos", ["photos/1.jpg", "photos/sea/2.jpg"]),
        ("photos/", ["photos/1.jpg", "photos/sea/2.jpg"]),
        ("./photos/sea", ["sea/2.jpg"]),
        (".", ["photos/1.jpg", "photos/sea/2.jpg"]),
        ("photos/sea/..", ["photos/1.jpg", "photos/sea/2.jpg"]),
        ("photos/..", ["here/photos/1.jpg", "here/photos/sea/2.jpg"]),
        ("photos/1.jpg", ["1.jpg"]),
    ],
)
def test_paths_are_relative_to_the_arguments_parent(
    capsa: Capsa, photos: Path, argument: str, paths: list[str]
) -> None:
    assert capsa.keys("-r", argument) == paths
    assert capsa.keys("-r", str(photos.parent / argument)) == (
        paths if argument != "." else [f"here/{k}" for k in paths]
    )


def test_a_link_that_is_named_is_followed_and_gives_the_name(capsa: Capsa, photos: Path) -> None:
    Path("album").symlink_to("photos")
    Path("one").symlink_to("photos/1.jpg")
    assert capsa.keys("-r", "album", "one") == ["album/1.jpg", "album/sea/2.jpg", "one"]


def test_as_is_a_prefix_for_a_folder_and_a_path_for_a_file(capsa: Capsa, photos: Path) -> None:
    assert capsa.keys("-r", "photos", "--as", "my/trip") == ["my/trip/1.jpg", "my/trip/sea/2.jpg"]
    assert capsa.keys("-r", "photos/1.jpg", "--as", "my/trip") == ["my/trip"]


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (["photos"], "-r"),
        (["photos/1.jpg", "--exclude", "x"], "-r"),
        (["-r", "photos", "photos/1.jpg", "--as", "x"], "--as"),
        (["-r", "photos", "--as", "x/../y"], "x/../y"),
        (["-r", "photos", "--exclude", "[a-z"], "[a-z"),
        (["-r", "-"], "--as"),
        (["photos/1.jpg", ""], "path is empty"),
        (["-r", ""], "path is empty"),
    ],
)
def test_what_cannot_be_understood_stores_nothing(capsa: Capsa, photos: Path, words: list[str], named: str) -> None:
    code, [told] = capsa("put", *words)
    assert (code, told["error"]["kind"]) == (2, "usage")
    assert named in capsa.stderr
    assert capsa("ls") == (0, [])


# --- what is told


@pytest.mark.gate
def test_each_file_has_a_line_and_a_repeat_reads_none_of_them(
    capsa: Capsa, photos: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsa.client.scan.sources.RACY_NS", -(10**12))  # as if the files were there for long
    (photos / "empty").mkdir()
    (photos / "link").symlink_to("/etc/passwd")
    os.mkfifo(photos / "pipe")
    code, lines = capsa("put", "-r", "photos")
    told = by_path(lines)
    assert code == 0
    assert told.pop("photos/pipe") == {"key": "photos/pipe", "skipped": "fifo"}
    assert set(told) == {"photos/1.jpg", "photos/empty", "photos/link", "photos/sea/2.jpg"}
    for line in told.values():
        assert {*line} == {
            "key",
            "cap",
            "size",
            "blocks",
            "new_bytes",
            "unchanged",
            "copies",
            "retain_until",
            "seconds",
        }
        assert (line["unchanged"], line["copies"]) == (False, {"durable": 1, "wanted": 1, "offline": 0})

    opened: list[Path] = []

    class Watched(FileSource):
        def __init__(self, path: Path, *, follow: bool = True) -> None:
            opened.append(path)
            super().__init__(path, follow=follow)

    monkeypatch.setattr(walk, "FileSource", Watched)
    code, lines = capsa("put", "-r", "photos")
    again = by_path(lines)
    assert code == 0
    assert opened == []
    for stored_path, line in told.items():
        assert (again[stored_path]["unchanged"], again[stored_path]["new_bytes"], again[stored_path]["cap"]) == (
            True,
            0,
            line["cap"],
        )
    assert again["photos/1.jpg"]["seconds"] == 0.0
    assert capsa("put", "-r", "photos", "--reread")[0] == 0
    assert len(opened) == 2


@pytest.mark.gate
def test_as_text_what_is_unchanged_is_only_counted(capsa: Capsa, photos: Path) -> None:
    os.mkfifo(photos / "pipe")
    code, lines = capsa.text("put", "-r", "photos")
    assert code == 0
    assert [line.partition(":")[0] for line in lines] == ["photos/1.jpg", "photos/sea/2.jpg", "2 files"]
    assert re.fullmatch(r"2 files: 2 new, 1 skipped; 34 B in \d+\.\d s, no remote copies", lines[-1])
    assert lines[0] == "photos/1.jpg: 15 B, no remote copies", "the seconds are those of all"
    assert capsa.stderr == "photos/pipe: skipped, a fifo\n"
    fill(photos, "3.jpg")
    (photos / "a\nb").symlink_to(os.fsdecode(b"\xff" * 1025))  # too long as text
    code, lines = capsa.text("put", "-r", "photos")
    assert code == 1
    assert [line.partition(":")[0] for line in lines] == ["photos/3.jpg", "4 files"]
    assert re.fullmatch(
        r"4 files: 1 new, 1 failed, 2 unchanged, 1 skipped; 15 B in \d+\.\d s, no remote copies", lines[-1]
    )
    assert "photos/a\\x0ab " in capsa.stderr
    assert capsa.text("put", "-r", "photos", "--quiet") == (1, [])
    (photos / "a\nb").unlink()
    (photos / ".x.capsa-part").touch()
    assert capsa.text("put", "-r", "photos") == (0, ["3 files: 3 unchanged, 2 skipped; no remote copies"])
    assert "photos/.x.capsa-part: skipped, left by an unfinished get\n" in capsa.stderr


@pytest.mark.gate
def test_without_r_each_file_is_told_of(capsa: Capsa, photos: Path) -> None:
    for what in ("B in", "unchanged, "):
        code, lines = capsa.text("put", "photos/1.jpg", "photos/sea/2.jpg")
        assert code == 0
        assert [line.partition(":")[0] for line in lines] == ["1.jpg", "2.jpg"]
        assert all(what in line for line in lines)


@pytest.mark.gate
@pytest.mark.parametrize(("words", "later"), [([], "add a destination"), (["--no-wait"], "add a destination")])
def test_missing_copies_are_exit_code_4_and_told_once(capsa: Capsa, photos: Path, words: list[str], later: str) -> None:
    code, lines = capsa.text("put", "-r", "photos", "--copies", "2", *words)
    assert code == 4
    assert [later in line for line in lines] == [False, False, True]
    assert lines[-1].startswith("2 files: 2 new; ")
    assert " s, 0 of 2 remote copies; stored on this computer only: add a destination" in lines[-1]
    code, documents = capsa("put", "-r", "photos", "--copies", "2", *words)
    assert code == 4
    assert {line["copies"]["durable"] for line in documents} == {1}


@pytest.mark.gate
def test_a_dry_run_tells_and_stores_nothing(capsa: Capsa, photos: Path) -> None:
    code, lines = capsa("put", "-r", "photos", "--dry-run")
    assert code == 0
    assert lines == [
        {"key": "photos/1.jpg", "size": len("1.jpg of photos"), "what": "new"},
        {"key": "photos/sea/2.jpg", "size": len("sea/2.jpg of photos"), "what": "new"},
    ]
    assert capsa("ls") == (0, [])
    capsa("put", "-r", "photos")
    (photos / "1.jpg").write_text("other")
    code, lines = capsa("put", "-r", "photos", "--dry-run")
    assert code == 1
    assert by_path(lines)["photos/1.jpg"]["error"]["kind"] == "refused"
    assert by_path(lines)["photos/sea/2.jpg"]["what"] == "unchanged"
    assert capsa("put", "photos/1.jpg", "--as", "photos/1.jpg", "--dry-run")[0] == 7
    code, told = capsa.text("put", "-r", "photos", "--dry-run", "--new-version")
    assert (code, told) == (0, ["photos/1.jpg: changed, 5 B", "2 files: 1 changed, 1 unchanged"])
    assert by_path(capsa("put", "-r", "photos", "--new-version")[1])["photos/1.jpg"]["unchanged"] is False


@pytest.mark.gate
def test_a_private_put_shares_no_block(capsa: Capsa, photos: Path) -> None:
    _, [plain] = capsa("put", "photos/1.jpg", "--as", "plain")
    _, [twin] = capsa("put", "photos/1.jpg", "--as", "x/plain")
    _, [private] = capsa("put", "photos/1.jpg", "--as", "y/plain", "--private")
    assert plain["cap"] == twin["cap"] != private["cap"]


@pytest.mark.gate
def test_exclusions_are_honoured(capsa: Capsa, photos: Path) -> None:
    fill(photos, "x.tmp", "sea/y.tmp", "raw/z.cr2")
    (photos / ".capsaignore").write_text("*.tmp\n")
    paths = ["photos/.capsaignore", "photos/1.jpg", "photos/sea/2.jpg"]
    assert capsa.keys("-r", "photos", "--exclude", "raw/") == paths
    assert capsa.keys("-r", "photos", "--exclude", "raw/", "--exclude", "!x.tmp") == [
        *paths[:2],
        paths[2],
        "photos/x.tmp",
    ]


@pytest.mark.gate
def test_a_file_that_became_a_folder_and_back_is_stored_and_the_old_one_lies_in_the_bin(
    capsa: Capsa, photos: Path
) -> None:
    fill(photos, "notes", "b/x", "b/y")
    assert capsa("put", "-r", "photos")[0] == 0
    (photos / "notes").unlink()
    shutil.rmtree(photos / "b")
    fill(photos, "notes/today", "notes/tomorrow", "b")

    code, lines = capsa("put", "-r", "photos")
    assert code == 1
    assert {path for path, line in by_path(lines).items() if "error" in line} >= {"photos/b", "photos/notes/today"}
    went = {f"photos/{name}" for name in ("notes", "b/x", "b/y")}
    stored = {f"photos/{name}" for name in ("1.jpg", "sea/2.jpg", "b", "notes/today", "notes/tomorrow")}
    for words in (["--dry-run"], []):
        code, lines = capsa("put", "-r", "photos", "--new-version", *words)
        assert (code, {line["key"] for line in lines if "binned" in line}) == (0, went)
        assert {line["key"] for line in lines if "binned" not in line} == stored
    assert {line["key"] for line in capsa("ls")[1]} == stored
    assert {line["key"] for line in capsa("bin", "list")[1] if line["kind"] == "file"} == went
    assert capsa.text("put", "-r", "photos", "--new-version")[1][-1].startswith("5 files: 5 unchanged")
    assert capsa("bin", "restore", "photos/notes", "--as", "photos/old-notes")[0] == 0
    assert {line["key"] for line in capsa("ls")[1]} == {*stored, "photos/old-notes"}


@pytest.mark.gate
def test_what_is_retained_makes_no_way(capsa: Capsa, photos: Path) -> None:
    fill(photos, "b/x", "b/y")
    assert capsa("put", "-r", "photos", "--exclude", "y")[0] == 0
    assert capsa("put", "photos/b/y", "--as", "photos/b/y", "--retain", "1d")[0] == 0
    shutil.rmtree(photos / "b")
    fill(photos, "b")
    code, lines = capsa("put", "-r", "photos", "--new-version")
    assert code == 1
    assert "retained" in by_path(lines)["photos/b"]["error"]["message"]
    assert {"photos/b/x", "photos/b/y"} <= {line["key"] for line in capsa("ls")[1]}


@pytest.mark.gate
def test_a_file_makes_no_way_for_what_cannot_be_read(
    capsa: Capsa, photos: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fill(photos, "notes")
    assert capsa("put", "-r", "photos")[0] == 0
    (photos / "notes").unlink()
    fill(photos, "notes/deep/today")
    opened = os.open

    def refuse(path: Any, *rest: Any, **more: Any) -> int:
        if str(path).endswith("today"):
            raise PermissionError(errno.EACCES, "Permission denied")
        return opened(path, *rest, **more)

    with monkeypatch.context() as patch:
        patch.setattr(os, "open", refuse)
        code, lines = capsa("put", "-r", "photos", "--new-version")
    assert (code, any("binned" in line for line in lines)) == (1, False)
    assert "photos/notes" in {line["key"] for line in capsa("ls")[1]}
    assert capsa("put", "-r", "photos", "--new-version")[0] == 0
    assert "photos/notes/deep/today" in {line["key"] for line in capsa("ls")[1]}


@pytest.mark.gate
def test_a_dry_run_fails_for_a_new_file_that_cannot_be_read(capsa, photos, monkeypatch):
    opened = os.open

    def refuse(path, *rest, **more):
        if str(path).endswith("1.jpg"):
            raise PermissionError(errno.EACCES, "Permission denied")
        return opened(path, *rest, **more)

    monkeypatch.setattr(os, "open", refuse)

    code, lines = capsa("put", "-r", "photos", "--dry-run")

    assert code == 1
    assert "Permission denied" in by_path(lines)["photos/1.jpg"]["error"]["message"]
    assert by_path(lines)["photos/sea/2.jpg"]["what"] == "new"


@pytest.mark.gate
def test_files_make_no_way_for_a_link(capsa: Capsa, photos: Path) -> None:
    """A folder that was moved to another disk has nothing but its link here: the files are stored nowhere else."""
    assert capsa("put", "-r", "photos")[0] == 0
    (photos / "sea").rename("elsewhere")
    (photos / "sea").symlink_to("../elsewhere")
    for words in (["--dry-run"], []):
        code, lines = capsa("put", "-r", "photos", "--new-version", *words)
        assert (code, any("binned" in line for line in lines)) == (1, False)
        assert "they are kept" in by_path(lines)["photos/sea"]["error"]["message"]
    assert capsa("put", "-r", "photos/sea", "--as", "photos/sea", "--new-version")[0] == 0
    assert "photos/sea/2.jpg" in {line["key"] for line in capsa("ls")[1]}


@pytest.mark.gate
def test_a_file_that_is_named_takes_no_folders_place(capsa: Capsa, photos: Path) -> None:
    """It may be a mistake, and the folder large."""
    assert capsa("put", "-r", "photos")[0] == 0
    for words in ([], ["-r"]):
        assert capsa("put", *words, "photos/1.jpg", "--as", "photos", "--new-version")[0] == 7
    assert len(capsa("ls")[1]) == 2


@pytest.mark.steady
def test_the_output_of_a_command_is_stored_if_it_ends_well(capsa: Capsa, photos: Path) -> None:
    code, [line] = capsa("put", "--as", "dump", "--stdin-from", "echo", "a  b", "--json", "--", "-r")
    assert (code, line["size"]) == (0, len("a  b --json -- -r\n"))
    assert capsa.text("get", "dump", "-o", "back")[0] == 0
    assert Path("back").read_text() == "a  b --json -- -r\n"


@pytest.mark.steady
@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (("sh", "-c", "echo half; exit 3"), 1, "status 3"),
        (("sh", "-c", "head -c 3000000 /dev/zero; kill -9 $$"), 1, "signal 9"),
        (("false",), 1, "status 1"),
        (("no-such-program",), 3, "no-such-program"),
    ],
)
def test_half_the_output_of_a_command_is_never_stored(
    capsa: Capsa, photos: Path, words: tuple[str, ...], code: int, said: str
) -> None:
    assert capsa("put", "photos/1.jpg", "--as", "dump")[0] == 0
    before = capsa("history", "dump")
    assert capsa("put", "--new-version", "--as", "dump", "--stdin-from", *words)[0] == code
    assert said in capsa.stderr
    assert capsa("history", "dump") == before


def test_a_command_needs_a_path_and_stands_alone(capsa: Capsa, photos: Path) -> None:
    for words in (["--stdin-from", "ls"], ["photos/1.jpg", "--as", "x", "--stdin-from", "ls"], ["--stdin-from"]):
        assert capsa("put", *words)[0] == 2
    assert capsa("ls") == (0, [])


def test_an_exclusion_that_matched_nothing_is_told(capsa: Capsa, photos: Path) -> None:
    assert capsa("put", "-r", str(photos), "--exclude", "*.jpgg", "--exclude", "*.jpg", "--dry-run")[0] == 0
    assert capsa.stderr.count("matched nothing") == 1
    assert "'*.jpgg' matched nothing" in capsa.stderr


def test_what_the_kernel_makes_up_is_skipped_and_named(
    capsa: Capsa, photos: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsa.api.files.sources.virtual_devices", lambda paths: {photos.stat().st_dev})
    code, [line] = capsa("put", "-r", str(photos))
    assert (code, line["error"]["kind"]) == (7, "refused")


def test_one_file_system_is_for_folders(capsa: Capsa, photos: Path) -> None:
    paths = capsa.keys("-r", str(photos))
    assert capsa.keys("-r", "--one-file-system", str(photos)) == paths
    assert capsa("put", "--one-file-system", str(photos / "sea.jpg"))[0] == 2


@pytest.mark.gate
def test_the_home_is_skipped_and_nothing_of_it_can_be_named(capsa: Capsa, photos: Path, tmp_path: Path) -> None:
    capsa.home.rename(photos / "home")
    capsa.home = photos / "home"
    code, lines = capsa("put", "-r", "photos")
    assert code == 0
    assert by_path(lines)["photos/home"] == {"key": "photos/home", "skipped": "home"}
    assert len(lines) == 3
    (tmp_path / "link").symlink_to(capsa.home / "store")
    for path in (capsa.home, capsa.home / "store", tmp_path / "link"):
        code, [told] = capsa("put", "-r", str(path))
        assert (code, told["error"]["kind"]) == (7, "refused")


# --- one bad file among others


def test_a_time_that_cannot_be_stored_is_told_and_ends_nothing(capsa: Capsa, photos: Path) -> None:
    far_ns = 10_413_792_000 * 10**9
    os.utime(photos / "1.jpg", ns=(far_ns, far_ns))
    code, lines = capsa.text("put", "-r", "photos")
    assert (code, len(lines)) == (0, 3)
    assert capsa.stderr == "photos/1.jpg: its time cannot be stored; the nearest possible time is used.\n"


class Unlucky(FileSource):
    """Files that are not what they were by the time they are opened or read; `times` counts by name."""

    times: dict[str, int]

    def __init__(self, path: str | Path, *, follow: bool = True) -> None:
        path = Path(path)
        count = self.times[path.name] = self.times.get(path.name, 0) + 1
        if path.name == "closed":
            raise from_os_error(PermissionError(13, "Permission denied"), f"{path} cannot be read")
        if path.name == "gone":
            path.unlink()
        super().__init__(path, follow=follow)
        self._grows = path.name == "log"
        self._meanwhile = count if path.name == "busy" or (path.name == "settling" and count == 1) else 0

    def read_into(self, buffer: memoryview) -> int:
        if self._meanwhile:
            os.utime(self._path, ns=(self._meanwhile, self._meanwhile))
        if self._grows:
            with Path(self._path).open("a") as file:
                file.write("a line\n")
        return super().read_into(buffer)


@pytest.fixture
def unlucky(monkeypatch: pytest.MonkeyPatch) -> dict[str, int]:
    monkeypatch.setattr(Unlucky, "times", {}, raising=False)
    monkeypatch.setattr(walk, "FileSource", Unlucky)
    return Unlucky.times


@pytest.mark.gate
def test_one_bad_file_does_not_stop_the_rest(capsa: Capsa, photos: Path, unlucky: dict[str, int]) -> None:
    fill(photos, "busy", "closed", "gone", "settling", "z")
    code, lines = capsa("put", "-r", "photos", "missing", "photos/1.jpg")
    told = by_path(lines)
    assert code == 1
    assert {path: line["error"]["kind"] for path, line in told.items() if "error" in line} == {
        "missing": "not_found",
        "photos/busy": "changed",
        "photos/closed": "refused",
        "photos/gone": "not_found",
    }
    assert set(told) - {"missing"} == {
        "1.jpg",
        *(f"photos/{name}" for name in ("1.jpg", "busy", "closed", "gone", "sea/2.jpg", "settling", "z")),
    }
    assert (unlucky["busy"], unlucky["settling"], unlucky["z"]) == (2, 2, 1)
    assert told["photos/settling"]["size"] == len("settling of photos")


@pytest.mark.gate
def test_a_single_file_that_changes_is_read_again(capsa: Capsa, photos: Path, unlucky: dict[str, int]) -> None:
    fill(photos.parent / "one", "settling")
    assert capsa("put", "-r", "one")[0] == 0
    fill(photos.parent / "two", "busy")
    code, [told] = capsa("put", "-r", "two")
    assert (code, told["error"]["kind"]) == (1, "changed")
    assert unlucky == {"settling": 2, "busy": 2}


@pytest.mark.gate
def test_a_log_that_is_always_written_to_is_stored_as_far_as_it_was(
    capsa: Capsa, photos: Path, unlucky: dict[str, int]
) -> None:
    fill(photos, "log")
    code, lines = capsa("put", "-r", "photos")
    assert (code, {line["key"] for line in lines if line.get("growing")}) == (0, {"photos/log"})
    assert by_path(lines)["photos/log"]["size"] == len("log of photos")
    assert capsa("put", "-r", "photos")[0] == 1, "other bytes are another version"
    code, told = capsa.text("put", "-r", "photos", "--new-version")
    assert (code, len(told), "still growing" in told[0]) == (0, 2, True)
    assert unlucky["log"] > 1


# --- real processes


@pytest.fixture
def many(tmp_path: Path) -> Path:
    """As many files as are recorded together with their folder, and one after them that takes long."""
    tree = tmp_path / f"many-{tmp_path.name}"
    fill(tree, *(f"{number:04}" for number in range(TOGETHER)))
    with (tree / "z").open("wb") as file:
        file.truncate(PLENTY)
    return tree


@pytest.mark.full
@pytest.mark.parametrize("end", [signal.SIGINT, signal.SIGKILL], ids=lambda number: number.name)
def test_a_repeat_takes_up_where_a_put_was_ended(network: Network, many: Path, end: signal.Signals) -> None:
    with subprocess.Popen(
        command(network.ann, "put", "-r", str(many)), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as process:
        assert process.stdout is not None
        recorded = [json.loads(process.stdout.readline()) for _ in range(TOGETHER)]
        process.send_signal(end)
        rest = process.stdout.read().splitlines()
    assert [line["key"] for line in recorded] == [f"{many.name}/{number:04}" for number in range(TOGETHER)]
    if end is signal.SIGINT:
        assert process.returncode == 130
        assert [json.loads(line)["error"]["kind"] for line in rest] == ["interrupted"]
    os.truncate(many / "z", 5)
    again = by_path(run_well(network.ann, "put", "-r", str(many)).documents)
    assert [again[line["key"]]["cap"] for line in recorded] == [line["cap"] for line in recorded]
    assert {again[line["key"]]["unchanged"] for line in recorded} == {True}
    assert (again[f"{many.name}/z"]["unchanged"], again[f"{many.name}/z"]["size"]) == (False, 5)


@pytest.mark.full
def test_a_reader_that_goes_away_ends_a_put_without_noise(network: Network, many: Path) -> None:
    (many / "z").unlink()
    with subprocess.Popen(
        command(network.ann, "put", "-r", str(many)), stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        process.stdout.close()
        assert process.stderr.read() == b""
    assert process.returncode == 1


@pytest.mark.steady
def test_without_waiting_a_put_ends_before_its_copies_are_there(network: Network, tmp_path: Path) -> None:
    tree = tmp_path / f"quick-{tmp_path.name}"
    fill(tree, "a", "b")
    outcome = run(network.ann, "put", "-r", str(tree), "--no-wait")
    assert outcome.code == 4
    assert [line["copies"] for line in outcome.documents] == [{"durable": 1, "wanted": 3, "offline": 0}] * 2
    until(lambda: run(network.ann, "put", "-r", str(tree), "--no-wait").code == 0)
    again = run_well(network.ann, "put", "-r", str(tree), "--no-wait")
    assert [line["copies"] for line in again.documents] == [{"durable": 3, "wanted": 3, "offline": 0}] * 2


@pytest.mark.steady
def test_stdin_can_be_put_with_r_too(network: Network, tmp_path: Path) -> None:
    told = run_well(network.ann, "put", "-r", "-", "--as", f"stdin/{tmp_path.name}", stdin=b"from a pipe").last
    assert told["size"] == len("from a pipe")


@pytest.mark.gate
def test_other_permissions_are_told_and_stored_when_asked_for(capsa: Capsa, photos: Path) -> None:
    assert capsa("put", "-r", "photos")[0] == 0
    (photos / "1.jpg").chmod(0o600)
    (photos / "sea").chmod(0o700)
    code, lines = capsa("put", "-r", "photos")
    assert code == 0
    assert [line["key"] for line in lines if line.get("metadata_changed")] == ["photos/1.jpg"]
    assert all(line["unchanged"] for line in lines)
    summary = "2 files: 2 unchanged, 1 of these with changed time or permissions; no remote copies"
    assert capsa.text("put", "-r", "photos") == (0, [summary])
    assert capsa("put", "-r", "photos", "--dry-run")[1][0]["metadata_changed"]
    [line] = [line for line in capsa("put", "-r", "photos", "--new-version")[1] if not line["unchanged"]]
    assert (line["key"], line["metadata_changed"]) == ("photos/1.jpg", True)
    assert capsa("get", "-r", "photos", "-o", "out")[0] == 0
    names = ("1.jpg", "sea", "sea/2.jpg")
    assert [stat.S_IMODE((photos.parent / "out" / "photos" / name).stat().st_mode) for name in names] == [
        0o600,
        0o700,
        stat.S_IMODE((photos / "sea" / "2.jpg").stat().st_mode),
    ]


@pytest.mark.gate
def test_what_the_kernel_makes_up_is_told_for_what_it_is(capsa: Capsa) -> None:
    code, [told] = capsa("put", "/proc/version")
    assert (code, "virtual file of the kernel" in told["error"]["message"]) == (7, True)
    assert capsa("put", "/proc/version", "--retain", "1m")[0] == 7
    assert "write mo for months" in capsa.stderr
