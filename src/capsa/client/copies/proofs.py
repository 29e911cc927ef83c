"""Count the copies of versions by asking the members now for proof of all blocks."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from capsa.client.batches import abatched, map_concurrently
from capsa.client.copies.counts import Holdings, VersionCopies, ask_copies, count_proven
from capsa.client.files.blocks import block_ids
from capsa.client.link import HomeLink
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError


async def find_holdings(link: HomeLink, cap: Cap, *, shape: Shape = DEFAULT_SHAPE, here_only: bool = False) -> Holdings:
    """Ask the members for proof of all blocks of a file, in batches. Raises as `HomeLink.ask`.

    With `here_only`, the home alone is asked for the blocks, though the tree may come from others.
    """
    holdings = Holdings()
    async for batch in abatched(block_ids(link, cap, shape=shape), LIST_MAX):
        await holdings.ask(link, batch, here_only=here_only)
    return holdings


def count_holdings(version: VersionEntry, holdings: Holdings, *, home: NodeId) -> VersionCopies:
    """Return the copies of a version, given what `find_holdings` found."""
    device = version.dot.device
    return count_proven(version, holdings.least, own=device == home or holdings.holders[device] > 0)


async def prove_each(
    link: HomeLink, versions: Sequence[VersionEntry], *, home: NodeId, shape: Shape = DEFAULT_SHAPE
) -> list[VersionCopies]:
    """Prove the copies of those versions that this home lacks, or that another device put.

    For the others, the node's records are right. A version that no node has counts as 0 copies.
    """

    async def prove(version: VersionEntry) -> VersionCopies | None:
        holdings = partial(find_holdings, link, version.cap, shape=shape)
        try:
            if version.dot.device == home and (await holdings(here_only=True)).least:
                return None
            return count_holdings(version, await holdings(), home=home)
        except LostConnectionError:  # the home's node is gone, not the file
            raise
        except (IntegrityError, NotFoundError, UnreachableError):
            return count_proven(version, 0, own=True)

    return [copies for copies in await map_concurrently(prove, versions) if copies is not None]


async def find_copies(link: HomeLink, versions: Sequence[VersionEntry], *, home: NodeId) -> list[VersionCopies]:
    """Return the copies of versions, in order: this home's by its node's records, other devices' by proof."""
    own = [version for version in versions if version.dot.device == home]
    others = [version for version in versions if version.dot.device != home]
    found = [*await ask_copies(link, own, home=home), *await prove_each(link, others, home=home)]
    by_dot = {copies.version.dot: copies for copies in found}
    return [by_dot[version.dot] for version in versions]
