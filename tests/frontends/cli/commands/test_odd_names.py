"""Names that are no text: stored, shown, typed back, and brought back to the byte, whatever the locale says."""

from __future__ import annotations

import errno
import os
import subprocess
from pathlib import Path

import pytest

from capsa.frontends.cli import main
from capsa.frontends.cli.demo.processes import command
from tests.frontends.cli.inprocess import Capsa

NAMES = [
    b"Icon\r",
    b"a\tb",
    b"a\nb",
    b"caf\xe9.txt",
    "caf\u00e9".encode(),
    "cafe\u0301".encode(),
    b"sub\xff/in",
    b"\xe9" * 200,
]


@pytest.fixture
def tree(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder of files with odd names, in the folder where the commands run."""
    monkeypatch.chdir(tmp_path)
    for name in NAMES:
        path = tmp_path / "d" / os.fsdecode(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(b"in " + name)
    (tmp_path / "d" / "link").symlink_to(os.fsdecode(b"caf\xe9.txt"))
    return tmp_path / "d"


def content_of(folder: Path) -> dict[bytes, bytes]:
    """The bytes of each file, by the bytes of its path."""
    return {os.fsencode(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.gate
def test_a_folder_comes_back_with_the_very_names(alone: Capsa, tree: Path, capsys: pytest.CaptureFixture[str]) -> None:
    code, lines = alone("put", "-r", "d")
    assert (code, len(lines)) == (4, len(NAMES) + 1)
    assert alone("get", "-r", "d", "-o", "out")[0] == 0
    assert content_of(Path("out/d")) == content_of(tree)
    assert main(["--home", str(alone.home), "ls"]) == 0
    shown = [line.split("  ")[-1] for line in capsys.readouterr().out.splitlines()]
    assert len(shown) == len(NAMES) + 1
    assert {r"d/Icon\x0d", r"d/a\x0ab", r"d/caf\xe9.txt", r"d/sub\xff/in", r"d/cafe\xcc\x81"} <= {*shown}


@pytest.mark.gate
def test_what_is_shown_can_be_typed_and_so_can_what_a_shell_fills_in(alone: Capsa, tree: Path) -> None:
    alone("put", "-r", "d")
    path = "d/caf\U0010fee9.txt"
    for typed in (r"d/caf\xe9.txt", os.fsdecode(b"d/caf\xe9.txt"), path):
        assert alone("info", typed)[1][-1]["key"] == path
        assert alone("get", typed)[0] == 0
        Path(os.fsdecode(b"caf\xe9.txt")).unlink()
    assert alone("rm", r"d/caf\xe9.txt")[1][0]["key"] == path
    assert r"d/caf\xe9.txt" in alone.stderr or alone("ls", path)[1] == []
    assert alone("bin", "restore", r"d/caf\xe9.txt")[1][0]["key"] == path


@pytest.mark.gate
def test_of_twins_the_one_is_meant_whose_name_a_shell_fills_in(alone: Capsa, tree: Path) -> None:
    """They look the same: whoever removes the one must not lose the other."""
    alone("put", "-r", "d")
    for name in ("cafe\u0301", "caf\u00e9"):
        assert alone("get", f"d/{name}", "-o", f"back of {name}")[0] == 0
        assert Path(f"back of {name}").read_bytes() == b"in " + name.encode()
    alone("rm", "d/cafe\u0301")
    assert alone("info", "d/caf\u00e9")[0] == 0
    assert alone("info", "d/cafe\u0301")[0] == 3


@pytest.mark.gate
def test_one_file_is_put_under_its_name_and_gets_it_back(alone: Capsa, tree: Path) -> None:
    for name in (b"Icon\r", b"\xe9" * 200):
        [line] = alone("put", os.fsdecode(b"d/" + name))[1]
        assert alone("get", line["key"])[0] == 0
        assert Path(os.fsdecode(name)).read_bytes() == b"in " + name


@pytest.mark.gate
def test_a_name_that_the_file_system_refuses_is_told_and_the_rest_comes(
    alone: Capsa, tree: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As APFS does with what is not UTF-8."""
    really = os.mkdir

    def mkdir(path: str | Path, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
        if "\udcff" in str(path):
            raise OSError(errno.EILSEQ, os.strerror(errno.EILSEQ))
        really(path, mode, dir_fd=dir_fd)

    alone("put", "-r", "d")
    monkeypatch.setattr(os, "mkdir", mkdir)
    code, lines = alone("get", "-r", "d", "-o", "out")
    [failed] = [line for line in lines if "error" in line]
    assert (code, failed["key"], len(lines)) == (1, "d/sub\U0010feff/in", len(NAMES) + 1)
    assert "such a name" in failed["error"]["hint"]


@pytest.mark.full
def test_names_do_not_depend_on_the_locale(alone: Capsa, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Python reads names as ASCII here, and writes so: what it lacks stands for any encoding that lacks something."""
    monkeypatch.chdir(tmp_path)
    locale = {**os.environ, "LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0", "PYTHONWARNINGS": "ignore"}

    def run(*words: str) -> bytes:
        given = [word for word in command(alone.home, *words) if word != "--json"]
        done = subprocess.run(given, capture_output=True, check=False, env=locale)
        assert done.returncode in (0, 4), done
        return done.stdout

    for name in ("k\u00e4se", "\u65e5\u672c/x"):
        (tmp_path / "d" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "d" / name).write_text(name)
    run("put", "-r", "d")
    assert [line["key"] for line in alone("ls")[1]] == ["d/k\u00e4se", "d/\u65e5\u672c/x"]
    assert rb"\u65e5\u672c" in run("ls", "d/\u65e5")
    run("get", "-r", "d", "-o", "out")
    assert content_of(tmp_path / "out" / "d") == content_of(tmp_path / "d")
    run("get", "d/k\u00e4se")
    (tmp_path / "list").write_bytes("k\u00e4se".encode())
    (tmp_path / "d" / "plain").touch()
    run("backup", "d", "--as", "rest", "--exclude-file", "list", "--exclude", "\u65e5\u672c")
    assert [line["key"] for line in alone("ls", "rest")[1]] == ["rest/plain"]
    run("restore", "rest", "--into", "d", "--delete", "--yes")
    assert len([*(tmp_path / "d").iterdir()]) == 3
    assert (tmp_path / "k\u00e4se").exists()
