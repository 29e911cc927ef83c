"""Ask the local node how well the blocks of claims (requests to keep blocks) are replicated.

This module also checks that ending an old claim in favour of a new claim costs no copies.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.catalog import FindReleased, ReleasedFound
from capsa.core.control.claims import ClaimBlocks, ListClaimBlocks
from capsa.core.control.commands import Copies, CopiesReply, Greet, Greeted
from capsa.core.control.status import Status, StatusReply
from capsa.core.control.targets import ListTargets, TargetLine, Targets
from capsa.core.copies.grades import (
    Grade,
    GradeClaims,
    Grades,
    GradeSummary,
    Replication,
    SummarizeGrades,
    TargetCoverage,
    grade_own,
)
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.errors import UnknownKindError
from capsa.runtime import loop_time

_CENSUS_LOOKS: Final = 30
_CENSUS_PAUSE_SECONDS: Final = 1.0


async def ask_summary(link: ControlClient) -> GradeSummary:
    """Ask the local node how well the owner's claims are replicated. Raises `UnknownKindError` if it is too old."""
    return await _with_coverage(link, await link.ask(SummarizeGrades(), GradeSummary))


async def wait_for_census(link: ControlClient) -> None:
    """Wait a bounded time until the node has asked the members what they store for the owner's other computers."""
    began = loop_time()
    with suppress(UnknownKindError):
        for _ in range(_CENSUS_LOOKS):
            waited = loop_time() - began
            if (await ask_summary(link)).covers_data_of(seconds_ago=waited):
                return
            await asyncio.sleep(_CENSUS_PAUSE_SECONDS)


async def cached_summary(link: ControlClient) -> GradeSummary:
    """Return the local node's replication summary without waiting for members.

    If the node is too old to answer, the summary says that copies are missing.
    """
    with suppress(UnknownKindError):
        return await _with_coverage(link, await link.ask(SummarizeGrades(at_once=True), GradeSummary))
    return GradeSummary(Grade.SHORT)


async def _with_coverage(link: ControlClient, summary: GradeSummary) -> GradeSummary:
    """Add to a replication summary which backup targets have the owner's data, if the node left that out.

    A running node of capsa 0.4.0 knows only whether a target is up to date, so the answer is derived from that.
    """
    lines: Sequence[TargetLine] = ()
    with suppress(UnknownKindError):
        lines = (await link.ask(ListTargets(), Targets)).lines if summary.coverage is None else ()
    if not lines or (await link.ask(Greet(), Greeted)).members > 1:
        return summary
    current = [line for line in lines if line.is_current]
    has_enough = any(not line.shares_disk for line in current)
    coverage = TargetCoverage(True, bool(current), has_enough, tuple(line.id for line in current if not line.lacks))
    if not has_enough or summary.suspects_loss:
        return replace(summary, coverage=coverage)
    # That node's counts leave targets out.
    return replace(summary, coverage=coverage, worst=Grade.SAFE, count=None, resting=not summary.unchecked)


async def ask_replication(
    link: ControlClient, claims: Iterable[ClaimId], blocks: Mapping[ClaimId, int] | None = None
) -> dict[ClaimId, Replication]:
    """Ask the local node how many copies each claim (a request to keep blocks) has, and how many it should have.

    `blocks` has the expected number of blocks of each claim. A claim counts as missing if the node knows fewer.
    """
    found: dict[ClaimId, Replication] = {}
    for some in batched(dict.fromkeys(claims), LIST_MAX):
        reply, least = Grades(()), tuple(blocks.get(claim, 1) if blocks else 1 for claim in some)
        with suppress(UnknownKindError):
            reply = await link.ask(GradeClaims(tuple(some), least), Grades)
        found.update(zip(some, reply.details or await _estimate(link, some, reply.grades), strict=True))
    return found


async def locate_versions(link: ControlClient, versions: Sequence[VersionEntry], *, home: NodeId) -> list[Replication]:
    """Return where each version is stored. For other computers' versions, wait until the node has asked the members."""
    if any(version.dot.device != home for version in versions):
        await wait_for_census(link)
    blocks = {version.claim: version.blocks for version in versions if version.dot.device != home}
    found = await ask_replication(link, (version.claim for version in versions), blocks)
    return [found[version.claim] for version in versions]


async def _estimate(link: ControlClient, claims: Sequence[ClaimId], grades: Sequence[Grade]) -> list[Replication]:
    """Estimate how many copies the blocks of each claim have, if the running node is too old to give details.

    Such a node ignores long-absent holders. `grades` has its safety rating for each claim, or is empty.
    """
    reply, found = await link.ask(Copies(tuple(claims)), CopiesReply), []
    released = (await link.ask(FindReleased(tuple(claims)), ReleasedFound)).indexes if grades else ()
    for place, (durable, wanted) in enumerate(zip(reply.durable, reply.wanted, strict=True)):
        at_home = place not in reply.offloaded
        own = grade_own(CopyStatus(durable, wanted, at_home=at_home)) if durable else Grade.UNKNOWN
        grade = grades[place] if grades else own
        goal = wanted - at_home if wanted else int(grade > Grade.ASLEEP)
        is_claimed = wanted > 0 or grade < Grade.UNKNOWN
        found.append(
            Replication(
                grade, max(0, durable - at_home), goal, claimed=is_claimed, exact=False, released=place in released
            )
        )
    return found


async def find_irreplaceable(link: ControlClient, changes: Collection[Sequence[ClaimId]]) -> set[ClaimId]:
    """Return the old claims (pins on blocks) that must stay, because their replacements have too few copies.

    Each item of `changes` is an old claim followed by the claims that are to keep its data. This check precedes every
    automatic release. An old claim may go only if, in each of its items, one replacement is live and has either its
    wanted number of remote copies or as many as the old claim.
    """
    found = await ask_replication(link, (claim for change in changes for claim in change))
    return {old for old, *others in changes if not any(found[new].can_replace(found[old]) for new in others)}


async def do_all_answer(link: ControlClient) -> bool:
    """Whether all other nodes answer, so that a block which none of them has is lost."""
    status = await link.ask(Status(), StatusReply)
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
        reply = await link.ask(ListClaimBlocks(tuple(claims), part, first), ClaimBlocks)
        blocks, offloaded = zip(map(BlockId, reply.ids), reply.sizes, strict=True), set(reply.offloaded)
        for place, count in zip(reply.claims, reply.blocks, strict=True):
            yield ClaimedBlocks(place, [*islice(blocks, count)], place in offloaded)
        for place in reply.damaged:
            yield ClaimedBlocks(place, is_damaged=True)
        if not (part := reply.part):
            return
        first = reply.first
