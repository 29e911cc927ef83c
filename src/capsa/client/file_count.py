"""Ask how all claims of the owner are kept, and count the files of all computers by their grades."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.link import HomeLink
from capsa.client.snapshots.lookup import fetch_small, open_snapshot, read_snapshots
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import PageRef
from capsa.core.control.commands import Done
from capsa.core.copies.grades import FileCount, Grade, GradeClaims, Grades, GradeSummary, KeepCount, SummarizeGrades
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.listing import UNCLAIMED, pages_of, versions_on
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError
from capsa.runtime import Entropy


class Needed(Struct, frozen=True):
    """A version or a page that the catalog needs, and how many `blocks` its claim has at least."""

    entry: VersionEntry | PageRef
    blocks: int = 1
    is_current: bool = False
    in_snapshot: bool = False

    @property
    def claim(self) -> ClaimId:
        return self.entry.claim


async def ask_summary(link: HomeLink) -> GradeSummary:
    """Return what the home's node knows of the owner's claims; `UnknownKindError` if it is too old for that."""
    return await link.ask(SummarizeGrades(), GradeSummary)


async def ask_grades(link: HomeLink, needed: Sequence[Needed]) -> Sequence[Grade]:
    """Return how up to `LIST_MAX` claims are kept, in order."""
    question = GradeClaims(tuple(one.claim for one in needed), tuple(one.blocks for one in needed))
    return (await link.ask(question, Grades)).grades


async def count_files(
    link: HomeLink, contents: CurrentContents, summary: GradeSummary, entropy: Entropy, now: float
) -> None:
    """Grade all that a catalog needs, and have the node remember it. `summary` is from before the catalog was read.

    Files that are lost are stored again by the next put of their folder, though they have not changed.
    """
    loop = asyncio.get_running_loop()
    began, files, rest = loop.time(), [0] * len(Grade), Grade.SAFE

    async def needed() -> AsyncIterator[Needed]:
        nonlocal rest
        try:
            # What this home claimed itself the node knows. If all its claims are safe, so are these snapshots.
            async for one in find_needed(link, contents, contents.owner.device, own_snapshots=bool(summary.worst)):
                yield one
        except LostConnectionError:
            raise
        except (IntegrityError, NotFoundError, UnreachableError):  # a page; what was found before it still counts
            rest = max(rest, Grade.UNKNOWN)

    async for batch in abatched(needed(), LIST_MAX):
        graded = list(zip(batch, await ask_grades(link, batch), strict=True))
        for one, grade in graded:
            files[grade] += one.is_current
            rest = rest if one.is_current else max(rest, grade)
        lost = (one.entry for one, grade in graded if grade is Grade.LOST and not one.in_snapshot)
        if keys := [entry.key for entry in lost if isinstance(entry, VersionEntry)]:
            from capsa.client.puts.journal import Journal  # here, since `status` rarely needs it

            await Journal(link, contents.owner.keys, entropy).forget_fingerprints(keys)
    if contents.gaps or contents.awaited:
        rest = max(rest, Grade.UNKNOWN)
    only_snapshots = not any(files) and rest < Grade.UNKNOWN and bool(await read_snapshots(link, contents))
    count = FileCount(tuple(files), rest, summary.marks, int(now), only_snapshots)
    await link.ask(KeepCount(count, round(1000 * (loop.time() - began))), Done)


async def find_needed(
    link: HomeLink, contents: CurrentContents, home: NodeId | None = None, *, own_snapshots: bool = True
) -> AsyncIterator[Needed]:
    """Yield all claims that the catalog needs, those within snapshots that this `home` made only if asked."""
    is_empty, records = True, list[VersionEntry]()
    async for view in contents.scan_all():
        is_empty = is_empty and not (view.versions or view.metadata or view.snapshots)
        records += view.snapshots
        for entry in view.readable:
            yield Needed(entry, 1 if entry.dot.device == home else entry.blocks, entry is view.current)
    for some in batched(records, LIST_MAX):
        # A lost record of a revoked computer is left out: no command lists it, or could remove it.
        found = await fetch_small(link, contents, some, without_lost=False)
        for entry in (one for one in some if one.root in found):
            yield Needed(entry)
    if is_empty:
        return
    async for _, page in contents.pages():
        yield Needed(page)
    seen = set[BlockId]()  # snapshots share most of their pages
    for snapshot in await read_snapshots(link, contents):
        if snapshot.device == home and not own_snapshots:
            continue
        listing = open_snapshot(link, snapshot)
        leaves, pages = await listing.drive(pages_of(snapshot.record.listing))
        for leaf in leaves:
            for entry in () if leaf.child.page.id in seen else await listing.drive(versions_on(leaf)):
                if entry.claim != UNCLAIMED:  # else it was out of reach, and the snapshot is listed as incomplete
                    yield Needed(entry, in_snapshot=True)
        for block in pages.keys() - seen:
            yield Needed(pages[block], in_snapshot=True)
        seen.update(map(BlockId, pages))
