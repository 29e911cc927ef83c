"""Ask how all claims of the owner are kept, and count the files of all computers by their grades."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.link import HomeLink
from capsa.client.snapshots.lookup import fetch_small, open_snapshot, read_snapshots
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.commands import Done
from capsa.core.copies.grades import FileCount, Grade, GradeClaims, Grades, GradeSummary, KeepCount, SummarizeGrades
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.listing import UNCLAIMED, pages_of, versions_on
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError

_Needed = tuple[ClaimId, int, bool]
"""A claim, how many blocks it has at least, and whether it is that of a current file."""


async def ask_summary(link: HomeLink) -> GradeSummary:
    """Return what the home's node knows of the owner's claims; `UnknownKindError` if it is too old for that."""
    return await link.ask(SummarizeGrades(), GradeSummary)


async def count_files(
    link: HomeLink, contents: CurrentContents, summary: GradeSummary, home: NodeId, now: float
) -> None:
    """Grade all that a catalog needs, and have the node remember it. `summary` is from before the catalog was read."""
    loop = asyncio.get_running_loop()
    began, files, rest = loop.time(), [0] * len(Grade), Grade.SAFE

    async def needed() -> AsyncIterator[_Needed]:
        nonlocal rest
        try:
            # What this home claimed itself the node knows. If all its claims are safe, so are these snapshots.
            async for one in find_needed(link, contents, home, own_snapshots=bool(summary.worst)):
                yield one
        except LostConnectionError:
            raise
        except (IntegrityError, NotFoundError, UnreachableError):  # a page; what was found before it still counts
            rest = max(rest, Grade.UNKNOWN)

    async for batch in abatched(needed(), LIST_MAX):
        claims, blocks, current = zip(*batch, strict=True)
        reply = await link.ask(GradeClaims(claims, blocks), Grades)
        for grade, is_file in zip(reply.grades, current, strict=True):
            files[grade] += is_file
            rest = rest if is_file else max(rest, grade)
    if contents.gaps or contents.awaited:
        rest = max(rest, Grade.UNKNOWN)
    only_snapshots = not any(files) and rest < Grade.UNKNOWN and bool(await read_snapshots(link, contents))
    count = FileCount(tuple(files), rest, summary.marks, int(now), only_snapshots)
    await link.ask(KeepCount(count, round(1000 * (loop.time() - began))), Done)


async def find_needed(
    link: HomeLink, contents: CurrentContents, home: NodeId | None = None, *, own_snapshots: bool = True
) -> AsyncIterator[_Needed]:
    """Yield all claims that the catalog needs, those within snapshots that this `home` made only if asked."""
    is_empty, records = True, list[VersionEntry]()
    async for view in contents.scan_all():
        is_empty = is_empty and not (view.versions or view.metadata or view.snapshots)
        records += view.snapshots
        for entry in (*view.versions, *view.metadata):
            yield entry.claim, 1 if entry.dot.device == home else entry.blocks, entry is view.current
    for some in batched(records, LIST_MAX):
        # A lost record of a revoked computer is left out: no command lists it, or could remove it.
        found = await fetch_small(link, contents, some, without_lost=False)
        for entry in (one for one in some if one.root in found):
            yield entry.claim, 1, False
    if is_empty:
        return
    async for _, page in contents.pages():
        yield page.claim, 1, False
    seen = set[BlockId]()  # snapshots share most of their pages
    for snapshot in await read_snapshots(link, contents):
        if snapshot.device == home and not own_snapshots:
            continue
        listing = open_snapshot(link, snapshot)
        leaves, pages = await listing.drive(pages_of(snapshot.record.listing))
        for leaf in leaves:
            for entry in () if leaf.child.page.id in seen else await listing.drive(versions_on(leaf)):
                if entry.claim != UNCLAIMED:  # else it was out of reach, and the snapshot is listed as incomplete
                    yield entry.claim, 1, False
        for block in pages.keys() - seen:
            yield pages[block].claim, 1, False
        seen.update(map(BlockId, pages))
