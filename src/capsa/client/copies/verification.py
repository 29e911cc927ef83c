"""Have the members prove now that they have all blocks of versions: to count copies, and to find missing ones."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Self

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.copies.counts import (
    BATCH_MAX,
    Holdings,
    VersionCopies,
    ask_copies,
    ask_copy_rule,
    ask_watched,
    count_proven,
)
from capsa.client.copies.replication import locate_versions
from capsa.client.files.blocks import block_ids
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.copies import DEEP_MAX, Finding, Verified, Verify, VerifyBlocks
from capsa.core.copies.redundancy import CopyStatus, worst
from capsa.core.files.caps import Cap
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.members.named_nodes import AwayLine
from capsa.core.messages import LIST_MAX
from capsa.errors import (
    DiskError,
    IntegrityError,
    LostConnectionError,
    NotFoundError,
    UnreachableError,
)
from capsa.runtime import in_parallel


async def find_holdings(
    link: ControlClient, file: Cap | VersionEntry, *, shape: Shape = DEFAULT_SHAPE, here_only: bool = False
) -> Holdings:
    """Ask the members to prove that they store all blocks of a file. Raises the errors of `ControlClient.ask`.

    With `here_only`, only the local node is asked, though the file's tree may be fetched from other nodes.
    """
    holdings = Holdings()
    async for batch in abatched(block_ids(link, file, shape=shape), LIST_MAX):
        await holdings.ask(link, batch, here_only=here_only)
    return holdings


async def count_holdings(
    link: ControlClient, version: VersionEntry, holdings: Holdings, *, home: NodeId
) -> VersionCopies:
    """Convert the nodes' proofs of storage, as `find_holdings` returns them, into a version's copy counts."""
    for known in await ask_copies(link, [version], home=home, prove=False) if holdings.drops_local_copies else ():
        # Only the node knows whether an additional remote copy is wanted in place of the local copy.
        if known.offloaded:
            return VersionCopies(version, min(holdings.least, known.wanted), known.wanted, offloaded=True)
    watched = await ask_watched(link, [version], home=home)
    return count_proven(version, holdings.least, await ask_copy_rule(link), watched.get(version.claim))


async def prove_each(
    link: ControlClient, versions: Sequence[VersionEntry], *, home: NodeId, shape: Shape = DEFAULT_SHAPE
) -> list[VersionCopies]:
    """Count by proof the copies of the versions that the local node lacks, or that another device stored.

    For the others, the node's records are right. A version that no node has counts as 0 copies. The records also stand
    in for a proof if the pages that list the blocks of a version are on a target that cannot be read now.
    """

    async def prove(version: VersionEntry) -> VersionCopies | DiskError | None:
        holdings = partial(find_holdings, link, version, shape=shape)
        try:
            if version.dot.device == home and (await holdings(here_only=True)).least:
                return None
            return await count_holdings(link, version, await holdings(), home=home)
        except LostConnectionError:
            # Losing the connection to the local node must not be mistaken for a loss of the file.
            raise
        except IntegrityError, NotFoundError, UnreachableError:
            return await count_holdings(link, version, Holdings(), home=home)
        except DiskError as error:
            return error

    found = list(zip(versions, await _once_a_pack(prove, versions), strict=True))
    proven = [replace(copies, version=version) for version, copies in found if isinstance(copies, VersionCopies)]
    unread = {version: error for version, error in found if isinstance(error, DiskError)}
    return proven + await _count_on_targets(link, unread, home=home)


async def _count_on_targets(
    link: ControlClient, unread: Mapping[VersionEntry, DiskError], *, home: NodeId
) -> list[VersionCopies]:
    """Count copies from the node's records, for versions whose trees could not be read because of a disk error.

    Raises that error if a version is neither on a target nor known to be lost.
    """
    counted = []
    for version, known in zip(unread, await locate_versions(link, list(unread), home=home), strict=True):
        if not (known.targets or known.is_lost_at_nodes):
            raise unread[version]
        if known.is_lost_at_nodes or version.dot.device != home:
            copies = 0 if known.is_lost_at_nodes else known.remote + (not known.watched)
            counted.append(count_proven(version, copies, await ask_copy_rule(link)))
    return counted


async def _once_a_pack[R](work: Callable[[VersionEntry], Awaitable[R]], versions: Sequence[VersionEntry]) -> list[R]:
    """Return the result of `work` for each version, calling it only once for small files that share a pack.

    The files must also have the same writer and the same number of copies.
    """
    kinds = [
        (one.root, one.dot.device, one.copies) if one.packing and one.blocks == 1 else at
        for at, one in enumerate(versions)
    ]
    firsts = dict(zip(kinds, versions, strict=True))
    results = dict(zip(firsts, await in_parallel(work, firsts.values()), strict=True))
    return [results[kind] for kind in kinds]


async def find_copies(link: ControlClient, versions: Sequence[VersionEntry], *, home: NodeId) -> list[VersionCopies]:
    """Count the copies of each version from the local node's records, or by proof where it has no records."""
    found = await ask_copies(link, versions, home=home, prove=False)
    unknown = [copies.version for copies in found if not copies.counted]
    found += await ask_copies(link, [version for version in unknown if version.dot.device == home], home=home)
    found += await prove_each(link, [version for version in unknown if version.dot.device != home], home=home)
    by_dot = {copies.version.dot: copies for copies in found}
    return [by_dot[version.dot] for version in versions]


class VerifiedVersion(Struct):
    """The result of verifying the copies of one file version, or of metadata, which has an empty path."""

    path: str = ""
    copies: CopyStatus = CopyStatus(0, 0)
    """The copies of the least replicated block."""
    blocks: int = 0
    missing: int = 0
    """The number of blocks that have too few copies."""
    lost: int = 0
    """The number of blocks that have no copy."""
    damaged: int = 0
    """The number of damaged copies that were found."""
    snapshot: str = ""
    """The id of a snapshot that needs the version, if the version is not in the catalog."""
    unchecked: int = 0
    """How many blocks may be only on targets that cannot be read now."""

    def add(self, findings: Iterable[Finding]) -> Self:
        """Add the verification results for some of the version's blocks to the totals, and return `self`."""
        for found in findings:
            copies = CopyStatus(found.durable, found.wanted, found.offline, at_home=not found.is_remote_only)
            self.copies = worst((self.copies, copies)) if self.blocks else copies
            self.blocks += found.blocks
            self.missing += found.missing
            self.lost += found.lost
            self.damaged += found.damaged
            self.unchecked += found.unchecked
        return self


class CopyVerifier:
    """Verifies that the holders of file versions still have their blocks, and optionally repairs missing copies."""

    def __init__(
        self,
        link: ControlClient,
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
        """The nodes that did not answer."""

    async def verify(self, versions: AsyncIterator[VersionEntry]) -> AsyncIterator[VerifiedVersion]:
        """Have the holders prove that they still store each file version, and yield the results in order.

        The local node knows the blocks of the versions that this computer stored, or took over from a revoked computer.
        The blocks of other versions are found by walking their Merkle trees.
        """
        async for batch in abatched(versions, BATCH_MAX):
            for found in await self.verify_versions(batch):
                yield found

    async def verify_versions(self, batch: Sequence[VersionEntry]) -> list[VerifiedVersion]:
        """Have the holders prove that they still store up to `BATCH_MAX` file versions; return a result for each."""
        known = await self._verify_claims([version.claim for version in batch]) if batch else {}
        known = {at: found for at, found in known.items() if sum(one.blocks for one in found) >= batch[at].blocks}
        # The node knows no holders yet for a claim that it has just inherited, so all members must be asked.
        known = {at: found for at, found in known.items() if all(one.durable or one.lost for one in found)}
        unknown = [version for place, version in enumerate(batch) if place not in known]
        walked = iter(await _once_a_pack(self._walk, unknown))
        return [
            VerifiedVersion(version.key).add(known[place])
            if place in known
            else replace(next(walked), path=version.key)
            for place, version in enumerate(batch)
        ]

    async def verify_pages(
        self, found: VerifiedVersion, batch: Sequence[tuple[NodeId, ClaimId, BlockId]], copies: int
    ) -> None:
        """Verify the copies of up to `BATCH_MAX` metadata blocks, and add the results to `found`.

        `batch` has for each block the device that stored it, its claim and its id. `copies` is the wanted number of
        remote copies.
        """
        known = await self._verify_claims([claim for _, claim, _ in batch])
        others: defaultdict[NodeId, list[tuple[ClaimId, BlockId]]] = defaultdict(list)
        for place, (device, claim, block) in enumerate(batch):
            if place in known:
                found.add(known[place])
            else:
                others[device].append((claim, block))
        for device, blocks in others.items():
            await self._verify_blocks(found, blocks, device, copies)

    async def _verify_claims(self, claims: Sequence[ClaimId]) -> dict[int, list[Finding]]:
        """Verify the claims that the local node knows completely, and return the results by index in `claims`."""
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

    async def _walk(self, version: VersionEntry) -> VerifiedVersion:
        """Verify the copies of a file version by walking its Merkle tree. Blocks below a lost tree page are missed."""
        found, batch = VerifiedVersion(version.key), list[tuple[ClaimId, BlockId]]()
        try:
            async for block in block_ids(self._link, version, shape=self._shape):
                batch.append((version.claim, block))
                if len(batch) == LIST_MAX:
                    await self._verify_blocks(found, batch, version.dot.device, version.copies)
                    batch.clear()
        except LostConnectionError:
            # Losing the connection to the local node must not be mistaken for a loss of the file.
            raise
        except IntegrityError, NotFoundError, UnreachableError:
            # The unreadable page was listed before it was fetched, so it is verified and reported with the others.
            pass
        await self._verify_blocks(found, batch, version.dot.device, version.copies)
        self._progress(version.size)
        return found

    async def _verify_blocks(
        self, found: VerifiedVersion, blocks: Sequence[tuple[ClaimId, BlockId]], device: NodeId, copies: int
    ) -> None:
        for batch in batched(blocks, DEEP_MAX if self._deep else LIST_MAX):
            ids, claims = tuple(block for _, block in batch), tuple(dict.fromkeys(claim for claim, _ in batch))
            reply = await self._ask(VerifyBlocks(ids, device, copies, self._deep, self._repair, claims))
            found.add(reply.findings)

    async def _ask(self, message: Verify | VerifyBlocks) -> Verified:
        reply = await self._link.ask(message)
        self.away |= {NodeId(line.node): line for line in reply.away}
        return reply
