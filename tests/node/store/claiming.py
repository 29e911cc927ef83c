"""Send blocks and claims to a real node, as another member would."""

from __future__ import annotations

from capsa.core.claims import ClaimItem, ClaimPart, make_part
from capsa.core.ids import BlockId, ClaimId, block_id
from capsa.core.messages import Claim, Put
from tests.node.liar import Liar
from tests.node.network import Network, noise

SIZE = 1_000
NONCE = bytes(16)


def claim_of(name: str) -> ClaimId:
    return ClaimId(name.encode().ljust(16))


def part_of(network: Network, name: str, *seeds: str) -> ClaimPart:
    """A member's claim of some blocks; its home is gone."""
    blocks = tuple(block_id(noise(SIZE, seed)) for seed in seeds)
    item = ClaimItem(claim_of("".join(seeds)), 1, 0, blocks, (SIZE,) * len(blocks))
    home = network.home(name)
    return make_part(network.owner(name).signing, home.network, home.node, 0, [item])


async def put(eye: Liar, claim: ClaimId, seed: str) -> BlockId:
    """Send ann's node a block."""
    data = noise(SIZE, seed)
    await (await eye.session("ann")).call(Put(claim, (block_id(data),), (SIZE,)), (data,), timeout=10)
    return block_id(data)


async def missing(eye: Liar, part: ClaimPart) -> tuple[int, ...]:
    """Show ann's node a claim; which of its blocks it lacks."""
    indexes = tuple(range(len(part.blocks)))
    return (await eye.ask("ann", Claim(part.signed, indexes, NONCE))).missing
