"""Packs made by hand: blocks that many claims name, as those of many small files do."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from capsa.core.claims import ClaimItem, ClaimPart, make_part
from capsa.core.control import commands as c
from capsa.core.ids import ClaimId, block_id
from tests.node.network import Client, Network


def claim_of(number: int) -> ClaimId:
    return ClaimId(b"packed" + number.to_bytes(10, "big"))


def claims_of(part: ClaimPart) -> tuple[ClaimId, ...]:
    return tuple(item.claim for item in part.items)


def part_on(network: Network, name: str, packs: Sequence[bytes], numbers: Iterable[int], copies: int = 1) -> ClaimPart:
    """Sign a part in which each of these claims names one of the packs, in turn."""
    named = [((block_id(pack),), (len(pack),)) for pack in packs]
    items = [ClaimItem(claim_of(number), copies, 0, *named[number % len(packs)]) for number in numbers]
    return make_part(network.owner(name).signing, network.home(name).network, network.node(name), 0, items)


async def commit(client: Client, part: ClaimPart, *packs: bytes, wait: bool = True) -> set[int]:
    """Store packs under the part's first claim, and then the part; return the copies that its claims have."""
    first = part.items[0]
    for pack in packs:
        keep = c.StoreBlocks(first.claim, first.copies, (block_id(pack),), (len(pack),), spread=wait)
        await client.link.ask(keep, (pack,))
    return set((await client.link.ask(c.Commit(part.signed, wait=wait))).durable)
