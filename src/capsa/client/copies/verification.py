"""Verify versions: have the members prove now that they have all blocks, and count the copies that are missing."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from typing import Final

from msgspec import Struct

from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.counts import BATCH_MAX
from capsa.client.copies.proofs import block_ids
from capsa.client.link import HomeLink
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import PageRef
from capsa.core.control.copies import DEEP_MAX, Finding, Verified, Verify, VerifyBlocks
from capsa.core.control.status import AwayLine
from capsa.core.copies.redundancy import CopyStatus, worst
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnknownKindError, UnreachableError
from capsa.runtime import flat_task_group

_WALKED_AT_ONCE: Final = 16


class VerifiedVersion(Struct):
    """The findings for one version: blocks that lack copies, blocks that are lost, and damaged copies.

    `key` is empty for the catalog. `copies` are those of the worst block.
    """

    key: str = ""
    copies: CopyStatus = CopyStatus(0, 0)
    blocks: int = 0
    missing: int = 0
    lost: int = 0
    damaged: int = 0

    def add(self, findings: Iterable[Finding]) -> None:
        """Add the findings for some of its blocks."""
        for found in findings:
            copies = CopyStatus(found.durable, found.wanted, found.offline)
            self.copies = worst((self.copies, copies)) if self.blocks else copies
            self.blocks += found.blocks
            self.missing += found.missing
            self.lost += found.lost
            self.damaged += found.damaged


class CopyVerifier:
    """Verifies versions. `away` and `sampled` are nodes that were met: see `Verified`."""

    def __init__(
        self,
        link: HomeLink,
        *,
        deep: bool = False,
        repair: bool = False,
        progress: Callable[[int], None] = lambda size: None,
        shape: Shape = DEFAULT_SHAPE,
    ) -> None:
        """With `deep`, whole blocks are read; with `repair`, missing copies are made. `progress` gets bytes."""
        self._link = link
        self._deep = deep
        self._repair = repair
        self._progress = progress
        self._shape = shape
        self.away: dict[NodeId, AwayLine] = {}
        self.sampled: dict[NodeId, AwayLine] = {}

    async def verify(self, versions: AsyncIterator[VersionEntry]) -> AsyncIterator[VerifiedVersion]:
        """Yield what is found of each version, in order."""
        batch: list[VersionEntry] = []
        async for version in versions:
            batch.append(version)
            if len(batch) == BATCH_MAX:
                for found in await self._verify(batch):
                    yield found
                batch.clear()
        for found in await self._verify(batch) if batch else ():
            yield found

    async def verify_catalog(self, contents: CurrentContents) -> VerifiedVersion:
        """Return what is found of all pages of the catalog."""
        found, batch = VerifiedVersion(), list[tuple[NodeId, PageRef]]()

        async def verify() -> None:
            known = await self._verify_claims([page.claim for _, page in batch])
            others: defaultdict[NodeId, list[BlockId]] = defaultdict(list)
            for place, (device, page) in enumerate(batch):
                if place in known:
                    found.add(known[place])
                else:
                    others[device].append(BlockId(page.id))
            for device, blocks in others.items():
                await self._verify_blocks(found, blocks, device, contents.copies)
            batch.clear()

        async for page in contents.pages():
            batch.append(page)
            if len(batch) == BATCH_MAX:
                await verify()
        if batch:
            await verify()
        return found

    async def _verify(self, versions: Sequence[VersionEntry]) -> list[VerifiedVersion]:
        """Verify what this home stored by its node's records, and the rest by walking through the files."""
        found = [VerifiedVersion(version.key) for version in versions]
        known = await self._verify_claims([version.claim for version in versions])
        slots = asyncio.Semaphore(_WALKED_AT_ONCE)

        async def walk(place: int) -> None:
            async with slots:
                await self._walk(found[place], versions[place])

        async with flat_task_group() as group:
            for place, one in enumerate(found):
                if place in known:
                    one.add(known[place])
                else:
                    group.create_task(walk(place))
        return found

    async def _verify_claims(self, claims: Sequence[ClaimId]) -> dict[int, list[Finding]]:
        """Return what is found of claims that this home made, by their places; its node must know all their parts."""
        found: defaultdict[int, list[Finding]] = defaultdict(list)
        damaged: set[int] = set()
        part = index = 0
        while True:
            reply = await self._ask(Verify(tuple(claims), self._deep, self._repair, part, index))
            for finding in reply.findings:
                if finding.blocks:
                    found[finding.claim].append(finding)
                else:
                    damaged.add(finding.claim)
            self._progress(reply.size)
            part, index = reply.part, reply.index
            if not part:
                return {place: one for place, one in found.items() if place not in damaged}

    async def _walk(self, found: VerifiedVersion, version: VersionEntry) -> None:
        """Verify all blocks of a version that can be found; below a lost page, none can."""
        batch: list[BlockId] = []
        try:
            async for block in block_ids(self._link, version.cap, shape=self._shape):
                batch.append(block)
                if len(batch) == LIST_MAX:
                    await self._verify_blocks(found, batch, version.dot.device, version.copies)
                    batch.clear()
        except LostConnectionError:  # the home's node is gone, not the file
            raise
        except (IntegrityError, NotFoundError, UnreachableError):
            pass  # the page is among the blocks that are asked for
        await self._verify_blocks(found, batch, version.dot.device, version.copies)
        self._progress(version.size)

    async def _verify_blocks(
        self, found: VerifiedVersion, blocks: Sequence[BlockId], device: NodeId, copies: int
    ) -> None:
        for batch in batched(blocks, DEEP_MAX if self._deep else LIST_MAX):
            reply = await self._ask(VerifyBlocks(tuple(batch), device, copies, self._deep, self._repair))
            found.add(reply.findings)

    async def _ask(self, message: Verify | VerifyBlocks) -> Verified:
        try:
            reply = await self._link.ask(message, Verified)
        except UnknownKindError:
            raise UnknownKindError(
                "The running node is too old to verify copies.", "Restart it with this version of capsa."
            ) from None
        self.away |= {NodeId(line.node): line for line in reply.away}
        self.sampled |= {NodeId(line.node): line for line in reply.sampled}
        return reply
