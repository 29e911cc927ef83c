"""Claim versions again whose claims were lost with their holders, while other claims kept all their blocks.

A snapshot may have been copied to other nodes than its files were. Unclaimed, these would be deleted along with it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing, suppress

from capsa.client.batches import abatched
from capsa.client.catalog.current import Owner
from capsa.client.copies.verification import prove_each
from capsa.client.file_count import ask_summary
from capsa.client.files.blocks import blocks_of
from capsa.client.link import HomeLink
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import KeyView
from capsa.core.claims import PART_BLOCKS_MAX, ClaimItem, make_part
from capsa.core.control.claims import Adopt
from capsa.core.control.commands import Committed
from capsa.core.copies.grades import Grade, GradeClaims, Grades
from capsa.core.files.pages import Shape
from capsa.core.messages import LIST_MAX
from capsa.errors import FormatError, UnknownKindError


async def claim_again(link: HomeLink, owner: Owner, views: AsyncIterator[KeyView], shape: Shape) -> None:
    """Do so for the versions of other devices under these keys. They keep their claim ids, so no catalog changes."""
    every = (one async for view in views for one in (*view.versions, *view.metadata, *view.snapshots))
    versions = (one async for one in every if one.dot.device != owner.device)
    with suppress(UnknownKindError):  # an older node cannot tell
        await ask_summary(link)  # the node asks the members for their claims
        async for some in abatched(versions, LIST_MAX):
            question = GradeClaims(tuple(one.claim for one in some), tuple(one.blocks for one in some))
            grades = (await link.ask(question, Grades)).grades
            lost = [one for one, grade in zip(some, grades, strict=True) if grade is Grade.LOST]
            for copies in await prove_each(link, lost, home=owner.device, shape=shape):
                if copies.present:
                    with suppress(FormatError):  # a later capsa stored it
                        await _claim(link, owner, copies.version, shape)


async def _claim(link: HomeLink, owner: Owner, version: VersionEntry, shape: Shape) -> None:
    number = 0
    async with aclosing(blocks_of(version.cap, link.fetch, shape)) as blocks:
        async for some in abatched(blocks, PART_BLOCKS_MAX):
            ids, sizes = tuple(one.block for one in some), tuple(one.size for one in some)
            item = ClaimItem(version.claim, version.copies, version.retain_until, ids, sizes)
            part = make_part(owner.keys.signing, owner.network, owner.device, number, [item])
            await link.ask(Adopt(part.signed, elsewhere=(0,), listed=True), Committed)
            number += 1
