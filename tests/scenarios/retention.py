"""Store retained blocks, release them, and count where they stay."""

from __future__ import annotations

import asyncio

from capsa.client.scan.jobs import PutOptions
from capsa.core.claims import make_release
from capsa.core.control.commands import EndClaims
from capsa.testing.world.sources import START
from tests.scenarios.departures import Members
from tests.scenarios.removals import claim_of

RETAINED_SECONDS = 10_000


async def put_and_release(members: Members) -> set[bytes]:
    """Put a retained file of Ann's, and release its claim, though the catalog has it; return its blocks."""
    options = PutOptions(retain_until=int(START) + RETAINED_SECONDS)
    await members.grid.put("ann", {"film": members.world.rng.randbytes(60_000)}, options)
    claim, ann = await claim_of(members.grid, "ann", "film"), members.grid.members["ann"]
    blocks = {
        bytes(block) for promise in members.promises.claimed() if promise.claim == claim for block in promise.blocks
    }
    note = make_release(ann.keys.signing, members.grid.network, [claim])
    await members.grid.run("ann", lambda client: client.link.ask(EndClaims(note.signed)))
    await asyncio.sleep(30)  # the others are told
    return blocks


def held(members: Members, name: str) -> set[bytes]:
    """What lies on a member's disk."""
    return set(members.disk_records.records(members.grid.host(name)))
