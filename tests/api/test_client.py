"""`capsa.Client` and `capsa.AsyncClient`: a home in a Python program."""

from __future__ import annotations

import asyncio
import io
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

import capsa
from capsa.api.home.running_node import restart_node, stop_node
from capsa.api.results import FailedFile, FetchedFile, RemovedFile, SkippedFile, StoredFile
from capsa.errors import CapsaError, HomeError, LockedError, NotFoundError, RefusedError, UsageError
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.node.network import noise

MEGABYTE = 1024 * 1024


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A home by itself, which wants no copies elsewhere."""
    folder = tmp_path_factory.mktemp("api") / "home"
    made = capsa.create_home(folder, name="ann", copies=0)
    assert len(made.phrase.split()) == 24
    assert made.phrase not in repr(made)
    return folder


@pytest.fixture
def home(root: Path) -> Iterator[capsa.Client]:
    with capsa.Client(root) as client:
        yield client


def test_a_name_that_is_no_text_comes_back_to_the_byte(home: capsa.Client, tmp_path: Path) -> None:
    odd, back = tmp_path / os.fsdecode(b"caf\xe9\n"), tmp_path / "back"
    odd.write_bytes(b"soup")
    back.mkdir()
    stored = home.put(odd)
    assert stored.key == "caf\U0010fee9\U0010fe0a"
    assert home.get(stored.key, back).path == str(back / odd.name)
    assert (back / odd.name).read_bytes() == b"soup"


@pytest.mark.gate
def test_what_was_put_comes_back(home: capsa.Client, tmp_path: Path) -> None:
    film = tmp_path / "film.mkv"
    film.write_bytes(noise(3 * MEGABYTE))
    done: list[int] = []
    stored = home.put(film, key="films/film.mkv", retain=timedelta(seconds=1), progress=done.append)
    assert (stored.key, stored.size, stored.unchanged, stored.copies.complete) == (
        "films/film.mkv",
        3 * MEGABYTE,
        False,
        True,
    )
    assert sum(done) == stored.size
    assert stored.cap not in repr(stored)
    assert home.put(film, key="films/film.mkv").unchanged
    fetched = home.get("films/film.mkv", tmp_path / "back.mkv")
    assert (fetched.path, (tmp_path / "back.mkv").read_bytes()) == (str(tmp_path / "back.mkv"), film.read_bytes())
    assert home.read(stored.cap) == film.read_bytes()
    with pytest.raises(RefusedError):
        home.get("films/film.mkv", tmp_path / "back.mkv")


@pytest.mark.gate
def test_a_stored_file_is_read_like_a_local_one(home: capsa.Client) -> None:
    data = noise(6 * MEGABYTE + 7, "seek")
    home.write("seek", data)
    with home.open("seek") as file:
        assert file.seekable() and not file.writable()
        assert file.read(10) == data[:10]
        file.seek(5 * MEGABYTE - 3)
        assert file.read(10) == data[5 * MEGABYTE - 3 : 5 * MEGABYTE + 7]
        file.seek(-5, io.SEEK_END)
        assert (file.read(), file.read()) == (data[-5:], b"")
        file.seek(0)
        assert b"".join(iter(lambda: file.read(700_001), b"")) == data
        file.seek(100)
        assert file.read(1) == data[100:101]  # and is closed while it fetches ahead


@pytest.mark.gate
def test_a_stored_file_is_stored_again_while_it_is_read(home: capsa.Client) -> None:
    data = noise(3 * MEGABYTE, "copy")
    home.write("one", data)
    with home.open("one") as file:
        home.write("two", file)
    assert home.read("two") == data


def test_a_file_may_be_closed_after_its_client(root: Path) -> None:
    with capsa.Client(root) as home:
        home.write("late", b"x")
        file = home.open("late")
    file.close()


def test_a_text_is_no_content(home: capsa.Client) -> None:
    with pytest.raises(UsageError, match="not str"):
        home.write("text", "soup")  # type: ignore[arg-type]


@pytest.mark.gate
def test_files_are_listed_shared_removed_and_restored(home: capsa.Client) -> None:
    home.write("notes/a", b"1")
    home.write("notes/b", io.BytesIO(b"22"))
    with pytest.raises(RefusedError):
        home.write("notes/a", b"other")
    home.write("notes/a", b"other", new_version=True, retain="1s")
    assert [(file.key, file.size, file.kind) for file in home.ls("notes/")] == [
        ("notes/a", 5, "file"),
        ("notes/b", 2, "file"),
    ]
    assert [(one.number, one.current, one.file.size) for one in home.history("notes/a")] == [
        (2, True, 5),
        (1, False, 1),
    ]
    assert home.read("notes/a", version=1) == b"1"
    assert home.read(home.share("notes/b")) == b"22"
    file = home.info("notes/b")
    assert (file.copies.complete if file.copies else None, file.cap in repr(file)) == (True, False)
    assert file.mtime <= datetime.now(UTC)
    assert [one.key for one in home.remove("notes/b")] == ["notes/b"]
    with pytest.raises(NotFoundError):
        home.read("notes/b")
    assert [(one.key, one.state) for one in home.find("b", prefix="notes/")] == [("notes/b", "bin")]
    assert home.usage("notes").total.size == 5
    assert [(entry.key, entry.state) for entry in home.trash("notes/b")] == [("notes/b", "whole")]
    assert home.restore("notes/b", to="notes/c").key == "notes/c"
    assert home.read("notes/c") == b"22"
    assert home.wait(timeout=10) == home.wait(timeout="10s") == 0


@pytest.mark.gate
def test_folders_go_in_and_come_out(home: capsa.Client, tmp_path: Path) -> None:
    tree = tmp_path / "tree"
    (tree / "in").mkdir(parents=True)
    (tree / "in" / "a").write_text("a")
    (tree / "skip.o").write_text("o")
    os.mkfifo(tree / "pipe")
    told = list(home.put_folder(tree, exclude=["*.o"]))
    assert {type(one) for one in told} == {StoredFile, SkippedFile}
    assert sorted(one.key for one in told) == ["tree/in/a", "tree/pipe"]
    back = list(home.get_folder("tree", tmp_path / "out"))
    assert [type(one) for one in back] == [FetchedFile]
    assert (tmp_path / "out" / "tree" / "in" / "a").read_text() == "a"
    (tmp_path / "out" / "tree" / "in" / "a").write_text("mine")
    assert [type(one) for one in home.get_folder("tree", tmp_path / "out")] == [FailedFile]
    for _ in home.get_folder("tree", tmp_path / "left"):
        break  # who stops listening ends it


@pytest.mark.gate
def test_what_is_deleted_in_a_folder_leaves_the_view_if_that_is_wanted(home: capsa.Client, tmp_path: Path) -> None:
    for name in ("a", "b"):
        (tmp_path / name).write_text(name)
    assert len(list(home.put_folder(tmp_path, "followed"))) == 2
    (tmp_path / "a").unlink()
    (tmp_path / "b").write_text("changed")
    with pytest.raises(RefusedError, match="1 of 2 files"):
        list(home.put_folder(tmp_path, "followed", mirror=0))
    told = list(home.put_folder(tmp_path, "followed", mirror=True, snapshot=True))
    assert told[1:] == [RemovedFile("followed/a", 1, 1)]
    assert [file.key for file in home.ls("followed/")] == ["followed/b"]
    before, after = home.snapshots()
    assert (before.files, after.files) == (2, 1)


@pytest.mark.gate
def test_a_folder_whose_only_file_becomes_a_folder_keeps_its_time(home: capsa.Client, tmp_path: Path) -> None:
    (inner := tmp_path / "source" / "outer" / "inner").parent.mkdir(parents=True)
    inner.write_text("a file")
    list(home.put_folder(tmp_path / "source", "turned"))
    inner.unlink()
    inner.mkdir()
    (inner / "file").write_text("in a folder")
    os.utime(inner.parent, ns=(0, 10**18))
    list(home.put_folder(tmp_path / "source", "turned"))
    list(home.get_folder("turned", tmp_path / "back"))
    assert (tmp_path / "back" / "turned" / "outer").stat().st_mtime_ns == 10**18


def test_the_node_and_its_network_are_described(home: capsa.Client) -> None:
    status = home.status()
    assert (status.health, status.running, home.peers()) == ("alone", False, [])
    assert home.invite(expires="1h").invite.startswith("capsa-invite:")


@pytest.mark.gate
def test_threads_share_a_client(home: capsa.Client) -> None:
    failed: list[BaseException] = []

    def work(number: int) -> None:
        try:
            home.write(f"threads/{number}", noise(100, str(number)))
            assert home.read(f"threads/{number}") == noise(100, str(number))
        except BaseException as error:  # noqa: BLE001 - it is told below
            failed.append(error)

    threads = [threading.Thread(target=work, args=(number,)) for number in range(6)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not failed
    assert len(list(home.ls("threads/"))) == 6


@pytest.mark.gate
def test_two_clients_of_one_home_work_at_once(home: capsa.Client, root: Path) -> None:
    with capsa.Client(root) as other:
        home.write("both/1", b"1")
        other.write("both/2", b"2")
        assert [file.key for file in home.ls("both/")] == [file.key for file in other.ls("both/")]


@pytest.mark.full
def test_a_client_that_is_the_node_closes_though_another_one_stays_open(root: Path) -> None:
    other = capsa.Client(root)
    with capsa.Client(root) as first:
        first.write("shift", b"x")
        assert other.read("shift") == b"x"
    assert other.read("shift") == b"x"
    other.close()


@pytest.mark.gate
def test_what_is_left_half_read_is_given_up_in_any_thread_and_after_the_client(root: Path) -> None:
    with capsa.Client(root) as home:
        home.write("half/1", b"1")
        listed = home.ls("half/")
        next(listed)
        read = [home.open("half/1")]
        home.write("half/2", b"2", progress=lambda _: read.clear())  # in the client's own thread, as a collector may
    del listed


@pytest.mark.gate
def test_an_error_within_with_closes_the_home_and_goes_on(root: Path) -> None:
    with pytest.raises(ZeroDivisionError), capsa.Client(root) as home:
        home.write("error", b"x")
        raise ZeroDivisionError
    with pytest.raises(UsageError, match="closed"):
        home.read("error")
    with capsa.Client(root) as again:
        assert again.read("error") == b"x"


def test_what_cannot_be_opened_says_why(root: Path, tmp_path: Path) -> None:
    with pytest.raises(HomeError):
        capsa.Client(tmp_path / "none").status()
    with pytest.raises(RefusedError):
        capsa.create_home(root)


@pytest.mark.full
def test_a_passphrase_opens_the_keys_when_they_are_needed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CAPSA_PASSPHRASE", raising=False)
    capsa.create_home(tmp_path / "home", passphrase="correct horse", copies=0)
    asked: list[None] = []

    def ask() -> str:
        asked.append(None)
        return "correct horse"

    with capsa.Client(tmp_path / "home") as home:
        assert home.status().health == "alone"
        with pytest.raises(LockedError):
            list(home.ls())
    with capsa.Client(tmp_path / "home", passphrase="wrong") as home, pytest.raises(LockedError):
        list(home.ls())
    with capsa.Client(tmp_path / "home", passphrase=ask) as home:
        assert not asked
        assert (list(home.ls()), list(home.ls()), len(asked)) == ([], [], 1)


@pytest.mark.gate
async def test_asyncio_has_the_same(root: Path) -> None:
    async with capsa.AsyncClient(root) as home:
        await asyncio.gather(*(home.write(f"async/{number}", b"x") for number in range(5)))
        assert [file.key async for file in home.ls("async/")] == [f"async/{number}" for number in range(5)]
        async with await home.open("async/1") as file:
            assert (file.size, await file.read()) == (1, b"x")
    with pytest.raises(UsageError, match="not open"):
        await home.status()


FORGETFUL = """
import os, sys, capsa
home = capsa.Client(sys.argv[1])
home.write("fork/parent", b"parent")
if not (child := os.fork()):
    home.write("fork/child", b"child")  # has no thread yet in this process
    home.close()
    os._exit(0)
assert os.waitpid(child, 0)[1] == 0
assert home.read("fork/child") == b"child"
"""


@pytest.mark.full
def test_a_client_works_after_a_fork_and_need_not_be_closed(root: Path) -> None:
    words = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", FORGETFUL, str(root)]  # of fork with threads
    done = subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.steady
def test_import_capsa_imports_nothing_else() -> None:
    code = (
        "import sys, capsa; print([name for name in sys.modules if name.startswith(('capsa.', 'msgspec', 'asyncio'))])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    assert done.stdout.strip() == "[]"


async def test_a_frontend_lives_as_long_as_the_node(root: Path) -> None:
    seen: list[str] = []

    async def frontend(home: capsa.AsyncClient) -> None:
        seen.append((await home.status()).health)
        raise InterruptedError

    with pytest.raises(InterruptedError):
        await capsa.run_node(root, listen=["tcp://127.0.0.1:0"], capacity="1GB", frontends=[frontend])
    assert seen == ["alone"]


async def test_a_node_within_a_program_starts_again_with_its_frontends_and_ends(root: Path) -> None:
    began: asyncio.Queue[str] = asyncio.Queue()

    async def frontend(client: capsa.AsyncClient) -> None:
        began.put_nowait((await client.status()).health)
        await asyncio.Event().wait()

    async with asyncio.TaskGroup() as group:
        group.create_task(capsa.run_node(root, frontends=[frontend], listen=[], capacity=0))
        await began.get()
        await restart_node(root)
        await began.get()
        assert await stop_node(root)
    assert not await stop_node(root)


def test_errors_repeat_no_secrets(home: capsa.Client) -> None:
    cap = home.write("secret", b"x").cap
    with pytest.raises(CapsaError) as raised:
        home.read(f"<{cap[:-1]}>")
    assert cap[10:30] not in f"{raised.value!r} {raised.value.hint}"


def test_of_two_who_make_one_home_one_does(tmp_path: Path) -> None:
    outcomes: list[object] = []

    def make() -> None:
        try:
            outcomes.append(capsa.create_home(tmp_path / "home", copies=0))
        except RefusedError as error:
            outcomes.append(error)

    threads = [threading.Thread(target=make) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len([one for one in outcomes if isinstance(one, RefusedError)]) == 3
    with capsa.Client(tmp_path / "home") as home:
        assert home.status().health == "alone"


@pytest.mark.full
def test_a_client_goes_on_with_the_node_that_takes_its_nodes_place(root: Path) -> None:
    listen = ("--listen", "none", "--capacity", "1GB")
    node = NodeProcess.started(root, *listen)
    with capsa.Client(root) as home:
        assert home.status().running
        home.write("restart", b"before")
        node.stop()
        node = NodeProcess.started(root, *listen)
        assert home.read("restart") == b"before"
    node.stop()


@pytest.mark.gate
def test_copies_are_verified_and_repaired(home: capsa.Client) -> None:
    home.write("verified/one", b"1")
    for found in (home.verify("verified"), home.verify(deep=True), home.repair("verified/one")):
        assert found.files >= 1
        assert (found.missing, found.corrupt, found.repaired, found.lost, found.lacking) == (0, 0, 0, 0, ())
