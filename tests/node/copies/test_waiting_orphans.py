"""How often a node looks at files whose home is gone, when some of their copies cannot be made."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

import apsw
import pytest

from capsa.core.copies.holder_status import HolderStatus
from capsa.core.ids import NodeId
from capsa.node.copies.orphans import OrphanRepair, Shortage
from capsa.node.settings import Timing
from capsa.node.state.tables import State
from capsa.testing.world.sources import SeededEntropy
from capsa.testing.world.world import World, simulate
from tests.node.stubs import stub_context
from tests.stores.rigs import InlineWorkers

PARTS = [number.to_bytes(32, "big") for number in range(100)]
HOUR = 3600.0


class Scarce:
    """A network with too few nodes for all copies."""

    def __init__(self) -> None:
        self.asked = 0
        self.waiting = True
        self.takers = {NodeId(bytes(32))}
        self.vanished = False
        self.left: dict[bytes, int] = {}
        """Parts that lack copies which can be made, and how many copies are left."""

    async def find(self, digest: bytes, *, as_first: bool) -> Shortage:
        """Nothing can be sent."""
        self.asked += 1
        part: Any = SimpleNamespace(digest=digest, owner=bytes(32), blocks=(), shared=frozenset())
        receivers = dict.fromkeys(self.takers, ()) if digest in self.left else {}
        return Shortage(part, receivers, self.left.get(digest, 2), {}, unsure=False, waiting=self.waiting)

    async def send(self, delivery: Any, planned: Any, refusals: object) -> None:
        """Make the copies of a part."""
        if planned:
            del self.left[delivery.part.digest]

    async def parts(self) -> list[bytes]:
        """All claim parts."""
        return PARTS

    async def parts_sharing(self, digest: bytes, blocks: object) -> list[bytes]:
        return []


def orphan_repair(scarce: Scarce, state: State) -> OrphanRepair:
    """The repair of a node that holds `PARTS`, while one other node is lost for good."""
    peers: Any = SimpleNamespace(
        links=None,
        members=SimpleNamespace(roster=SimpleNamespace(owners_without=lambda nodes: ())),
        liveness=SimpleNamespace(
            holders=lambda: {NodeId(bytes([2]) * 32): HolderStatus.LOST}, vanished=lambda: scarce.vanished
        ),
    )
    sender: Any = SimpleNamespace(takers=lambda refusals: set(scarce.takers), send=scarce.send)
    config = SimpleNamespace(node=None, timing=Timing(), repair_share=0.2, serving=True)
    entropy, workers = SeededEntropy(0, "orphans"), InlineWorkers()
    context = stub_context(config, store=scarce, segments=scarce, state=state, entropy=entropy, workers=workers)
    repair = OrphanRepair(context, peers, survey=None, sender=sender, releases=None)
    repair._find = scarce.find
    return repair


async def live(repair: OrphanRepair, seconds: float) -> None:
    """Run it for a while."""
    await repair.open()
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await repair.run()


@pytest.mark.gate
def test_all_files_are_looked_at_again_only_once_another_node_takes_blocks() -> None:
    async def main(world: World) -> None:
        scarce = Scarce()
        async with asyncio.TaskGroup() as group:
            running = group.create_task(orphan_repair(scarce, State(apsw.Connection(":memory:"))).run())
            await asyncio.sleep(24.5 * HOUR)
            assert len(PARTS) < scarce.asked <= len(PARTS) + 24 * 8
            before = scarce.asked
            scarce.takers.add(NodeId(bytes([1]) * 32))
            await asyncio.sleep(60)
            assert scarce.asked - before == len(PARTS)
            running.cancel()

    simulate(main, 0)


def test_a_restart_looks_at_all_files_only_if_copies_still_lacked() -> None:
    async def main(world: World) -> None:
        state, scarce = State(apsw.Connection(":memory:")), Scarce()
        for waiting, looks in ((True, {len(PARTS)}), (False, {len(PARTS)}), (False, range(1, 9))):
            scarce.waiting, scarce.asked = waiting, 0
            await live(orphan_repair(scarce, state), 60)
            assert scarce.asked in looks

    simulate(main, 0)


def test_a_node_that_may_be_cut_off_copies_only_what_has_no_other_copy() -> None:
    async def main(world: World) -> None:
        scarce = Scarce()
        scarce.waiting, scarce.vanished, scarce.left = False, True, {PARTS[0]: 1, PARTS[1]: 2}
        async with asyncio.TaskGroup() as group:
            running = group.create_task(orphan_repair(scarce, State(apsw.Connection(":memory:"))).run())
            await asyncio.sleep(0.9 * HOUR)
            assert scarce.left == {PARTS[1]: 2}
            scarce.vanished = False
            await asyncio.sleep(HOUR)
            assert not scarce.left
            running.cancel()

    simulate(main, 0)
