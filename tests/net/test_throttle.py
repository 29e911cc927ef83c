"""The limits of a node hold for all its connections together, which share them fairly. Time is virtual."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.messages import Message, Ping, Pong, Put, PutDone
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.net.throttle import RateLimit, limit_transports
from capsa.testing.world.loop import run
from tests.net.cast import make_pool, running
from tests.net.memory_network import MemoryNetwork

RATE = 100_000
BLOCKS, BLOCK = 12, bytes(500_000)
OTHERS = "bcd"


async def keep(session: Session, message: Message, payload: memoryview) -> Answer:
    return (Pong(message.incarnation), ()) if isinstance(message, Ping) else (PutDone(), ())


class Traffic:
    """Blocks that travel between node a, which is limited, and the others, all at once."""

    def __init__(self, direction: str, rate: int | RateLimit = RATE) -> None:
        network = MemoryNetwork()
        limit = {"upload": 0, "download": 0, direction: rate}
        self.sends = direction == "upload"
        self.node = make_pool("a", limit_transports({"memory": network}, **limit)["memory"], keep)
        self.others = [make_pool(name, network, keep) for name in OTHERS]
        self.ended: list[float] = []
        self.answered: list[float] = []
        """How long the pings took that were sent at the same time."""

    async def flow(self) -> None:
        async with running(self.node, *self.others):
            await self.node.listen("memory:a")
            async with asyncio.TaskGroup() as tasks:
                for name, other in zip(OTHERS, self.others, strict=True):
                    tasks.create_task(self._talk(name, other))

    async def _talk(self, name: str, other: Pool) -> None:
        await other.listen(f"memory:{name}")
        session = await (self.node.dial(f"memory:{name}") if self.sends else other.dial("memory:a"))
        async with asyncio.TaskGroup() as tasks:
            pings = tasks.create_task(self._ping(session))
            async with asyncio.TaskGroup() as puts:
                for _ in range(BLOCKS // len(OTHERS)):
                    puts.create_task(session.call(Put(bytes(16), (bytes(32),), (1,)), (BLOCK,), timeout=30))
            pings.cancel()
        self.ended.append(asyncio.get_running_loop().time())

    async def _ping(self, session: Session) -> None:
        loop = asyncio.get_running_loop()
        while True:
            asked = loop.time()
            await session.call(Ping(1), timeout=30)
            self.answered.append(loop.time() - asked)
            await asyncio.sleep(0.5)


@pytest.mark.gate
def test_a_limit_comes_and_goes_in_open_sessions() -> None:
    limit = RateLimit(0)

    class Changed(Traffic):
        async def _ping(self, session: Session) -> None:
            limit.change(RATE)
            asyncio.get_running_loop().call_later(20, limit.change, 0)
            await super()._ping(session)

    traffic = Changed("upload", limit)
    run(traffic.flow())
    assert all(20 <= ended < 21 for ended in traffic.ended)
    assert max(traffic.answered) < 0.5


@pytest.mark.gate
@pytest.mark.parametrize("direction", ["upload", "download"])
def test_all_sessions_together_keep_to_the_limit_and_share_it(direction: str) -> None:
    traffic = Traffic(direction)
    run(traffic.flow())
    expected = BLOCKS * len(BLOCK) / RATE
    assert all(0.95 * expected < ended < 1.05 * expected for ended in traffic.ended)


@pytest.mark.gate
def test_small_messages_wait_for_little_of_what_is_sent() -> None:
    traffic = Traffic("upload")
    run(traffic.flow())
    assert max(traffic.answered) < 0.5


@pytest.mark.gate
def test_small_messages_wait_less_once_the_line_proved_slow() -> None:
    """Then less is written at once. What the connections themselves hold, 256 KiB each, still comes first."""
    traffic = Traffic("download")
    run(traffic.flow())
    assert max(traffic.answered[2 * len(OTHERS) :]) < 9
