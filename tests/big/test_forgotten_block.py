"""A real node loses one block of a thousand and does not know it: the home notices when they meet, and sends it."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.core.claims import ClaimPart
from capsa.core.ids import NetworkId
from capsa.core.signatures import decode_signed
from capsa.frontends.cli.demo.processes import run_well
from capsa.stores.disk import SystemDisk
from capsa.stores.segments import SegmentStore
from tests.big.network import HOLDERS, HOME, running, wait_for

FILES = 1000


async def forget_block(root: Path) -> None:
    """Take one block out of the index of a node that does not run."""
    workers = ThreadWorkers()
    store = SegmentStore(SystemDisk(root), workers=workers, clock=SystemClock(), entropy=SystemEntropy())
    await store.open()
    signed = max([await store.part(digest) for digest in await store.parts()], key=len)
    part = ClaimPart.parse(signed, NetworkId(decode_signed(signed).network))
    [block, *_] = await store.claimed([block for block, _, _ in part.blocks])
    await store.give_up([block], part.owner, [item.claim for item in part.items])
    await store.close()
    workers.close()


@pytest.mark.big
def test_a_home_sends_a_block_that_a_holder_lost_unnoticed(room: Path) -> None:
    source = room / "files"
    source.mkdir()
    for number in range(FILES):
        (source / str(number)).write_bytes(number.to_bytes(4, "big") * 500)
    with running(room / "homes") as network:
        run_well(network.root(HOME), "put", "-r", str(source))
        holder = network.root(HOLDERS[0])
        whole = run_well(holder, "status").last["bytes"]
        network.nodes[HOLDERS[0]].stop()
        asyncio.run(forget_block(holder))
        network.nodes[HOME].stop()  # or it may send the block before the loss is seen here
        network.start(HOLDERS[0]).wait_ready()
        assert run_well(holder, "status").last["bytes"] < whole
        network.start(HOME).wait_ready()
        wait_for(holder, "status", lambda told: told["bytes"] == whole)
