"""Sign claims again that were lost with their holders, while all their blocks are still there.

A snapshot may have been copied to other nodes than its files were. Without a claim of its own, either would be deleted
along with the other. The claims keep their ids, so no catalog changes.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.verification import find_holdings
from capsa.client.file_count import Needed, ask_grades, ask_summary, find_needed
from capsa.client.files.blocks import blocks_of, unless_unreadable
from capsa.client.link import HomeLink
from capsa.core.catalog.entries import VersionEntry
from capsa.core.claims import PART_BLOCKS_MAX, ClaimItem, make_part
from capsa.core.control.catalog import FindReleased, ReleasedFound
from capsa.core.control.claims import Adopt, TakeBack, TakenBack
from capsa.core.control.commands import Committed
from capsa.core.copies.grades import Grade
from capsa.core.files.pages import Shape
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX
from capsa.errors import NoSpaceError, NotFoundError


async def claim_again(link: HomeLink, contents: CurrentContents, shape: Shape) -> None:
    """Do so for the files and snapshots of the owner's other devices, as far as they can be read."""
    owner, tried = contents.owner, set[ClaimId]()
    with unless_unreadable():
        async for needed in _find_lost(link, contents):
            if needed.claim in tried:  # snapshots share claims
                continue
            tried.add(needed.claim)
            with unless_unreadable(), suppress(NoSpaceError):  # other files can be repaired all the same
                entry, number = needed.entry, 0
                elsewhere: tuple[int, ...] = (0,)
                if isinstance(entry, VersionEntry) and not (await find_holdings(link, entry, shape=shape)).least:
                    await _take_back(link, entry, shape)
                    elsewhere = ()
                async for item in _items(link, needed, contents.copies, shape):
                    part = make_part(owner.keys.signing, owner.network, owner.device, number, [item])
                    await link.ask(Adopt(part.signed, elsewhere, listed=not needed.in_snapshot), Committed)
                    number += 1


async def _find_lost(link: HomeLink, contents: CurrentContents) -> AsyncIterator[Needed]:
    async def needed() -> AsyncIterator[Needed]:
        with unless_unreadable():  # a lost page ends the walk; the entries before it are still yielded
            async for one in find_needed(link, contents, contents.owner.device, own_snapshots=False):
                yield one

    await ask_summary(link)  # the node asks the members for their claims
    async for some in abatched(needed(), LIST_MAX):
        for one, grade in zip(some, await ask_grades(link, some), strict=True):
            is_others = isinstance(one.entry, VersionEntry) and one.entry.dot.device != contents.owner.device
            if grade is Grade.LOST and (one.in_snapshot or is_others):
                yield one


async def _take_back(link: HomeLink, version: VersionEntry, shape: Shape) -> None:
    """Fetch all blocks of a version, or raise `NotFoundError`. Holders give no proof of those that nothing claims."""
    if (await link.ask(FindReleased((version.claim,), everywhere=True), ReleasedFound)).indexes:
        raise NotFoundError("This version was removed.")  # its blocks lie in the bins, and no holder takes the claim
    async for block in blocks_of(version.cap, link.fetch, shape):
        if not (await link.ask(TakeBack(version.claim, (block.block,)), TakenBack)).sizes[0]:
            raise NotFoundError("A block of this version is lost, or no node that answers has it.")


async def _items(link: HomeLink, needed: Needed, page_copies: int, shape: Shape) -> AsyncIterator[ClaimItem]:
    """Yield the blocks of a page or a version, as many together as a part takes."""
    if not isinstance(entry := needed.entry, VersionEntry):
        block = BlockId(entry.id)
        yield ClaimItem(entry.claim, page_copies, 0, (block,), (len(await link.fetch(block)),))
    else:
        async for some in abatched(blocks_of(entry.cap, link.fetch, shape), PART_BLOCKS_MAX):
            ids, sizes = tuple(one.block for one in some), tuple(one.size for one in some)
            yield ClaimItem(entry.claim, entry.copies, 0 if needed.in_snapshot else entry.retain_until, ids, sizes)
