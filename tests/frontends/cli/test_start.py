"""Start-up: a command finds its home's node, becomes one, or says why it cannot; and commands share a home."""

from __future__ import annotations

import asyncio
import os
import socket
from argparse import Namespace
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from capsa.api.home import connection, running_node
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import HomeSettings
from capsa.client.scan.jobs import PutOptions, Stored
from capsa.core.control.status import Status
from capsa.errors import HomeError, HomeInUseError
from capsa.frontends.cli.node_process import run_node
from capsa.frontends.cli.start import connect_command
from capsa.node.app import Ready
from tests.frontends.cli.inprocess import Capsa
from tests.node.network import job_of, live, noise, write

UP = HomeSettings(listen=("tcp://127.0.0.1:0",), capacity=10**12)


async def lay_out(root: Path, name: str = "ann") -> DataDirectory:
    """The home of a network's founder, with no node running."""
    async with live(root, "", copies=0) as network:
        return network.home(name)


def options_of(root: Path) -> Namespace:
    """What is typed to use a home whose keys have no passphrase."""
    return Namespace(home=str(root), passphrase_file=None, no_passphrase=True, quiet=False)


async def put(context: CommandContext, path: Path) -> Stored:
    [stored] = [stored async for stored in context.files().put([job_of(path, path.name)], PutOptions(copies=0))]
    return stored


@asynccontextmanager
async def up(root: Path) -> AsyncIterator[Ready]:
    """`capsa up` in a task of its own."""
    ready: asyncio.Future[Ready] = asyncio.get_running_loop().create_future()
    running = asyncio.ensure_future(run_node(root, UP, ready.set_result))
    running.add_done_callback(lambda _: ready.cancel())
    await asyncio.wait([ready])
    try:
        if running.done():
            await running
        yield ready.result()
    finally:
        running.cancel()
        await asyncio.wait([running])


@pytest.mark.gate
async def test_a_command_without_a_node_becomes_one_and_leaves_nothing_behind(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    source = write(tmp_path / "note.bin", noise(100))
    for _ in range(2):
        async with connect_command(options_of(home.root), keys=True) as context:
            assert not (await context.link.ask(Status())).serving
            assert (await put(context, source)).error is None
        assert not (home.root / "control.sock").exists()
        with home.locked():
            pass


async def test_a_command_talks_to_the_node_that_is_up(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    async with up(home.root), connect_command(options_of(home.root), keys=True) as context:
        assert (await context.link.ask(Status())).serving


async def test_an_absent_home_is_said_at_once(tmp_path: Path) -> None:
    with pytest.raises(HomeError, match="There is no data directory"):
        async with connect_command(options_of(tmp_path), keys=True):
            pass


async def test_what_fails_in_a_command_comes_out_as_itself(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    with pytest.raises(ZeroDivisionError):
        async with connect_command(options_of(home.root), keys=True):
            raise ZeroDivisionError


async def test_a_node_that_cannot_start_is_the_commands_error(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    write(home.root / "state.db", b"no database" * 1000)
    with pytest.raises(HomeError, match="damaged"):
        async with connect_command(options_of(home.root), keys=True):
            pass


async def test_a_command_goes_on_when_the_one_it_had_joined_is_done(tmp_path: Path) -> None:
    """The first command is the node; the second has joined it, and still has work when the first ends."""
    home = await lay_out(tmp_path)
    source = write(tmp_path / "note.bin", noise(100))
    first_is_up, second_is_up = asyncio.Event(), asyncio.Event()

    async def first() -> None:
        async with connect_command(options_of(home.root), keys=True):
            first_is_up.set()
            await second_is_up.wait()

    async with asyncio.TaskGroup() as tasks:
        host = tasks.create_task(first())
        await first_is_up.wait()
        async with connect_command(options_of(home.root), keys=True) as context:
            second_is_up.set()
            await asyncio.wait([host], timeout=0.2)
            assert (await put(context, source)).error is None


@pytest.mark.gate
async def test_a_command_takes_over_when_the_one_it_had_joined_is_killed(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    source = write(tmp_path / "note.bin", noise(100))
    first_is_up = asyncio.Event()

    async def first() -> None:
        async with connect_command(options_of(home.root), keys=True):
            first_is_up.set()
            await asyncio.get_running_loop().create_future()

    host = asyncio.ensure_future(first())
    await first_is_up.wait()
    async with connect_command(options_of(home.root), keys=True) as context:
        host.cancel()
        await asyncio.wait([host])
        assert (await put(context, source)).error is None


@pytest.mark.gate
@pytest.mark.parametrize("count", [2, 5])
async def test_commands_that_start_at_once_share_one_node(tmp_path: Path, count: int) -> None:
    home = await lay_out(tmp_path)
    sources = [write(tmp_path / f"{number}.bin", noise(9000, str(number))) for number in range(count)]

    async def command(source: Path) -> None:
        async with connect_command(options_of(home.root), keys=True) as context:
            assert (await put(context, source)).error is None

    async with asyncio.TaskGroup() as tasks:
        for source in sources:
            tasks.create_task(command(source))
    async with connect_command(options_of(home.root), keys=True) as context:
        contents = await context.contents()
        assert [view.path async for view in contents.scan()] == sorted(source.name for source in sources)


async def test_up_waits_for_a_command_that_holds_the_home(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    async with asyncio.TaskGroup() as tasks:
        async with connect_command(options_of(home.root), keys=True):
            starting = tasks.create_task(up(home.root).__aenter__())
            await asyncio.wait([starting], timeout=0.2)
            assert not starting.done()
        ready = await starting
        assert ready.node == home.node


async def test_up_says_once_whom_it_waits_for(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    said: asyncio.Queue[str] = asyncio.Queue()
    async with connect_command(options_of(home.root), keys=True):
        starting = asyncio.ensure_future(
            run_node(home.root, UP, lambda _: None, lambda held: said.put_nowait(held.message))
        )
        assert f"process {os.getpid()}" in await said.get()
        await asyncio.wait([starting], timeout=0.3)  # in which it tries again and again
        starting.cancel()
        await asyncio.wait([starting])
    assert said.empty()


async def test_a_second_up_is_refused_at_once(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    async with up(home.root):
        with pytest.raises(HomeInUseError):
            async with up(home.root):
                pass


@pytest.mark.gate
async def test_a_command_outlives_a_restart_of_the_node(tmp_path: Path) -> None:
    home = await lay_out(tmp_path)
    source = write(tmp_path / "note.bin", noise(100))
    async with up(home.root):
        context_of = connect_command(options_of(home.root), keys=True)
        context = await context_of.__aenter__()
    async with up(home.root):
        assert (await put(context, source)).error is None
        await context_of.__aexit__(None, None, None)


def test_a_node_that_does_not_answer_is_named(alone: Capsa, monkeypatch: pytest.MonkeyPatch) -> None:
    """As one that is stopped: it has its socket, and says nothing."""
    monkeypatch.setattr(running_node, "SILENCE_SECONDS", 0.01)
    monkeypatch.setattr(running_node, "START_SECONDS", 0.1)
    with DataDirectory.open(alone.home).locked(), socket.socket(socket.AF_UNIX) as node:
        node.bind(str(alone.home / "control.sock"))
        node.listen()
        for command in ("ls", "top"):
            code, [told] = alone(command)
            assert (code, told["error"]["kind"]) == (10, "home_in_use")
            assert alone.stderr.count(f"process {os.getpid()}, does not answer") == 2, "at once, and at the end"


@pytest.mark.gate
@pytest.mark.parametrize("has_links", [True, False])
def test_a_home_on_a_read_only_disk_is_listed_and_read(
    alone: Capsa, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_links: bool
) -> None:
    if not has_links:
        monkeypatch.setattr(Path, "symlink_to", lambda *_: None)
    source = write(tmp_path / "note.bin", noise(3_000_000))
    assert alone("put", str(source))[0] == 4
    before = {path: path.read_bytes() for path in alone.home.rglob("*") if path.is_file()}
    monkeypatch.setattr(connection, "is_read_only", lambda _: True)
    assert alone("ls")[1][0]["key"] == "note.bin"
    assert "read-only" in alone.stderr
    assert alone("get", "note.bin", "-o", str(tmp_path / "back"))[0] == 0
    assert (tmp_path / "back").read_bytes() == source.read_bytes()
    for words in (["put", str(source), "--as", "x"], ["rm", "note.bin"]):
        code, lines = alone(*words)
        assert (code, lines[-1]["error"]["kind"]) == (1, "disk")
    assert {path: path.read_bytes() for path in alone.home.rglob("*") if path.is_file()} == before
