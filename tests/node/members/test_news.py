"""News is passed on to each member at its own pace: the gossiper by itself, with two, of whom one never answers."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from capsa.core.gossip.sync import Learned
from capsa.core.ids import NodeId
from capsa.core.messages import Message, Sync
from capsa.core.peers.failure_detector import TickResult
from capsa.core.signatures import Signed, encode_signed
from capsa.errors import CapsaError, DeadlineError
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.peers.disks import PeerDisks
from capsa.node.periodic import Ticks
from capsa.testing.world.loop import run
from capsa.testing.world.members import TIMING
from tests.node.stubs import stub_context


class Peer:
    """A session with a member, and what it was told."""

    def __init__(self, number: int, *, deaf: bool) -> None:
        self.peer = SimpleNamespace(node=NodeId(bytes([number]) * 32), admitted=True)
        self.dialled = True
        self.hello = None
        self.remote = "somewhere"
        self.calls = 0
        self.heard: set[bytes] = set()
        self._deaf = deaf
        self.ended = False

    async def call(self, message: Message, *, timeout: float) -> Any:
        assert isinstance(message, Sync)
        self.calls += 1
        if self._deaf:
            await asyncio.sleep(timeout)
            raise DeadlineError("No answer came.")
        await asyncio.sleep(0.1)
        self.heard.update(message.statements)
        return SimpleNamespace(body=Sync())

    def abort(self, error: CapsaError) -> None:
        self.ended = True


class Scene:
    """What a gossiper works with: it knows what it has been told so far, and never pings."""

    def __init__(self, *peers: Peer) -> None:
        self.known: list[bytes] = []
        self.revoked: set[NodeId] = set()
        self.sessions = {peer.peer.node: peer for peer in peers}
        parts: dict[str, Any] = {
            "context": stub_context(SimpleNamespace(node=bytes(32), timing=TIMING, bootstrap=(), named=())),
            "pool": SimpleNamespace(sessions=self.sessions),
            "members": SimpleNamespace(
                admitted=False,
                table=SimpleNamespace(
                    allow_probing=lambda node: None,
                    tick=lambda now, connected: TickResult([], []),
                    heard=lambda node, now: None,
                    probing=False,
                    next_deadline=lambda now: now,
                ),
                ticks=Ticks(TIMING.tick),
                roster=SimpleNamespace(owner_of=lambda node: None if node in self.revoked else node),
                gossip=SimpleNamespace(compare=Sync, offers=lambda reply: [Sync()]),
                answer=lambda sync: Sync(statements=tuple(self.known)),
                save=None,
                absorb=self.absorb,
            ),
            "links": SimpleNamespace(
                connected=lambda: sorted(self.sessions), changed=lambda: None, session=self.session, ask=self.ask
            ),
        }
        self.gossiper = Gossiper(**parts, disks=PeerDisks(parts["pool"], TIMING))

    async def absorb(self, sync: Sync) -> Learned:
        return Learned()

    async def session(self, node: NodeId) -> Peer:
        return self.sessions[node]

    async def ask(self, node: NodeId, request: Message) -> Message:
        return (await self.sessions[node].call(request, timeout=TIMING.ask)).body

    def learn(self, number: int) -> None:
        signed = Signed("noise", bytes(32), bytes(32), number.to_bytes(4, "big"), bytes(64))
        self.known.append(encode_signed(signed))
        self.gossiper.pass_on(Learned(statements=(signed,)), None)


@pytest.mark.gate
def test_who_never_answers_keeps_no_news_from_others_and_lets_none_pile_up() -> None:
    async def main() -> None:
        quick, deaf = Peer(1, deaf=False), Peer(2, deaf=True)
        scene = Scene(quick, deaf)
        running = asyncio.ensure_future(scene.gossiper.run())
        for number in range(100):
            scene.learn(number)
            await asyncio.sleep(0.05)
        await asyncio.sleep(1)
        assert quick.heard == set(scene.known)
        await asyncio.sleep(TIMING.ask)
        calls = quick.calls + deaf.calls
        await asyncio.sleep(1000)
        assert quick.calls + deaf.calls == calls
        running.cancel()
        await asyncio.wait([running])

    run(main())


def test_the_session_of_who_is_put_out_ends_with_the_news_of_it() -> None:
    async def main() -> None:
        member, revoked = Peer(1, deaf=False), Peer(2, deaf=False)
        scene = Scene(member, revoked)
        scene.learn(1)
        assert (member.ended, revoked.ended) == (False, False)
        scene.revoked.add(revoked.peer.node)
        scene.learn(2)
        assert (member.ended, revoked.ended) == (False, True)

    run(main())


def test_what_a_peer_does_not_keep_is_told_once_an_exchange() -> None:
    async def main() -> None:
        full = Peer(1, deaf=False)
        scene = Scene(full)
        scene.known.append(b"of no use to it")
        running = asyncio.ensure_future(scene.gossiper.run())
        scene.gossiper.opened(full)  # type: ignore[arg-type]
        await asyncio.sleep(3)
        assert full.calls == 3  # sums, names, and what it seems to lack
        running.cancel()
        await asyncio.wait([running])

    run(main())
