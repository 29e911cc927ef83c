"""Count the copies of versions by asking the members now for proof of all blocks."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from typing import Final

from msgspec import Struct

from capsa.client.copies.counts import VersionCopies, ask_copies, ask_holders, count_proven
from capsa.client.link import HomeLink
from capsa.core.catalog.entries import VersionEntry
from capsa.core.copies.redundancy import Redundancy
from capsa.core.encryption import unseal
from capsa.core.files.caps import Cap
from capsa.core.files.pages import DEFAULT_SHAPE, Shape, parse_root
from capsa.core.files.tree import TreeWalk, WantedPage
from capsa.core.ids import BlockId, NodeId
from capsa.core.keys import Label
from capsa.core.messages import LIST_MAX
from capsa.errors import FormatError, IntegrityError, LostConnectionError, NotFoundError, UnreachableError
from capsa.runtime import flat_task_group

_PROVED_AT_ONCE: Final = 16


async def prove_copies(
    link: HomeLink, version: VersionEntry, *, home: NodeId, shape: Shape = DEFAULT_SHAPE
) -> VersionCopies:
    """Return the copies of a version, for all blocks of which the members are asked for proof now."""
    holdings = await find_holdings(link, version.cap, shape=shape)
    return count_holdings(version, holdings, home=home)


def count_holdings(version: VersionEntry, holdings: Holdings, *, home: NodeId) -> VersionCopies:
    """Return the copies of a version, given what `find_holdings` found."""
    own = version.dot.device == home or bool(holdings.holders.get(version.dot.device))
    return count_proven(version, holdings.least, own=own)


async def prove_each(
    link: HomeLink, versions: Sequence[VersionEntry], *, home: NodeId, shape: Shape
) -> list[VersionCopies]:
    """Prove the copies of those versions that this home lacks, or that another device put.

    For the others, the node's records are right. A version that no node has counts as 0 copies.
    """
    slots = asyncio.Semaphore(_PROVED_AT_ONCE)

    async def prove(version: VersionEntry) -> VersionCopies | None:
        async with slots:
            try:
                if version.dot.device == home:
                    here = await find_holdings(link, version.cap, shape=shape, here_only=True)
                    if here.least:
                        return None
                return await prove_copies(link, version, home=home, shape=shape)
            except LostConnectionError:  # the home's node is gone, not the file
                raise
            except (IntegrityError, NotFoundError, UnreachableError):
                return VersionCopies(version, 0, Redundancy(version.copies).wanted)

    async with flat_task_group() as group:
        proofs = [group.create_task(prove(version)) for version in versions]
    return [copies for proof in proofs if (copies := proof.result()) is not None]


async def find_copies(link: HomeLink, versions: Sequence[VersionEntry], *, home: NodeId) -> list[VersionCopies]:
    """Return the copies of versions, in order: this home's by its node's records, other devices' by proof."""
    own = [version for version in versions if version.dot.device == home]
    others = [version for version in versions if version.dot.device != home]
    found = [
        *await ask_copies(link, own, home=home),
        *await prove_each(link, others, home=home, shape=DEFAULT_SHAPE),
    ]
    by_dot = {copies.version.dot: copies for copies in found}
    return [by_dot[version.dot] for version in versions]


class Holdings(Struct, frozen=True):
    """How many of a file's blocks each node proved to hold, and the copies of its worst block."""

    blocks: int
    least: int
    holders: dict[NodeId, int]


async def find_holdings(link: HomeLink, cap: Cap, *, shape: Shape = DEFAULT_SHAPE, here_only: bool = False) -> Holdings:
    """Ask the members for proof of all blocks of a file, in batches. Raises as `HomeLink.ask`.

    With `here_only`, the home alone is asked for the blocks, though the tree may come from others.
    """
    blocks, holders = 0, Counter[NodeId]()
    least: list[int] = []
    batch: list[BlockId] = []

    async def ask() -> None:
        nonlocal blocks
        held = await ask_holders(link, batch, here_only=here_only)
        least.append(min(held.proven))
        holders.update(held.nodes)
        blocks += len(batch)
        batch.clear()

    async for block in block_ids(link, cap, shape=shape):
        batch.append(block)
        if len(batch) == LIST_MAX:
            await ask()
    if batch:
        await ask()
    return Holdings(blocks, min(least), dict(holders))


async def block_ids(
    link: HomeLink, cap: Cap, *, shape: Shape = DEFAULT_SHAPE, whole: bool = False
) -> AsyncIterator[BlockId]:
    """Yield the ids of all blocks of a file: its root, its pages, its chunks. Some may be repeated.

    If a later capsa stored the file, yields only those that this one can find; with `whole`, raises `FormatError`.
    """
    yield cap.root
    try:
        root = parse_root(unseal(cap.key, Label.SEAL_PAGE, await link.fetch(cap.root)), shape)
        walk = TreeWalk(root, shape=shape)
        while (wanted := walk.next()) is not None:
            yield wanted.entry.id
            if isinstance(wanted, WantedPage):
                block = await link.fetch(wanted.entry.id)
                walk.feed(unseal(wanted.entry.key, Label.SEAL_PAGE, block))
    except FormatError:
        if whole:
            raise
