"""What the others keep for an owner who was revoked: all of it for a while, then what is retained, then nothing."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.members import publish
from capsa.core.keys import Ed25519Key
from capsa.core.members.statements import admit, digest, invite, join, revoke
from capsa.core.signatures import Signed, encode_signed
from capsa.testing.world.members import TIMING
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate
from tests.scenarios.short_bins import BIN, ROUND, YEAR, ShortBinNetwork
from tests.variants import few

KEPT = 200.0
OTHERS = ["ann", "cat", "dan"]


class Outcasts(ShortBinNetwork):
    """A network founded by Ann. Cat has invited Eve, whose files lie there until Cat revokes her."""

    def __init__(self, world: World) -> None:
        super().__init__(world, ["ann", "cat", "dan"], copies=3)
        one_time = Ed25519Key(bytes(32))
        cat = self.grid.members["cat"].keys.signing
        grant = invite(cat, self.grid.network, one_time=one_time.public, created=int(START))
        self.grid.add(self.grid.newcomer("eve", (encode_signed(grant), one_time), via="ann"))
        self.home = "eve"
        for name in [*OTHERS, "eve"]:
            timing = replace(TIMING, tick=4.0, sync=30.0, collect=ROUND, bin=BIN, former=KEPT)
            self.grid.change(name, timing=timing)

    async def begin(self) -> None:
        """Start all, Cat first: she has to be a member when Eve shows her invite."""
        self.grid.start(*OTHERS)
        await self.grid.wait_connected(*OTHERS)
        self.grid.start("eve")
        await self.grid.wait_connected()

    async def revoke(self) -> None:
        eve = self.grid.members["eve"].keys.owner
        cat = self.grid.members["cat"].keys.signing
        await self._publish(revoke(cat, self.grid.network, subject=eve, created=int(START)))

    async def let_in(self) -> None:
        """Ann invites Eve, who accepts, and Ann's node admits her."""
        ann, eve, network = self.grid.members["ann"], self.grid.members["eve"], self.grid.network
        one_time = Ed25519Key(bytes([1]) * 32)
        joining = join(one_time, eve.keys.signing, network, created=int(START))
        await self._publish(
            invite(ann.keys.signing, network, one_time=one_time.public, created=int(START)),
            joining,
            admit(ann.device, network, join_digest=digest(joining), owner=eve.keys.owner, admitted=int(START)),
        )

    async def _publish(self, *statements: Signed) -> None:
        await self.grid.run("ann", lambda client: publish(client.link, statements))

    async def left(self, blocks: list[bytes]) -> int:
        """How many copies of the blocks the others have."""
        return sum([await self.held(name, blocks) for name in OTHERS])


@pytest.mark.safety
@pytest.mark.parametrize("trouble", few(["clocks", "restarts"]))
def test_a_revoked_owners_files_are_deleted_only_after_the_grace_period_and_their_retention(trouble: str) -> None:
    async def main(world: World) -> None:
        net = Outcasts(world)
        await net.begin()
        kept, retained = net.new_blocks(), net.new_blocks()
        await net.keep(kept)
        await net.keep(retained, retain_until=int(START) + 600)
        await net.revoke()
        revoked_at = asyncio.get_running_loop().time()
        assert (await net.grid.put("eve", {"new": b"new"}))["new"].durable == 1
        if trouble == "clocks":
            net.clock("cat", YEAR)
            await asyncio.sleep(KEPT / 3)
            net.clock("cat", 0)
            net.clock("dan", -YEAR)
            await asyncio.sleep(KEPT / 3)
            net.clock("dan", 0)
        else:
            for _ in range(4):
                await asyncio.sleep(KEPT / 6)
                for name in OTHERS:
                    await net.grid.host(name).restart()
        await asyncio.sleep(revoked_at + KEPT + BIN - ROUND - asyncio.get_running_loop().time())
        assert await net.left(kept) == await net.left(retained) == 9, "not before their time"
        await asyncio.sleep(KEPT + 4 * ROUND)
        assert await net.left(kept) == 0
        assert await net.left(retained) == 9
        await asyncio.sleep(600)
        assert await net.left(retained) == 0

    simulate(main, 1)


@pytest.mark.full
@pytest.mark.parametrize("in_time", [True, False], ids=["in time", "while all lies in the bin"])
def test_who_is_let_in_again_finds_everything(in_time: bool) -> None:
    async def main(world: World) -> None:
        net = Outcasts(world)
        await net.begin()
        kept = net.new_blocks()
        await net.keep(kept)
        await net.revoke()
        await asyncio.sleep(KEPT - 2 * ROUND if in_time else KEPT + 3 * ROUND)
        binned = sum([await net.bins(name) for name in OTHERS])
        assert binned == (0 if in_time else 9)
        await net.let_in()
        await asyncio.sleep(KEPT + 2 * BIN)
        assert await net.left(kept) == 9
        assert sum([await net.bins(name) for name in OTHERS]) == 0
        await net.grid.wait_connected()
        await net.grid.wait_replicated("eve", within=60.0)

    simulate(main, 1)
