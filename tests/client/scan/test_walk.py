"""The walk over real folders: what it finds, under which keys, and what it says of the rest."""

from __future__ import annotations

import contextlib
import os
import shutil
import socket
import tracemalloc
import unicodedata
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from capsa.client.scan.exclusions import NO_RULES, Rules
from capsa.client.scan.jobs import Job, Stored
from capsa.client.scan.mounts import ScanLimits, virtual_devices
from capsa.client.scan.sources import Fingerprint
from capsa.client.scan.walk import Found, Skipped, folder_id, walk
from capsa.core.files.filenames import escape_non_ascii
from capsa.core.files.long_paths import shorten
from capsa.core.files.names import folders_of
from capsa.core.files.pages import Kind
from capsa.core.files.restore_paths import UNFINISHED
from capsa.core.targets.layout import README, Descriptor
from capsa.errors import CapsaError, ChangedError, NotFoundError, RefusedError, UsageError

NFC = "caf\N{LATIN SMALL LETTER E WITH ACUTE}"
NFD = "cafe\N{COMBINING ACUTE ACCENT}"


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """An empty folder, to be filled."""
    path = tmp_path / "tree"
    path.mkdir()
    return path


def fill(tree: Path, *names: str) -> None:
    """Files with their own names in them; empty folders where a name ends with a slash."""
    for name in names:
        path = tree / name
        if name.endswith("/"):
            path.mkdir(parents=True, exist_ok=True)
        else:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(name)


def files_of(tree: Path, rules: Rules = NO_RULES, prefix: str = "t") -> Iterator[Found]:
    """What the walk finds, without the folders that have files."""
    return (line for line in walk(str(tree), prefix, rules) if not (isinstance(line, Job) and line.folder_metadata))


def found(tree: Path, rules: Rules = NO_RULES, prefix: str = "t") -> dict[str, str]:
    """What the walk says of each key: a kind of source, why it is skipped, or a kind of error."""
    said: dict[str, str] = {}
    for line in files_of(tree, rules, prefix):
        assert line.path not in said
        said[line.path] = _said_of(line)
    return said


def _said_of(line: Found) -> str:
    if isinstance(line, Skipped):
        return f"skipped {line.what}"
    if isinstance(line, Job):
        source = line.open()
        source.close()
        return source.kind.name.lower()
    assert line.error is not None
    return line.error.kind


def jobs(tree: Path, prefix: str = "t") -> dict[str, Job]:
    return {line.path: line for line in files_of(tree, prefix=prefix) if isinstance(line, Job)}


def too_long(tree: Path) -> str:
    """A file whose path is longer than the system takes, and its key."""
    folder = tree
    while len(bytes(folder)) < 3850:
        folder /= "d" * 200
    folder.mkdir(parents=True)
    with contextlib.chdir(folder):
        Path("f" * 255).touch()
    return f"t/{folder.relative_to(tree)}/{'f' * 255}"


def bytes_of(job: Job) -> bytes:
    source = job.open()
    buffer = memoryview(bytearray(1000))
    count = source.read_into(buffer)
    source.close()
    return bytes(buffer[:count])


def errors(tree: Path) -> dict[str, CapsaError]:
    lines = walk(str(tree), "t")
    return {line.path: line.error for line in lines if isinstance(line, Stored) and line.error is not None}


# --- keys


def test_files_come_under_their_local_paths_in_the_order_of_their_stored_paths(tree: Path) -> None:
    fill(tree, "b", "a/x", "a/y/z", "a.txt", "a-b", "a0", "é", "z")
    paths = list(found(tree))
    assert paths == ["t/a-b", "t/a.txt", "t/a/x", "t/a/y/z", "t/a0", "t/b", "t/z", "t/é"]
    assert paths == sorted(paths)


@pytest.mark.parametrize(("prefix", "path"), [("", "a/x"), ("trip", "trip/a/x"), ("my/trip", "my/trip/a/x")])
def test_paths_begin_with_the_prefix(tree: Path, prefix: str, path: str) -> None:
    fill(tree, "a/x")
    assert found(tree, prefix=prefix) == {path: "file"}
    assert found(tree, Rules.of(["/a/x"]), prefix) == {path.removesuffix("/x"): "folder"}


@pytest.mark.parametrize(
    "name",
    [
        *("n" * 255, "é" * 127, "\N{GRINNING FACE}" * 63, "\N{RIGHT-TO-LEFT OVERRIDE}txt.exe"),
        *("-rf", "CON", "a:b", "dot.", "space ", " ", "...", "a\\b", "*"),
    ],
)
def test_odd_names_that_are_text_are_stored(tree: Path, name: str) -> None:
    fill(tree, name)
    assert found(tree) == {f"t/{name}": "file"}


@pytest.mark.parametrize(
    ("name", "stored_path"),
    [
        (b"caf\xe9", "t/caf\U0010fee9"),
        (b"a\nb", "t/a\U0010fe0ab"),
        (b"Icon\r", "t/Icon\U0010fe0d"),
        (b"\xed\xa0\x80", "t/\U0010feed\U0010fea0\U0010fe80"),
        (b"\xe9" * 255, f"t/{255 * chr(0x10FEE9)}"),
    ],
    ids=ascii,
)
@pytest.mark.parametrize("is_folder", [False, True])
def test_names_that_are_no_text_are_spelled(tree: Path, name: bytes, stored_path: str, is_folder: bool) -> None:
    path = tree / os.fsdecode(name)
    if is_folder:
        fill(path, "inside")
    else:
        path.write_text("x")
    if is_folder and len(name) == 255:
        assert found(tree) == {stored_path: "folder", shorten(f"{stored_path}/inside"): "file"}
    else:
        assert found(tree) == {f"{stored_path}/inside" if is_folder else stored_path: "file"}


def test_paths_that_are_too_long_are_shortened(tree: Path) -> None:
    deep = tree
    for _ in range(4):
        deep = deep / ("d" * 250)
    fill(deep, "short", "l" * 30, "e/f")
    (deep / ("g" * 30)).mkdir()
    assert sorted(said for path, said in found(tree).items() if "/~long-path-" in path) == ["file", "folder"]
    assert sorted(len(path) for path, said in found(tree).items() if said == "file") == [798, 1009, 1011]


@pytest.fixture
def deep(tree: Path) -> Iterator[Path]:
    """A thousand folders in each other, a file in each."""
    descriptor = os.open(tree, os.O_RDONLY)
    for _ in range(1000):
        os.close(os.open("f", os.O_CREAT | os.O_WRONLY, dir_fd=descriptor))
        os.mkdir("d", dir_fd=descriptor)
        inner = os.open("d", os.O_RDONLY, dir_fd=descriptor)
        os.close(descriptor)
        descriptor = inner
    os.close(descriptor)
    yield tree
    while (tree / "d").exists():  # level by level from the top: what pytest would remove it with is recursive
        (tree / "d").rename(tree / "old")
        if (tree / "old" / "d").exists():
            (tree / "old" / "d").rename(tree / "d")
        shutil.rmtree(tree / "old")


@pytest.mark.full
def test_a_tree_of_a_thousand_levels_is_walked_to_its_end(deep: Path) -> None:
    said = found(deep)
    assert set(said.values()) == {"file", "folder"}
    assert all(said[shorten(f"t/{'d/' * depth}f")] == "file" for depth in range(1000))


# --- names that are one in normal form C


@pytest.mark.parametrize(
    ("stored", "other"),
    [(NFC, NFD), ("K", "\N{KELVIN SIGN}"), ("\u1ecd\u0302", "o\u0323\u0302")],
    ids=["composed", "ascii", "neither"],
)
@pytest.mark.parametrize("folders", [(False, False), (True, True), (False, True), (True, False)])
def test_names_that_differ_only_in_how_unicode_writes_them_have_paths_of_their_own(
    tree: Path, stored: str, other: str, folders: tuple[bool, bool]
) -> None:
    if stored == "\u1ecd\u0302":  # neither is in normal form C: the first in order is stored
        stored, other = sorted((stored, other))
    for name, is_folder in zip((stored, other), folders, strict=True):
        fill(tree, f"{name}/in" if is_folder else name)
    plain, exact = unicodedata.normalize("NFC", stored), escape_non_ascii(other.encode())
    paths = [
        f"t/{name}/in" if is_folder else f"t/{name}" for name, is_folder in zip((plain, exact), folders, strict=True)
    ]
    assert found(tree) == dict.fromkeys(paths, "file")
    for path, name in zip(paths, (stored, other), strict=True):
        assert bytes_of(jobs(tree)[path]).decode().startswith(name)


def test_a_name_in_another_form_is_stored_in_normal_form_c(tree: Path) -> None:
    fill(tree, f"{NFD}/{NFD}")
    [(path, job)] = jobs(tree).items()
    assert path == f"t/{NFC}/{NFC}"
    job.open().close()


def test_a_twin_that_is_excluded_or_skipped_does_not_clash(tree: Path) -> None:
    fill(tree, NFD, f"{NFC}/in")
    assert found(tree, Rules.of([f"{NFC}/"])) == {f"t/{NFC}": "file"}


def test_patterns_see_names_as_they_are(tree: Path) -> None:
    for name in (b"Icon\r", b"caf\xe9.tmp", b"sub\xff"):
        path = tree / os.fsdecode(name)
        fill(path, "x.tmp", "in/kept") if name.startswith(b"sub") else path.write_text("x")
    (tree / os.fsdecode(b"sub\xff") / ".capsaignore").write_text("/x.tmp\n")
    assert set(found(tree, Rules.of(["*.tmp", "Icon?"]))) == {
        "t/sub\U0010feff/.capsaignore",
        "t/sub\U0010feff/in/kept",
    }


# --- what is no file


def test_links_are_links_and_never_followed(tree: Path, tmp_path: Path) -> None:
    fill(tmp_path, "outside/secret")
    fill(tree, "file")
    targets = {"dangling": "nowhere", "absolute": str(tmp_path / "outside"), "up": "..", "loop": "loop", "in": "file"}
    for name, target in targets.items():
        (tree / name).symlink_to(target)
    said = found(tree)
    assert said == {f"t/{name}": "link" for name in targets} | {"t/file": "file"}
    links = {path: job.open() for path, job in jobs(tree).items() if said[path] == "link"}
    assert {path: source.link_target for path, source in links.items()} == {
        f"t/{name}": target for name, target in targets.items()
    }


def test_a_folder_that_is_named_by_a_link_is_followed(tree: Path, tmp_path: Path) -> None:
    fill(tree, "file")
    (tmp_path / "link").symlink_to(tree)
    assert found(tmp_path / "link") == {"t/file": "file"}


def test_special_files_are_skipped_and_named(tree: Path) -> None:
    os.mkfifo(tree / "pipe")
    with socket.socket(socket.AF_UNIX) as listener:
        here = Path.cwd()
        os.chdir(tree)  # a socket's path has to be short
        try:
            listener.bind("sock")
        finally:
            os.chdir(here)
    fill(tree, ".film.mkv.capsa-part", "good", "a.capsa-part")
    assert found(tree) == {
        "t/pipe": "skipped fifo",
        "t/sock": "skipped socket",
        "t/.film.mkv.capsa-part": "skipped part",
        "t/a.capsa-part": "file",
        "t/good": "file",
    }


def test_homes_are_skipped_whatever_they_are_called(tree: Path) -> None:
    fill(tree, "home/store/segments/1", "other/file")
    home = folder_id(tree / "home")
    assert home is not None
    (tree / "home").rename(tree / "other" / "renamed")
    said = {line.path: _said_of(line) for line in walk(str(tree), "t", scan_limits=ScanLimits({home}))}
    assert said == {"t": "folder", "t/other": "folder", "t/other/renamed": "skipped home", "t/other/file": "file"}
    assert folder_id(tree / "home") is None


def test_file_systems_of_the_kernel_are_found_by_their_type() -> None:
    """Wherever they are mounted: `/proc` is where it is for sure."""
    devices = virtual_devices()
    assert (Path("/proc").stat().st_dev in devices) == Path("/proc/self/mountinfo").exists()
    assert Path("/tmp").stat().st_dev not in devices


def test_folders_outside_the_borders_are_named_and_not_entered(tree: Path) -> None:
    fill(tree, "sub/file", "file")
    device = tree.stat().st_dev
    for scan_limits, what in ((ScanLimits(made_up={device}), "kernel"), (ScanLimits(device=device + 1), "mount")):
        said = {line.path: _said_of(line) for line in walk(str(tree), "t", scan_limits=scan_limits)}
        assert said == {"t": "folder", "t/sub": f"skipped {what}", "t/file": "file"}
    assert "t/sub/file" in {line.path for line in walk(str(tree), "t", scan_limits=ScanLimits(device=device))}


# --- empty folders


def test_empty_folders_are_kept_and_the_top_too(tree: Path) -> None:
    assert found(tree) == {"t": "folder"}
    assert found(tree, prefix="") == {}
    fill(tree, "full/file", "empty/", "nest/inner/")
    assert found(tree) == {"t/empty": "folder", "t/full/file": "file", "t/nest/inner": "folder"}


def test_a_folder_with_nothing_but_what_is_left_out_is_kept_as_an_empty_one(tree: Path) -> None:
    fill(tree, "a/x.o", "a/y.o", "b/c/z.o")
    os.mkfifo(tree / "b" / "pipe")
    (tree / "d").mkdir()
    os.mkfifo(tree / "d" / "pipe")
    assert found(tree, Rules.of(["*.o"])) == {
        "t/a": "folder",
        "t/b/pipe": "skipped fifo",
        "t/b/c": "folder",
        "t/d": "folder",
        "t/d/pipe": "skipped fifo",
    }


def test_a_folder_with_nothing_but_what_fails_is_not_taken_for_an_empty_one(tree: Path) -> None:
    path = too_long(tree)
    assert found(tree)[path] == "usage"
    assert shorten(path.rpartition("/")[0]) not in found(tree)


def test_an_empty_folder_has_the_mode_and_time_it_had(tree: Path) -> None:
    fill(tree, "empty/")
    (tree / "empty").chmod(0o750)
    os.utime(tree / "empty", ns=(7, 7))
    source = jobs(tree)["t/empty"].open()
    assert (source.kind, source.mode, source.mtime_ns) == (Kind.FOLDER, 0o750, 7)


def test_a_folder_with_files_has_a_job_for_its_time_and_permissions_before_theirs(tree: Path) -> None:
    fill(tree, "a/b/file", "a/empty/")
    (tree / "a").chmod(0o700)
    os.utime(tree / "a", ns=(7, 7))
    lines = [line for line in walk(str(tree), "t") if isinstance(line, Job)]
    assert [(line.path, line.folder_metadata) for line in lines] == [
        ("t", True),
        ("t/a", True),
        ("t/a/b", True),
        ("t/a/b/file", False),
        ("t/a/empty", False),
    ]
    source = lines[1].open()
    assert (source.kind, source.mode, source.mtime_ns, source.fingerprint) == (
        Kind.FOLDER,
        0o700,
        7,
        lines[1].fingerprint,
    )
    assert [line.path for line in walk(str(tree), "") if isinstance(line, Job)] == ["a", "a/b", "a/b/file", "a/empty"]


# --- fingerprints


def test_files_have_the_stamp_that_they_have_when_opened(tree: Path) -> None:
    fill(tree, "file")
    os.utime(tree / "file", ns=(1, 1_700_000_000_123_456_789))
    [job] = jobs(tree).values()
    found = (tree / "file").stat()
    assert job.fingerprint == Fingerprint(
        4, 1_700_000_000_123_456_789, found.st_ino, found.st_dev, found.st_ctime_ns, found.st_mode & 0o777
    )
    assert job.size == 4
    source = job.open()
    assert source.fingerprint == job.fingerprint
    source.close()


# --- exclusions


def test_excluded_folders_are_not_entered(tree: Path) -> None:
    fill(tree, "keep/x", "skip/bad", "skip/deep/y")
    (tree / "skip" / "bad\n").write_text("would be told")
    (tree / "skip" / ".capsaignore").write_text("!*\n\0\0")
    assert found(tree, Rules.of(["skip/"])) == {"t/keep/x": "file"}


def test_the_files_of_a_tree_say_what_is_left_out(tree: Path) -> None:
    fill(tree, "a.log", "a/b.log", "a/keep.log", "a/b/c.log", "top", "a/top", "a/b/top", "build/x", "a/build/x")
    (tree / ".capsaignore").write_text("*.log\n/top\nbuild/\n")
    (tree / "a" / ".capsaignore").write_text("!keep.log\n/top\n!build/\n")
    (tree / "a" / "b" / ".capsaignore").write_text("!*.log\n")
    assert set(found(tree)) == {
        "t/.capsaignore",
        "t/a/.capsaignore",
        "t/a/b/.capsaignore",
        "t/a/keep.log",
        "t/a/b/c.log",
        "t/a/b/top",
        "t/a/build/x",
    }
    assert "t/a/keep.log" not in found(tree, Rules.of(["*.log"]))


def _two_encodings(path: Path) -> None:
    path.write_bytes(b"*.o\n" + "*.log\n".encode("utf-16"))


def _too_long(path: Path) -> None:
    path.write_bytes(b"x\n" * 600_000)


def _not_text(path: Path) -> None:
    path.write_bytes(b"\x89PNG\r\n\x1a\n\0\0\0\r")


def _broken_link(path: Path) -> None:
    path.symlink_to("missing")


def _pipe(path: Path) -> None:
    os.mkfifo(path)


@pytest.mark.parametrize("make", [_two_encodings, _too_long, _not_text, _broken_link, _pipe])
def test_nothing_is_stored_of_a_folder_whose_exclusions_cannot_be_told(
    tree: Path, make: Callable[[Path], None]
) -> None:
    fill(tree, "a/secret", "a/b/secret", "c/x")
    make(tree / "a" / ".capsaignore")
    assert set(found(tree)) == {"t/a", "t/c/x"}
    [error] = errors(tree).values()
    assert ".capsaignore" in error.message


# --- what changes meanwhile


def _step_to(lines: Iterator[Found], path: str) -> Job:
    for line in lines:
        if line.path == path:
            assert isinstance(line, Job)
            return line
    raise AssertionError(f"the walk found no {path}")


def test_a_file_that_vanishes_after_it_was_listed_fails_alone(tree: Path) -> None:
    fill(tree, "a", "b", "c")
    lines = walk(str(tree), "t")
    _step_to(lines, "t/a")
    (tree / "b").unlink()
    with pytest.raises(NotFoundError):
        _step_to(lines, "t/b").open()
    _step_to(lines, "t/c").open().close()


def test_a_file_that_becomes_a_link_is_not_followed(tree: Path, tmp_path: Path) -> None:
    fill(tmp_path, "secret")
    fill(tree, "a")
    [job] = jobs(tree).values()
    (tree / "a").unlink()
    (tree / "a").symlink_to(tmp_path / "secret")
    with pytest.raises(RefusedError):
        job.open()


def test_a_link_that_becomes_a_file_fails(tree: Path) -> None:
    (tree / "a").symlink_to("b")
    [job] = jobs(tree).values()
    (tree / "a").unlink()
    fill(tree, "a")
    with pytest.raises(ChangedError):
        job.open()


def _rename(tree: Path) -> None:
    (tree / "b").rename(tree / "z")


def _replace_by_link(tree: Path) -> None:
    _rename(tree)
    (tree / "b").symlink_to("z")


def _replace_by_pipe(tree: Path) -> None:
    _rename(tree)
    os.mkfifo(tree / "b")


@pytest.mark.parametrize("change", [_rename, _replace_by_link, _replace_by_pipe])
def test_a_folder_that_is_no_more_is_one_failure(tree: Path, change: Callable[[Path], None]) -> None:
    fill(tree, "a", "b/x", "b/y", "c")
    lines = walk(str(tree), "t")
    _step_to(lines, "t/a")
    change(tree)
    said = {line.path: _said_of(line) for line in lines}
    assert said == {"t/b": "not_found", "t/c": "file"}


def test_a_folder_that_is_renamed_while_it_is_walked_gives_failures(tree: Path) -> None:
    fill(tree, "a/b/x", "a/c/y", "a/d")
    lines = walk(str(tree), "t")
    _step_to(lines, "t/a/b/x")
    (tree / "a").rename(tree / "z")
    assert isinstance(next(lines), Stored)
    with pytest.raises(NotFoundError):
        _step_to(lines, "t/a/d").open()


def test_a_top_that_cannot_be_listed_is_one_failure(tree: Path) -> None:
    fill(tree, "file")
    assert found(tree / "file") == {"t": "not_found"}
    assert found(tree / "absent") == {"t": "not_found"}


def test_a_folder_that_cannot_be_listed_is_one_failure(tree: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fill(tree, "a/x", "b/y")
    really = os.open

    def closed(path: str, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> int:
        if str(path) == str(tree / "a"):
            raise PermissionError(13, "Permission denied")
        return really(path, flags, mode, dir_fd=dir_fd)

    monkeypatch.setattr(os, "open", closed)  # permission bits do not bind whoever runs the tests as root
    assert found(tree) == {"t/a": "refused", "t/b/y": "file"}
    [error] = errors(tree).values()
    assert isinstance(error, RefusedError)
    assert "cannot be listed: Permission denied" in error.message


class Broken:
    """A listing whose only entry is on a bad sector."""

    name = "bad"

    def __enter__(self) -> Iterator[Broken]:
        return iter([self])

    def __exit__(self, *_: object) -> None:
        """Nothing to let go."""

    def is_dir(self, *, follow_symlinks: bool) -> bool:
        return False

    def stat(self, *, follow_symlinks: bool) -> os.stat_result:
        raise OSError(5, "Input/output error")


def test_what_cannot_be_looked_at_is_a_failure_and_leaves_no_empty_folder(
    tree: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = os.scandir  # since Python 3.13, pathlib uses it too
    monkeypatch.setattr(os, "scandir", lambda folder: Broken() if isinstance(folder, int) else real(folder))
    assert found(tree) == {"t/bad": "failed"}


def test_names_that_are_too_long_have_a_hint_that_helps(tree: Path) -> None:
    too_long(tree)
    [error] = errors(tree).values()
    assert isinstance(error, UsageError)
    assert "exclude" in error.hint


# --- memory


@pytest.mark.full
def test_only_the_listings_on_the_way_down_are_held(tree: Path) -> None:
    for folder in range(20):
        fill(tree, *(f"{folder:02}/{'n' * 60}{number:04}" for number in range(100)))
    lines = walk(str(tree), "t")
    next(lines)
    tracemalloc.start()
    try:
        held = 0
        for line in lines:
            assert list(folders_of(line.path))
            held = max(held, tracemalloc.get_traced_memory()[0])
    finally:
        tracemalloc.stop()
    assert held < 150_000  # two listings of a hundred


def test_folders_that_a_restore_has_not_finished_are_not_stored_but_their_files_are(tree: Path) -> None:
    fill(tree, "half/file", "private/", "unfilled/")
    (tree / "private").chmod(0o700)
    for name in ("half", "unfilled"):
        (tree / name).chmod(UNFINISHED)
    found = list(walk(str(tree), ""))
    assert [one.path for one in found if isinstance(one, Job)] == ["half/file", "private"]
    assert Skipped("unfilled", "part") in found


DESCRIPTOR = Descriptor(1, "0123456789abcdef", "USB", "a" * 64, "b" * 64, 30).encode()


@pytest.mark.parametrize(
    ("name", "content", "is_target"),
    [
        ("target.json", DESCRIPTOR, True),
        ("target.json.copy", DESCRIPTOR, True),
        ("0123456789abcdef/README.txt", README, True),
        ("notes.txt", b"mine", False),
        ("target.json", b'{"version": 2}', False),
        ("0123456789abcdef/README.txt", b"mine", False),
        ("saved/README.txt", README, False),
    ],
    ids=["descriptor", "its copy", "being created", "ordinary", "other JSON", "other note", "note elsewhere"],
)
def test_a_folder_with_the_name_of_a_target_is_skipped_only_if_it_is_one(tree, name, content, is_target):
    fill(tree, "beside", f"capsa-target/{name}")
    (tree / "capsa-target" / name).write_bytes(content)
    assert found(tree).keys() == {"t/beside", "t/capsa-target" if is_target else f"t/capsa-target/{name}"}
