"""Sessions over every transport, protected and plain, pass the public suite."""

from __future__ import annotations

import asyncio
import gc
import weakref
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from capsa.core.messages import Message, Ping, Put
from capsa.errors import LostConnectionError, NoSpaceError
from capsa.net.local import CommandServer, connect
from capsa.net.session import Session
from capsa.net.transports.unix import UnixTransport
from capsa.testing.sessions import MESSAGES, SESSION_CHECKS, Joiner, SessionCheck, echo
from capsa.testing.transports import pattern
from tests.net.all_transports import TRANSPORTS, TransportMaker
from tests.net.cast import Trickle, joined_by_control, joined_by_pools
from tests.net.memory_network import MemoryNetwork
from tests.variants import few


def _by_transport(maker: TransportMaker, folder: Path) -> Joiner:
    return partial(joined_by_pools, *maker(folder))


JOINERS: dict[str, Callable[[Path], Joiner]] = {
    **{f"pools over {scheme}": partial(_by_transport, maker) for scheme, maker in TRANSPORTS.items()},
    "control over unix": lambda folder: partial(joined_by_control, UnixTransport(), f"unix:{folder / 'sock'}"),
    "pools over memory": lambda folder: partial(joined_by_pools, MemoryNetwork(), "memory:far"),
    "control over memory": lambda folder: partial(joined_by_control, MemoryNetwork(), "memory:control"),
}


@pytest.mark.parametrize("joiner", few(JOINERS))
@pytest.mark.parametrize("check", SESSION_CHECKS, ids=lambda check: check.__name__)
async def test_sessions_keep_their_contract(
    check: SessionCheck, joiner: Callable[[Path], Joiner], tmp_path: Path
) -> None:
    await check(joiner(tmp_path))


@pytest.mark.parametrize("join", [joined_by_pools, joined_by_control])
@pytest.mark.parametrize("size", few([4099, 7, 1], 2))
async def test_bytes_may_come_in_any_portions(join: Callable[..., Joiner], size: int) -> None:
    joiner: Joiner = partial(join, Trickle(MemoryNetwork(), size), "memory:far")  # type: ignore[assignment]
    async with joiner(echo, echo) as (near, far):
        for session in (near, far):
            payload = pattern(1000 * min(size, 100) + 20_000)
            reply = await session.call(Put(bytes(16), (bytes(32),), (1,)), (payload,), timeout=30)
            assert reply.payload == payload


async def test_a_connection_that_comes_as_the_control_channel_ends_is_ended_too() -> None:
    network = MemoryNetwork()
    control = CommandServer(echo, MESSAGES)
    async with asyncio.TaskGroup() as tasks:
        ending = tasks.create_task(control.run())
        await control.listen(network, "memory:control")
        ending.cancel()  # it hears of that only after it has accepted one more
        session = await connect(network, "memory:control", MESSAGES)
        with pytest.raises(LostConnectionError):
            await session.call(Ping(), timeout=10)


async def test_a_refused_payload_is_not_kept_until_the_collector_comes() -> None:
    async def refuse(session: Session, message: Message, payload: memoryview) -> tuple[Message, Sequence[bytes]]:
        raise NoSpaceError("This disk is full.")

    async def send(session: Session) -> weakref.ref[memoryview]:
        payload = memoryview(bytes(100_000))
        with suppress(NoSpaceError):
            await session.call(Put(bytes(16), (bytes(32),), (1,)), (payload,), timeout=30)
        return weakref.ref(payload)

    async with joined_by_control(MemoryNetwork(), "memory:control", refuse, refuse) as (near, _):
        gc.disable()
        try:
            payload = await send(near)
            await asyncio.sleep(0)  # the loop's own step that woke us knows the answer
            assert payload() is None
        finally:
            gc.enable()
