"""Ask the local node how well the blocks of claims (requests to keep blocks) are replicated.

This module also checks that ending an old claim in favour of a new claim costs no copies.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from itertools import islice
from typing import Final

from msgspec import Struct

from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.claims import ListClaimBlocks
from capsa.core.control.status import Status
from capsa.core.copies.grades import (
    GradeClaims,
    GradeSummary,
    Replication,
    SummarizeGrades,
)
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.runtime import loop_time

_CENSUS_LOOKS: Final = 30
_CENSUS_PAUSE_SECONDS: Final = 1.0


async def ask_summary(link: ControlClient) -> GradeSummary:
    """Ask the local node how well the owner's claims are replicated."""
    return await link.ask(SummarizeGrades())


async def wait_for_census(link: ControlClient) -> None:
    """Wait a bounded time until the node has asked the members what they store for the owner's other computers."""
    began = loop_time()
    for _ in range(_CENSUS_LOOKS):
        waited = loop_time() - began
        if (await ask_summary(link)).covers_data_of(seconds_ago=waited):
            return
        await asyncio.sleep(_CENSUS_PAUSE_SECONDS)


async def cached_summary(link: ControlClient) -> GradeSummary:
    """Return the local node's replication summary without waiting for members."""
    return await link.ask(SummarizeGrades(at_once=True))


async def ask_replication(
    link: ControlClient, claims: Iterable[ClaimId], blocks: Mapping[ClaimId, int] | None = None
) -> dict[ClaimId, Replication]:
    """Ask the local node how many copies each claim (a request to keep blocks) has, and how many it should have.

    `blocks` has the expected number of blocks of each claim. A claim counts as missing if the node knows fewer.
    """
    found: dict[ClaimId, Replication] = {}
    for some in batched(dict.fromkeys(claims), LIST_MAX):
        least = tuple(blocks.get(claim, 1) if blocks else 1 for claim in some)
        reply = await link.ask(GradeClaims(tuple(some), least))
        found.update(zip(some, reply.details, strict=True))
    return found


async def locate_versions(link: ControlClient, versions: Sequence[VersionEntry], *, home: NodeId) -> list[Replication]:
    """Return where each version is stored. For other computers' versions, wait until the node has asked the members."""
    blocks = await count_foreign_blocks(link, versions, home=home)
    found = await ask_replication(link, (version.claim for version in versions), blocks)
    return [found[version.claim] for version in versions]


async def count_foreign_blocks(
    link: ControlClient, versions: Iterable[VersionEntry], *, home: NodeId
) -> dict[ClaimId, int]:
    """Return the `blocks` for `ask_replication` of other computers' versions, once the node has asked about these."""
    if blocks := {version.claim: version.blocks for version in versions if version.dot.device != home}:
        await wait_for_census(link)
    return blocks


async def find_irreplaceable(
    link: ControlClient, changes: Collection[Sequence[ClaimId]], blocks: Mapping[ClaimId, int] | None = None
) -> set[ClaimId]:
    """Return the old claims (pins on blocks) that must stay, because their replacements have too few copies.

    Each item of `changes` is an old claim followed by the claims that are to keep its data. This check precedes every
    automatic release. An old claim may go only if, in each of its items, one replacement is live and has either its
    wanted number of remote copies or as many as the old claim. `blocks` is as in `ask_replication`.
    """
    found = await ask_replication(link, (claim for change in changes for claim in change), blocks)
    return {old for old, *others in changes if not any(found[new].can_replace(found[old]) for new in others)}


async def do_all_answer(link: ControlClient) -> bool:
    """Whether all other nodes answer, so that a block which none of them has is lost."""
    status = await link.ask(Status())
    return not status.suspect and not status.gone


class ClaimedBlocks(Struct, frozen=True):
    """A batch of the blocks that one claim (a request to keep blocks) covers, as pairs of id and size.

    Each batch comes from one of the claim's signed block lists.
    """

    place: int
    """The claim (request to keep blocks) that these blocks belong to, as an index into the queried claims."""
    blocks: Sequence[tuple[BlockId, int]] = ()
    is_offloaded: bool = False
    is_damaged: bool = False


async def list_claimed_blocks(link: ControlClient, claims: Sequence[ClaimId]) -> AsyncIterator[ClaimedBlocks]:
    """Yield the ids and sizes of the blocks that up to `LIST_MAX` claims (requests to keep blocks) cover.

    Only the signed block lists that the local node has are read.
    """
    part = first = 0
    while True:
        reply = await link.ask(ListClaimBlocks(tuple(claims), part, first))
        blocks, offloaded = zip(map(BlockId, reply.ids), reply.sizes, strict=True), set(reply.offloaded)
        for place, count in zip(reply.claims, reply.blocks, strict=True):
            yield ClaimedBlocks(place, [*islice(blocks, count)], place in offloaded)
        for place in reply.damaged:
            yield ClaimedBlocks(place, is_damaged=True)
        if not (part := reply.part):
            return
        first = reply.first
