"""How long the spare one of two sessions with a peer lasts, on virtual time."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

import pytest

from capsa.core.messages import Ping
from capsa.errors import LostConnectionError
from capsa.net.session import RETIRE_GRACE_SECONDS, Session
from capsa.testing.world.loop import run
from tests.net.cast import make_pool, running
from tests.net.memory_network import MemoryNetwork

BUSY, QUIET = 0.7, 1.5
"""Seconds between two requests."""


@asynccontextmanager
async def spare_session(dials: str) -> AsyncIterator[Session]:
    """The end at `a` of the session that does not stay, when the nodes named in `dials` have dialled in turn."""
    made: list[Session] = []

    def make_session(*parts: Any) -> Session:
        made.append(Session(*parts))
        return made[-1]

    network = MemoryNetwork()
    pools = {"a": make_pool("a", network, make_session=make_session), "b": make_pool("b", network)}
    async with running(*pools.values()):
        for name, pool in pools.items():
            await pool.listen(f"memory:{name}")
        for name in dials:
            await pools[name].dial("memory:b" if name == "a" else "memory:a")
        [spare] = [session for session in made if session.retiring]
        yield spare


async def seconds_of_use(session: Session, pause: float) -> float:
    """Ask again and again; return how long it took until the session ended."""
    loop = asyncio.get_running_loop()
    began = loop.time()
    for _ in range(100):
        with suppress(LostConnectionError, TimeoutError):
            await session.call(Ping(), timeout=5)
            await asyncio.wait_for(session.wait_closed(), pause)
        if session.closed:
            break
    return loop.time() - began


@pytest.mark.parametrize(("pause", "lasts"), [(BUSY, RETIRE_GRACE_SECONDS), (QUIET, 1)], ids=["busy", "quiet"])
@pytest.mark.parametrize("dials", ["aa", "ab", "ba"])
def test_it_lasts_while_it_is_busy_and_no_longer_than_its_grace(dials: str, pause: float, lasts: float) -> None:
    async def main() -> None:
        async with spare_session(dials) as session:
            assert await seconds_of_use(session, pause) == pytest.approx(lasts, abs=0.1)

    run(main())


def test_its_use_does_not_keep_it_once_it_has_another_reason_to_retire() -> None:
    """A revoked peer, for example, cannot keep it open by asking."""

    async def main() -> None:
        async with spare_session("aa") as session:
            session.retire()
            session.retire(spare=True)
            assert await seconds_of_use(session, BUSY) == pytest.approx(1, abs=0.1)

    run(main())
