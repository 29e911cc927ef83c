"""A client in the node's own process commits without the socket, and with the same guarantees."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest import mock

import pytest

from capsa.core.control import commands as c
from capsa.errors import FormatError, LostConnectionError
from capsa.net.session import Session
from tests.node.network import live, noise, write

pytestmark = pytest.mark.gate


async def test_no_request_of_a_commit_crosses_the_socket(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        ann.link.shortcut = network.answer("ann")
        with mock.patch.object(Session, "call", autospec=True, side_effect=Session.call) as call:
            for name in "ab":
                stored = await ann.put(write(tmp_path / name, noise(10, name)), name)
        sent = [type(one.args[1]) for one in call.call_args_list]
        assert (c.COMMIT_REQUESTS.intersection(sent), sent.count(c.PairSession)) == (set(), 1)
        assert await ann.get(stored, tmp_path / "back") == noise(10, "b")


async def test_the_head_lock_ends_with_the_connection_of_a_client_in_the_process(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as inside:
        inside.link.shortcut = network.answer("ann")
        first, _, session = await inside.link.call(c.TakeHeadLock())
        async with network.client("ann") as outside:
            waiting = asyncio.ensure_future(outside.link.ask(c.TakeHeadLock()))
            await outside.link.ask(c.Greet())
            assert not waiting.done()
            session.abort()
            second = await waiting
            await session.wait_closed()
            with pytest.raises(LostConnectionError):
                await inside.link.ask_on(session, c.FreeHeadLock())
        third = await inside.link.ask(c.TakeHeadLock())
        assert first.sequence < second.sequence < third.sequence


async def test_a_waiting_request_fails_when_the_node_stops(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as outside:
        await outside.link.ask(c.TakeHeadLock())
        async with network.client("ann") as inside:
            inside.link.shortcut = network.answer("ann")
            _, _, session = await inside.link.call(c.FreeHeadLock())
            waiting = asyncio.ensure_future(inside.link.ask_on(session, c.TakeHeadLock()))
            await inside.link.ask(c.Greet())
            await network.down("ann")
            with pytest.raises(LostConnectionError):
                await waiting


async def test_the_node_finishes_a_request_whose_caller_was_cancelled(tmp_path: Path) -> None:
    claim, has_begun, may_go_on = bytes(16), asyncio.Event(), asyncio.Event()
    finished = asyncio.Event()

    async def slowly(*args: object) -> None:
        has_begun.set()
        await may_go_on.wait()
        finished.set()

    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        ann.link.shortcut = network.answer("ann")
        with mock.patch("capsa.node.store.collector.ActivePuts.forget_recorded", slowly):
            caller = asyncio.ensure_future(ann.link.ask(c.OpenPuts((bytes(32),), (claim,))))
            await has_begun.wait()
            caller.cancel()
            await asyncio.wait([caller])
            may_go_on.set()
            async with asyncio.timeout(60):
                await finished.wait()


async def test_an_error_reaches_the_caller_and_leaves_the_session_open(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        ann.link.shortcut = network.answer("ann")
        _, _, session = await ann.link.call(c.TakeHeadLock())
        with pytest.raises(FormatError):
            await ann.link.ask(c.CommitBlocks(b"no claim part"), [b"block"])
        await ann.link.ask_on(session, c.FreeHeadLock())


async def test_neither_end_of_a_session_is_idle_while_a_request_runs(tmp_path: Path) -> None:
    """A session is retired after a day, and then closed as soon as it is idle."""
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as outside:
        await outside.link.ask(c.TakeHeadLock())
        async with network.client("ann") as inside:
            inside.link.shortcut = network.answer("ann")
            with mock.patch.object(
                Session, "handle_directly", autospec=True, side_effect=Session.handle_directly
            ) as spy:
                _, _, session = await inside.link.call(c.FreeHeadLock())
            ends = session, spy.call_args.args[0]
            waiting = asyncio.ensure_future(inside.link.ask_on(session, c.TakeHeadLock()))
            await inside.link.ask(c.Greet())
            were_idle = [end.idle for end in ends]
            await outside.link.ask(c.FreeHeadLock())
            await waiting
            assert (were_idle, [end.idle for end in ends]) == ([False, False], [True, True])
