"""Whether others can connect to a node, as its members found out."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsa.core.messages import DialBack, DialledBack, Message
from capsa.net.rpc import Reply
from capsa.node.peers.reachability import ASK_AGAIN_SECONDS, Reachability
from capsa.node.settings import Timing
from capsa.testing.world.loop import run
from tests.node.network import Network, live, until
from tests.node.stubs import stub_context


async def reachable(network: Network, name: str, expected: str) -> None:
    """Wait until a node says this of itself."""
    async with network.client(name) as client:

        async def said() -> bool:
            return (await client.status()).reachable == expected

        await until(said)


@pytest.mark.gate
async def test_a_node_that_only_dialled_is_dialled_back(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben") as network:
        await reachable(network, "ben", "yes")


@pytest.mark.gate
async def test_a_node_that_advertises_a_closed_port_is_told(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as held:
        address = f"tcp://127.0.0.1:{held.getsockname()[1]}"
    async with live(tmp_path, "ann") as network:
        await network.up("ben", advertise=(address,))
        await reachable(network, "ben", "no")


class Member:
    """A session with a member that answers whether it can connect to this node, and notes that it was asked."""

    def __init__(
        self,
        works: bool | None,
        *,
        remote: str = "tcp://192.168.1.2:4747",
        dialled: bool = True,
    ) -> None:
        self.works = works
        self.remote = remote
        self.dialled = dialled
        self.asked = 0

    async def call(self, message: Message, *, timeout: float) -> Reply:
        assert message == DialBack()
        self.asked += 1
        return Reply(DialledBack(self.works), memoryview(b""))


OUTSIDE = "tcp://8.8.8.8:4747"


@pytest.mark.parametrize(
    ("members", "expected", "asked"),
    [
        ([], "unknown", []),
        ([Member(None), Member(True), Member(True)], "yes", [1, 1, 0]),
        ([Member(False), Member(None)], "no", [1, 1]),
        ([Member(False), Member(False), Member(False), Member(True)], "no", [1, 1, 1, 0]),
        ([Member(True), Member(False, remote=OUTSIDE)], "no", [0, 1]),
        ([Member(True, remote="wss://8.8.8.8:443/capsa")], "unknown", [0]),
        ([Member(True, remote="relay://a/b"), Member(True, remote="relay://a/b", dialled=False)], "unknown", [0, 0]),
        ([Member(False), Member(False, dialled=False)], "unknown", [0, 0]),
    ],
)
def test_which_members_are_asked(members: list[Member], expected: str, asked: list[int]) -> None:
    """One that dialled this node proves it; `opened` is told of that."""

    async def main() -> None:
        reachability = among(members)
        asking = asyncio.create_task(reachability.run())
        await asyncio.sleep(1)
        assert (reachability.state(), [member.asked for member in members]) == (expected, asked)
        asking.cancel()

    run(main())


def among(members: list[Member]) -> Reachability:
    """Return what a node knows that has sessions with these."""
    sessions = {bytes([number]): member for number, member in enumerate(members)}
    for node, member in sessions.items():
        member.peer = SimpleNamespace(node=node)  # type: ignore[attr-defined]
    config: Any = SimpleNamespace(serving=True, dialable=True, timing=Timing())
    return Reachability(
        stub_context(config), pool=cast(Any, SimpleNamespace(sessions=sessions)), members=cast(Any, None)
    )


def test_members_are_asked_seldom_and_anew_in_another_network() -> None:
    member = Member(True)

    async def main() -> None:
        reachability = among([member])
        asking = asyncio.create_task(reachability.run())
        await asyncio.sleep(3 * 3600 + 1)
        assert member.asked == 1 + 3 * 3600 / ASK_AGAIN_SECONDS
        member.works, asked = None, member.asked
        reachability.moved()
        assert reachability.state() == "unknown"
        await asyncio.sleep(1)
        assert (reachability.state(), member.asked) == ("unknown", asked + 1)
        await asyncio.sleep(24 * 3600)
        assert member.asked < asked + 24 * 3600 / ASK_AGAIN_SECONDS + 20
        asking.cancel()

    run(main())
