"""A simulated network whose bins last two minutes."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from capsa.core.claims import ClaimItem, make_part, make_release
from capsa.core.control import commands as c
from capsa.core.control import status as q
from capsa.core.ids import ClaimId, block_id
from capsa.testing.world.members import BRISK, Grid, SimulatedClient
from capsa.testing.world.world import World

YEAR = 365 * 86400
BIN = 120.0
ROUND = 20.0


class ShortBinNetwork:
    """A network whose members collect often what lay in the bin for two minutes, and claims of the first one's."""

    def __init__(self, world: World, names: Sequence[str], *, copies: int = 2) -> None:
        self.world = world
        self.grid = Grid(world, names, copies=copies)
        self.names = names
        self.home = names[0]
        self._copies = copies
        self._claims = 0
        for name in names:
            self.grid.change(name, timing=replace(BRISK, tick=4.0, sync=30.0, collect=ROUND, bin=BIN))

    def clock(self, name: str, offset: float) -> None:
        """Set a machine's clock wrong by so many seconds, from now on."""
        self.grid.host(name).clock.offset = offset

    def new_blocks(self, count: int = 3) -> list[bytes]:
        """Blocks that nobody has."""
        return [self.world.rng.randbytes(self.world.rng.randint(100, 3000)) for _ in range(count)]

    async def keep(self, blocks: Sequence[bytes], *, retain_until: int = 0, copies: int | None = None) -> ClaimId:
        """Put blocks under a claim of their own, as a command would."""
        copies = self._copies if copies is None else copies
        self._claims += 1
        claim = ClaimId(self._claims.to_bytes(16, "big"))
        member = self.grid.members[self.home]
        ids, sizes = tuple(block_id(block) for block in blocks), tuple(len(block) for block in blocks)
        item = ClaimItem(claim, copies, retain_until, ids, sizes)
        part = make_part(member.keys.signing, self.grid.network, member.device.node, 0, [item])

        async def work(client: SimulatedClient) -> None:
            await client.link.ask(c.StoreBlocks(claim, copies, ids, sizes), blocks)
            await client.link.ask(c.Commit(part.signed))

        await self.grid.run(self.home, work)
        return claim

    async def release(self, *claims: ClaimId) -> None:
        note = make_release(self.grid.members[self.home].keys.signing, self.grid.network, claims)

        async def work(client: SimulatedClient) -> None:
            await client.link.ask(c.EndClaims(note.signed))

        await self.grid.run(self.home, work)

    async def empty_bin(self, name: str) -> c.BinEmptied:
        async def work(client: SimulatedClient) -> c.BinEmptied:
            return await client.link.ask(c.EmptyBin())

        return await self.grid.run(name, work)

    async def held(self, name: str, blocks: Sequence[bytes]) -> int:
        """How many of the blocks are in a member's store."""
        ids = tuple(block_id(block) for block in blocks)

        async def work(client: SimulatedClient) -> int:
            reply = await client.link.ask(q.Holders(ids, here_only=True))
            return sum(len(line.indexes) for line in reply.nodes)

        return await self.grid.run(name, work)

    async def copies(self, blocks: Sequence[bytes]) -> int:
        """How many copies of the blocks there are in all stores."""
        return sum([await self.held(name, blocks) for name in self.names])

    async def bins(self, name: str) -> int:
        """How many blocks lie in a member's bin."""

        async def work(client: SimulatedClient) -> int:
            return (await client.link.ask(q.MaintenanceStatus())).binned

        return await self.grid.run(name, work)
