"""`capsa://` as programs meet it through fsspec."""

from __future__ import annotations

import copy
import io
import json
import pickle
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime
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


@pytest.mark.gate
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


@pytest.mark.gate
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


@pytest.mark.gate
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


@pytest.mark.gate
def test_a_transaction_stores_all_or_nothing(fs: Any) -> None:
    with fs.transaction:
        fs.pipe("together/a", b"a")
        assert not fs.exists("together/a")
    assert fs.cat("together/a") == b"a"
    with pytest.raises(ZeroDivisionError), fs.transaction:
        fs.pipe("together/b", b"b")
        raise ZeroDivisionError
    assert not fs.exists("together/b")


@pytest.mark.gate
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
    with pytest.raises(ValueError, match="not with mode"):
        fs.open("versions/a", "r+b")


@pytest.mark.gate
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


@pytest.mark.gate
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


@pytest.mark.gate
def test_threads_use_one_file_system(fs: Any) -> None:
    threads = [threading.Thread(target=fs.pipe, args=(f"threads/{number}", b"x")) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(fs.ls("threads")) == 4


@pytest.mark.gate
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
    assert b"correct" not in pickle.dumps(made)
    assert pickle.loads(pickle.dumps(made)).storage_options == {"home": str(root)}
    assert copy.deepcopy(made) is made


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


@pytest.mark.gate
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
        with pytest.raises(PermissionError, match="view of the past"):
            then.pipe_file("days/c", b"x")
        with pytest.raises(PermissionError, match="view of the past"):
            then.put_file(str(tmp_path / "b"), "days/c")
        with pytest.raises(PermissionError, match="view of the past"):
            then.rm("days/a")
    finally:
        then.close()
    assert fs.cat_file("days/a") == b"later"


@pytest.mark.full
def test_appending_keeps_the_bytes_and_the_protection_and_loses_no_other_append(fs, root):
    fs.pipe_file("log/a", b"one\n", private=True, copies=2, wait=False)
    with fsspec.open("capsa://log/a", "at", home=str(root), wait=False) as file:
        file.write("two\n")
    with pytest.raises(PermissionError), fs.open("log/a", "ab", wait=False) as late:
        late.write(b"late\n")
        with fs.open("log/a", "ab", wait=False) as early:
            early.write(b"three\n")
    with fs.open("log/new", "ab") as file:
        file.write(b"first")
    assert fs.cat("log/*") == {"log/a": b"one\ntwo\nthree\n", "log/new": b"first"}
    with capsa.Client(root) as home:
        assert [home.details(path).private for path in ("log/a", "log/new")] == [True, False]
        assert home.details("log/a").copies == 2


@pytest.mark.gate
@pytest.mark.filterwarnings("ignore:unclosed file:ResourceWarning")  # fsspec's block cache leaves its own open
@pytest.mark.parametrize("cache", ["blockcache", "simplecache", "filecache"])
def test_a_file_is_read_through_a_cache(fs, root, tmp_path, cache):
    data = noise(1_200_000)
    fs.pipe_file("cached[1]", data)
    options = {"capsa": {"home": str(root)}, cache: {"cache_storage": str(tmp_path)}}
    for _ in range(2):
        with fsspec.open(f"{cache}::capsa://cached[1]", **options) as file:
            file.seek(1_100_000)
            assert file.read(10) == data[1_100_000:1_100_010]
    assert any(data[1_100_000:1_100_010] in one.read_bytes() for one in tmp_path.iterdir())


@pytest.mark.gate
def test_an_open_file_is_pickled_with_its_place_and_its_version(fs):
    fs.pipe_file("pickled", b"one\ntwo\nthree")
    with fs.open("pickled") as file:
        assert (file.peek(1)[:1], file.readline(), file.readline(1)) == (b"o", b"one\n", b"t")
        packed = pickle.dumps(file)
        fs.pipe_file("pickled", b"something else")
        with pickle.loads(packed) as again:
            assert list(again) == [b"wo\n", b"three"]
        fs.close()
        assert file.read() == b"wo\nthree"


@pytest.mark.gate
def test_a_folder_was_modified_when_its_newest_file_was(fs):
    old, new = datetime(2001, 1, 1, tzinfo=UTC), datetime(2002, 1, 1, tzinfo=UTC)
    fs.pipe_file("times/a", b"", modified=old)
    fs.pipe_file("times/in/b", b"", modified=new)
    assert (fs.modified("times/a"), fs.modified("times")) == (old, new)


def test_closing_lets_the_home_go_in_all_threads(root):
    def clients():
        return {one for one in threading.enumerate() if one.name == "capsa-client"}

    def use():
        made = fsspec.filesystem("capsa", home=str(root))
        made.exists("a")
        return made

    before = clients()
    with ThreadPoolExecutor(1) as pool:
        other = pool.submit(use).result()
    assert use() is not other
    assert len(clients() - before) == 1
    fsspec.filesystem("capsa", home=root, skip_instance_cache=True).close()
    assert not clients() - before
    assert not other.exists("a")
    other.close()


@pytest.mark.full
def test_links_and_empty_folders_are_fetched_unless_they_lead_out(fs, root, tmp_path):
    for folder in ("in", "empty"):
        (tmp_path / "links" / folder).mkdir(parents=True)
    (tmp_path / "links/a").write_bytes(b"a")
    for name, leads_to in (("beside", "a"), ("in/up", "../a"), ("out", "../secret"), ("absolute", str(tmp_path))):
        (tmp_path / "links" / name).symlink_to(leads_to)
    with capsa.Client(root) as home:
        list(home.put_folder(tmp_path / "links"))
    back = tmp_path / "back"
    for _ in range(2):
        with pytest.raises(PermissionError, match="may lead out") as raised:
            fs.get("links/", str(back), recursive=True)
        assert len(raised.value.__notes__) == 1
    assert sorted(one.name for one in back.iterdir()) == ["a", "beside", "empty", "in"]
    assert [str((back / name).readlink()) for name in ("beside", "in/up")] == ["a", "../a"]
    with pytest.raises(PermissionError):
        fs.get("links/out", str(tmp_path / "out"))
    fs.mv("links", "linked", recursive=True)
    assert (fs.info("linked/out")["type"], fs.isdir("linked/empty"), fs.exists("links")) == ("link", True, False)
