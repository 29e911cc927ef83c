"""`capsa://` as programs meet it through fsspec."""

from __future__ import annotations

import io
import json
import pickle
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import fsspec
import pytest

import capsa
from capsa.errors import HomeError, LockedError, UsageError
from tests.node.network import noise


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("fsspec") / "home"
    capsa.create_home(folder, copies=0)
    return folder


@pytest.fixture
def fs(root: Path) -> Iterator[Any]:
    made = fsspec.filesystem("capsa", home=str(root))
    yield made
    made.close()


def test_a_file_is_written_read_and_sought_in_by_its_address(fs: Any, root: Path) -> None:
    data = noise(9_000_000)  # more than is kept in memory
    with fsspec.open("capsa://films/a.mkv", "wb", home=str(root)) as file:
        file.write(data[:5_000_000])
        file.write(data[5_000_000:])
        assert not fs.exists("films/a.mkv")
    with fsspec.open("capsa://films/a.mkv", home=str(root)) as file:
        file.seek(-10, io.SEEK_END)
        assert (file.read(), file.size) == (data[-10:], len(data))
    assert fs.cat_file("films/a.mkv", 6_000_000, 6_000_010) == data[6_000_000:6_000_010]
    assert fs.tail("films/a.mkv", 3) == data[-3:]


def test_text_and_compressed_files_are_whole(fs: Any, root: Path) -> None:
    with fs.open("notes/a.txt", "w", encoding="utf-8") as file:
        file.write("Salvē!")
    with fsspec.open("capsa://notes/a.txt.gz", "wt", compression="infer", home=str(root)) as file:
        file.write("Salvē!")
    assert fs.read_text("notes/a.txt", encoding="utf-8") == "Salvē!"
    with fs.open("notes/a.txt.gz", "rt", compression="infer", encoding="utf-8") as file:
        assert file.read() == "Salvē!"
    with pytest.raises(ValueError, match=r"fsspec\.open"):
        fs.open("notes/b.gz", "wb", compression="gzip")


@pytest.mark.parametrize("mode", ["wb", "w"])
@pytest.mark.parametrize("through", ["fsspec.open", "fs.open"])
def test_nothing_is_stored_if_the_block_fails(fs: Any, root: Path, through: str, mode: str) -> None:
    content: Any = "half" if mode == "w" else b"half"
    opened = fs.open("half", mode) if through == "fs.open" else fsspec.open("capsa://half", mode, home=str(root))
    with pytest.raises(ZeroDivisionError), opened as file:
        file.write(content)
        raise ZeroDivisionError
    assert not fs.exists("half")


def test_a_file_that_is_closed_while_an_exception_is_handled_is_stored(fs: Any, root: Path) -> None:
    late = fs.open("handled/late", "wb")
    stack = ExitStack()
    stack.enter_context(fsspec.open("capsa://handled/stack", "wb", home=str(root)))
    try:
        raise ZeroDivisionError
    except ZeroDivisionError:
        late.close()
        stack.close()
        with fsspec.open("capsa://handled/within", "wb", home=str(root)) as file:
            file.write(b"what went wrong")
    with pytest.raises(ZeroDivisionError), ExitStack() as stack:
        stack.callback(_write_report, fs)
        raise ZeroDivisionError
    assert fs.ls("handled", detail=False) == ["handled/late", "handled/report", "handled/stack", "handled/within"]


def _write_report(fs: Any) -> None:
    file = fs.open("handled/report", "wb")
    file.write(b"a block failed")
    file.close()


@pytest.mark.parametrize("mode", ["wb", "w"])
def test_a_file_that_is_never_closed_is_not_stored_and_that_is_told(fs: Any, mode: str) -> None:
    with pytest.warns(ResourceWarning, match="forgotten was not closed"):
        fs.open("forgotten", mode)  # whose reference is gone at once
    assert not fs.exists("forgotten")


def test_a_transaction_stores_all_or_nothing(fs: Any) -> None:
    with fs.transaction:
        fs.pipe("together/a", b"a")
        assert not fs.exists("together/a")
    assert fs.cat("together/a") == b"a"
    with pytest.raises(ZeroDivisionError), fs.transaction:
        fs.pipe("together/b", b"b")
        raise ZeroDivisionError
    assert not fs.exists("together/b")


def test_overwriting_adds_a_version_and_creating_is_refused(fs: Any, root: Path, tmp_path: Path) -> None:
    fs.pipe("versions/a", b"1")
    before = fs.ukey("versions/a")
    fs.pipe("versions/a", b"2")
    assert fs.ukey("versions/a") != before
    assert fs.open("versions/a", version=1).read() == b"1"
    (tmp_path / "a").write_bytes(b"3")
    with pytest.raises(FileExistsError):
        fs.put_file(tmp_path / "a", "versions/a", mode="create")
    with pytest.raises(FileExistsError), fs.open("versions/race", "xb") as file:
        file.write(b"mine")
        fs.pipe("versions/race", b"theirs")
    assert fs.cat("versions/race") == b"theirs"
    with pytest.raises(ValueError, match="mode 'ab'"):
        fs.open("versions/a", "ab")


def test_a_file_is_fetched_over_another_and_into_an_open_one(fs: Any, tmp_path: Path) -> None:
    fs.pipe("fetched/a", b"new")
    (tmp_path / "a").write_bytes(b"older")
    fs.get_file("capsa://fetched/a", str(tmp_path / "a"))
    fs.get("fetched", str(tmp_path / "all"), recursive=True)
    assert [(tmp_path / name).read_bytes() for name in ("a", "all/a")] == [b"new", b"new"]
    fs.get_file("fetched/a", out := io.BytesIO())
    assert out.getvalue() == b"new"
    with pytest.raises(FileNotFoundError):
        fs.get_file("fetched/none", str(tmp_path / "none"))
    assert not (tmp_path / "none").exists()


def test_folders_are_listed_and_removed(fs: Any) -> None:
    fs.pipe({"tree/a": b"1", "tree/b.txt": b"22", "tree/in/c": b"333", "tree/in/deep/d": b"4", "tree.txt": b""})
    assert [(one["name"], one["type"], one["size"]) for one in fs.ls("capsa://tree/")] == [
        ("tree/a", "file", 1),
        ("tree/b.txt", "file", 2),
        ("tree/in", "directory", 0),
    ]
    assert fs.ls("/tree/a", detail=False) == ["tree/a"]
    assert fs.find("tree") == ["tree/a", "tree/b.txt", "tree/in/c", "tree/in/deep/d"]
    assert fs.find("tree", maxdepth=1, withdirs=True) == ["tree", "tree/a", "tree/b.txt", "tree/in"]
    assert (fs.find("tree/a"), fs.find("tree/none")) == (["tree/a"], [])
    assert fs.glob("tree/**/d") == ["tree/in/deep/d"]
    assert (fs.isdir("tree/in"), fs.isfile("tree/in"), fs.isdir("tre")) == (True, False, False)
    with pytest.raises(FileNotFoundError):
        fs.rm("tree")
    fs.rm("tree", maxdepth=1, recursive=True)
    assert fs.find("tree") == ["tree/in/c", "tree/in/deep/d"]
    fs.rm("tree", recursive=True)
    assert (fs.exists("tree"), fs.exists("tree.txt")) == (False, True)
    with pytest.raises(FileNotFoundError):
        fs.ls("tree")


def test_threads_use_one_file_system(fs: Any) -> None:
    threads = [threading.Thread(target=fs.pipe, args=(f"threads/{number}", b"x")) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(fs.ls("threads")) == 4


def test_secrets_are_not_shown(fs: Any, root: Path) -> None:
    fs.pipe("secret", b"x")
    with capsa.Client(root) as home:
        cap = home.share("secret")
    assert cap not in repr(fs.info("secret"))
    with pytest.raises(UsageError) as refused:
        fs.open(f"capsa://{cap}")
    assert cap not in str(refused.value)
    made = fsspec.filesystem("capsa", home=str(root), passphrase="correct horse")
    opened = fsspec.open("capsa://secret", home=str(root), passphrase="correct horse")
    assert opened.fs is made
    shown = [
        repr(made),
        repr(opened),
        made._fs_token,
        *type(made)._cache,
        json.dumps(made.to_dict(include_password=False)),
    ]
    assert not [one for one in shown if "correct horse" in one]
    assert "correct" not in made.to_json(include_password=False)
    assert pickle.loads(pickle.dumps(made)) is made


@pytest.mark.full
def test_a_locked_home_is_no_empty_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CAPSA_PASSPHRASE", raising=False)
    capsa.create_home(tmp_path / "home", passphrase="correct horse", copies=0)
    with pytest.raises(HomeError):
        fsspec.filesystem("capsa", home=tmp_path / "none").exists("a")
    locked = fsspec.filesystem("capsa", home=tmp_path / "home")
    for look in (locked.exists, locked.find, locked.isdir):
        with pytest.raises(LockedError):
            look("a")
    locked.close()
    opened = fsspec.filesystem("capsa", home=tmp_path / "home", passphrase="correct horse")
    assert opened.find("") == []
    opened.close()


def test_files_are_read_as_they_were_and_cannot_be_changed_then(fs: Any, root: Path, tmp_path: Path) -> None:
    fs.pipe({"days/a": b"then", "days/b": b"gone"})
    with capsa.Client(root) as home:
        made = home.snapshot("days")
    fs.pipe_file("days/a", b"later")
    fs.rm("days/b")
    then = fsspec.filesystem("capsa", home=str(root), at=made.id)
    try:
        assert then.cat(then.find("days")) == {"days/a": b"then", "days/b": b"gone"}
        then.get("days/b", str(tmp_path / "b"))
        assert (tmp_path / "b").read_bytes() == b"gone"
        with pytest.raises(PermissionError, match="as it was"):
            then.pipe_file("days/c", b"x")
        with pytest.raises(PermissionError, match="as it was"):
            then.put_file(str(tmp_path / "b"), "days/c")
        with pytest.raises(PermissionError, match="as it was"):
            then.rm("days/a")
    finally:
        then.close()
    assert fs.cat_file("days/a") == b"later"
