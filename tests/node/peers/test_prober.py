"""Nodes of a network that counts as large, since each pings no more than one other: they probe, and pass on rumours."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.core.messages import Ping, Sync
from capsa.core.peers.failure_detector import Settings
from capsa.core.peers.probes import ProbeSettings
from capsa.core.peers.rumours import ProbedFor, ProbeFor, ProbePing, Rumour, is_proven_alive
from capsa.errors import NotFoundError
from capsa.node.members import membership
from capsa.node.peers import prober
from tests.node.liar import lying
from tests.node.network import Network, live, noise, until, write

NAMES = "ann bob cid dan eve"
QUICK = ProbeSettings(
    every_s=0.1, answer_s=0.3, helped_s=0.5, recent_s=0.5, suspected=5.0, alone=2.0, refute_every_s=0.1
)


@pytest.fixture(autouse=True)
def _large(monkeypatch: pytest.MonkeyPatch) -> None:
    """Four others are too many to ping them all, and sessions are closed soon."""
    monkeypatch.setattr(membership, "Settings", lambda: Settings(direct_max=1, probes=QUICK))
    monkeypatch.setattr(prober, "IDLE_MAX", 0)
    monkeypatch.setattr(prober, "IDLE_SECONDS", 0.2)


async def all_judge(network: Network, name: str, *, there: bool) -> None:
    """Wait until all others say the same of a node."""
    for other in set(NAMES.split()) - {name}:
        async with network.client(other) as client:

            async def agrees() -> bool:
                return (name in await client.alive()) is there

            await until(agrees)


@pytest.mark.gate
async def test_all_learn_who_went_away_and_who_came_back(tmp_path: Path) -> None:
    async with live(tmp_path, NAMES) as network:
        await network.acquainted(*NAMES.split())
        await network.down("dan")
        await all_judge(network, "dan", there=False)
        await network.up("dan")
        await all_judge(network, "dan", there=True)


@pytest.mark.full
async def test_files_are_kept_and_found_though_sessions_come_and_go(tmp_path: Path) -> None:
    async with live(tmp_path, NAMES) as network:
        async with network.client("ann") as ann:
            stored = await ann.put(write(tmp_path / "file", noise(20_000)), "file", copies=3)
            assert stored.durable == 4
        await network.down("ann")
        async with network.client("eve") as eve:
            assert await eve.get(stored, tmp_path / "back") == noise(20_000)


@pytest.mark.gate
async def test_a_node_is_probed_for_others_whatever_its_version(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network, lying(network, "old") as old, lying(network, "eye") as eye:
        await old.ask("ann", Ping())
        nonce = bytes(16)
        reply = await eye.ask("ann", ProbeFor(network.node("bob"), nonce))
        assert reply.reached
        assert is_proven_alive(network.node("bob"), eye.config.network, nonce, reply.proof)
        assert await eye.ask("ann", ProbeFor(old.node, nonce)) == ProbedFor(True)
        await network.down("bob")
        assert await eye.ask("ann", ProbeFor(network.node("bob"), nonce)) == ProbedFor(False)
        for nobody in (bytes(32), network.node("ann")):
            with pytest.raises(NotFoundError):
                await eye.ask("ann", ProbeFor(nobody, nonce))


@pytest.mark.full
async def test_what_another_did_not_sign_is_not_passed_on(tmp_path: Path) -> None:
    async with live(tmp_path, NAMES) as network, lying(network, "eye") as eye:
        marks = (await eye.ask("ann", Sync())).record_marks
        (incarnation,) = (mark.incarnation for mark in marks if mark.node == network.node("bob"))
        forged = [Rumour(network.node("bob"), incarnation, network.node(name), bytes(64)) for name in ("cid", "dan")]
        reply = await eye.ask("ann", ProbePing(tuple(forged)))
        assert not set(forged) & set(reply.rumours)
