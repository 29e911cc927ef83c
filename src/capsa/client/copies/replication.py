"""Ask the node how well claims are replicated, and check that a new claim can take the place of an old one."""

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
from capsa.core.control.claims import ClaimBlocks, TellBlocks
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

_CENSUS_LOOKS: Final = 30
_CENSUS_PAUSE_SECONDS: Final = 1.0


async def ask_summary(link: ControlClient) -> GradeSummary:
    """Return what the home's node knows of the owner's claims; `UnknownKindError` if it is too old for that."""
    return await _with_coverage(link, await link.ask(SummarizeGrades(), GradeSummary))


async def wait_for_census(link: ControlClient) -> None:
    """Wait, for a bounded time, until the node has asked the members for the claims of the owner's other computers."""
    with suppress(UnknownKindError):
        for _ in range(_CENSUS_LOOKS):
            if not (await ask_summary(link)).searching:
                return
            await asyncio.sleep(_CENSUS_PAUSE_SECONDS)


async def cached_summary(link: ControlClient) -> GradeSummary:
    """Return the summary without waiting for members. Of a node that is too old for it, assume that copies lack."""
    with suppress(UnknownKindError):
        return await _with_coverage(link, await link.ask(SummarizeGrades(at_once=True), GradeSummary))
    return GradeSummary(Grade.SHORT)


async def _with_coverage(link: ControlClient, summary: GradeSummary) -> GradeSummary:
    """Complete the summary of a running node of capsa 0.4.0, which knows only whether a target is up to date."""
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
    """Return how claims are replicated. One of which the node knows fewer than its `blocks` counts as missing."""
    found: dict[ClaimId, Replication] = {}
    for some in batched(dict.fromkeys(claims), LIST_MAX):
        reply, least = Grades(()), tuple(blocks.get(claim, 1) if blocks else 1 for claim in some)
        with suppress(UnknownKindError):
            reply = await link.ask(GradeClaims(tuple(some), least), Grades)
        found.update(zip(some, reply.details or await _estimate(link, some, reply.grades), strict=True))
    return found


async def locate_versions(link: ControlClient, versions: Sequence[VersionEntry], *, home: NodeId) -> list[Replication]:
    """Return where each version is kept, in order. For those of other computers than `home`, the node looks first."""
    if any(version.dot.device != home for version in versions):
        await wait_for_census(link)
    blocks = {version.claim: version.blocks for version in versions if version.dot.device != home}
    found = await ask_replication(link, (version.claim for version in versions), blocks)
    return [found[version.claim] for version in versions]


async def _estimate(link: ControlClient, claims: Sequence[ClaimId], grades: Sequence[Grade]) -> list[Replication]:
    """Return what a running node of an earlier release can tell. Its counts leave out holders that are long absent."""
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
    """Return the old claims that must stay. Each change is an old claim, then those that are to keep its data.

    This is the check before every automatic release. An old claim may go only if, in each of its changes, one of the
    others is live and has on other computers the lesser of its goal and the old claim's copies.
    """
    found = await ask_replication(link, (claim for change in changes for claim in change))
    return {old for old, *others in changes if not any(found[new].can_replace(found[old]) for new in others)}


async def do_all_answer(link: ControlClient) -> bool:
    """Whether all other nodes answer, so that a block which none of them has is lost."""
    status = await link.ask(Status(), StatusReply)
    return not status.suspect and not status.gone


class ToldBlocks(Struct, frozen=True):
    """The ids and sizes of the blocks that one part has of the claim at a `place` among those that were asked for."""

    place: int
    blocks: Sequence[tuple[BlockId, int]] = ()
    is_offloaded: bool = False
    is_damaged: bool = False


async def tell_blocks(link: ControlClient, claims: Sequence[ClaimId]) -> AsyncIterator[ToldBlocks]:
    """Yield the blocks of up to `LIST_MAX` claims, as far as the home's node has their parts."""
    part = first = 0
    while True:
        reply = await link.ask(TellBlocks(tuple(claims), part, first), ClaimBlocks)
        blocks, offloaded = zip(map(BlockId, reply.ids), reply.sizes, strict=True), set(reply.offloaded)
        for place, count in zip(reply.claims, reply.blocks, strict=True):
            yield ToldBlocks(place, [*islice(blocks, count)], place in offloaded)
        for place in reply.damaged:
            yield ToldBlocks(place, is_damaged=True)
        if not (part := reply.part):
            return
        first = reply.first
