"""Restore from holders that are never online together, by prefetching blocks from each while it is online.

The pages that name a file's blocks may be at a holder who comes later. So blocks are found through the owner's claims,
which list them without any key. Files are identified by their root blocks here: the files of a pack share one.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from capsa.client.gets.blocks import PostponedError, RetryingBlocks
from capsa.client.gets.spool import Spool, Spooled
from capsa.client.link import ControlClient
from capsa.client.pack_cache import PackCache
from capsa.client.scan.jobs import Progress
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import read_attributes
from capsa.core.claims import ClaimItem, ClaimPart
from capsa.core.control.claims import BinHolders
from capsa.core.control.commands import Greeted
from capsa.core.control.visits import FetchOnline, FetchPartAt, ListOnlineNodes, ListPartsAt
from capsa.core.copies.offload import PAGE_BLOCK_SIZE_MAX
from capsa.core.files.pages import Kind
from capsa.core.hash_set import HashSet
from capsa.core.ids import BlockId, ClaimId, NetworkId
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, IntegrityError, LostConnectionError, NotFoundError, UnreachableError
from capsa.runtime import Lane, Workers, concurrently
from capsa.suppression import suppress_and_log

POSTPONED: Final = "A block of this file is on no node that is online."
_AT_ONCE: Final = 8
_LISTING_SECONDS: Final = 600.0
"""How long one node is asked for its claims: a lying node can list them without end."""
_SPOOL_PERCENT: Final = 95
"""The percentage of free disk space that prefetched blocks and the largest unrestored file may take together."""


class Prefetcher:
    """The block source of a restore that runs in rounds, one for each time that a holder comes online.

    Between rounds, it fetches the blocks of unfinished files into a spool on disk.
    """

    def __init__(self, link: ControlClient, facts: Greeted, workers: Workers) -> None:
        self._link = link
        self._facts = facts
        self._workers = workers
        self._patient: RetryingBlocks | None = RetryingBlocks(link)
        """A block source that retries during short outages; None once a holder has turned out to be offline."""
        self._packs = PackCache()
        self._unreachable = set[BlockId]()
        self._settled = HashSet()
        self._settled_size = self._reported_size = 0
        self._reread = set[BlockId]()
        """The root blocks that stay in the prefetch folder after their files are restored.

        A resumed restore reads them again, for permissions or the target of a link.
        """
        self._blocks_of: dict[BlockId, set[BlockId]] = {}
        self._files_left = Counter[BlockId]()
        self._roots_using = Counter[BlockId]()
        self.spool = Spool()
        self._spooled = self.spool.stored[Spooled.BLOCK]
        self.knows_all_files = True
        """Whether the whole catalog was readable.

        If not, spooled blocks are kept after use, because an unlisted file may share a pack with a restored file.
        """
        self.rounds = 0
        self.postponed: list[VersionEntry] = []
        """The files of the last round that need a holder who is offline."""
        self.lacks_space = False

    # --- while files are written

    async def fetch(self, block: BlockId, size: int = 0, /) -> memoryview:
        """Return a block; `PostponedError` if only nodes that are offline can have it."""
        if self._patient is None or block in self._spooled:
            return await self._packs.fetch(block, partial(self._fetch, block, size))
        # This path needs no cache here, because the connection to the node caches packs itself.
        return await self._fetch(block, size)

    async def _fetch(self, block: BlockId, size: int) -> memoryview:
        if block in self._spooled and (data := await self._workers.run(Lane.SEAL, self._read, block)):
            return memoryview(data)
        try:
            if block not in self._unreachable:
                return await (self._patient.fetch if self._patient else self._fetch_online)(block, size)
        except LostConnectionError:
            raise
        except UnreachableError:
            self._patient = None
            self._unreachable.add(block)
        raise PostponedError(POSTPONED)

    def _read(self, block: BlockId) -> bytes | None:
        return self.spool.read(Spooled.BLOCK, block)

    async def _fetch_online(self, block: BlockId, size: int) -> memoryview:
        return (await self._link.call(FetchOnline(block, size)))[1]

    async def fetch_several(self, blocks: Sequence[BlockId], /) -> Mapping[BlockId, memoryview]:
        """Return the small blocks that the node can deliver immediately, except those that are already spooled."""
        return await self._link.fetch_several([block for block in blocks if block not in self._spooled])

    async def fetch_run(self, sizes: Mapping[BlockId, int], /) -> Mapping[BlockId, memoryview]:
        """Return the blocks of a run that the node can deliver immediately; none once blocks are being spooled."""
        return {} if self._spooled else await self._link.fetch_run(sizes)

    def counting_once(self, progress: Progress) -> Progress:
        """Wrap a progress callback for the next round, so that the bytes of retried files are not counted twice."""
        reached = self._settled_size

        def count(size: int) -> None:
            nonlocal reached
            reached += size
            progress(max(0, reached - self._reported_size))
            self._reported_size = max(reached, self._reported_size)

        return count

    def is_due(self, version: VersionEntry) -> bool:
        """Whether a version still has to be restored: no earlier round has restored it, or failed for good."""
        return version.is_folder_metadata or version.key not in self._settled

    async def begin_round(self, due: AsyncIterator[VersionEntry]) -> None:
        """Start another pass of the restore over the file versions that are still to be written (`due`).

        This counts which prefetched blocks they use, so that each block is deleted after its last use.
        """
        self.rounds, self.postponed = self.rounds + 1, []
        self._unreachable.clear()
        if not self._spooled:
            return
        claims, self._files_left = dict[ClaimId, BlockId](), Counter()
        space = await self._workers.run(Lane.SEAL, self.spool.free_size)
        async for version in due:
            if _is_reread(version):
                self._reread.add(version.root)
            if not version.is_folder_metadata:
                claims[version.claim] = version.root
                self._files_left[version.root] += 1
                space -= version.size
        await self._collect_claims((await self._link.ask(ListOnlineNodes())).online)
        self._blocks_of = await self._workers.run(Lane.SEAL, self._blocks_by_root, claims)
        self._roots_using = Counter(block for blocks in self._blocks_of.values() for block in blocks)
        # If space is short, delete the blocks of unselected files, which were fetched while the catalog was unreadable.
        if space < 0:
            unneeded = self._spooled.keys() - self._roots_using.keys() - self._reread
            await self._workers.run(Lane.SEAL, self.spool.discard, Spooled.BLOCK, unneeded)

    async def settle(self, version: VersionEntry) -> None:
        """Mark a version as restored or finally failed, and delete the spooled blocks that no other file needs."""
        if version.is_folder_metadata:
            return
        self._settled.add(version.key)
        self._settled_size += version.size
        if self.knows_all_files and version.root in self._blocks_of:
            self._files_left[version.root] -= 1
            if not self._files_left[version.root]:
                self._roots_using.subtract(blocks := self._blocks_of.pop(version.root))
                unused = [block for block in blocks - self._reread if not self._roots_using[block]]
                await self._workers.run(Lane.SEAL, self.spool.discard, Spooled.BLOCK, unused)

    # --- between rounds

    @property
    def can_continue(self) -> bool:
        """Whether the restore can make progress, because a block that its last pass lacked has been prefetched."""
        return any(block in self._spooled for block in self._unreachable)

    async def prefetch(self, online: Sequence[bytes], versions: AsyncIterator[VersionEntry] | None) -> set[bytes]:
        """Download the blocks that the restore still needs into the spool; return the nodes with no more to give.

        `versions` is None if the catalog cannot be read yet. Any of the owner's blocks may then be needed, and they are
        fetched into at most half of the free disk space.
        """
        visited = await self._collect_claims(online)
        sizes, pages = await self._workers.run(Lane.SEAL, self._claimed_blocks)
        free = await self._workers.run(Lane.SEAL, self.spool.free_size)
        if versions is None:
            space = (free - sum(size for block, size in sizes.items() if block in self._spooled)) // 2
            # Pages go to the local node instead of the spool, because all commands read the catalog from the node.
            for some in batched(pages, LIST_MAX):
                await self._link.gather_blocks(await self._locate(some))
            wanted = sizes.keys() - pages
        else:
            space = free * _SPOOL_PERCENT // 100 - max((version.size for version in self.postponed), default=0)
            claims = {version.claim: version.root for version in self.postponed}
            wanted = {version.root async for version in versions if _is_reread(version)}
            wanted.update(*(await self._workers.run(Lane.SEAL, self._blocks_by_root, claims)).values())
        self.lacks_space = False
        for some in batched([block for block in sizes if block in wanted and block not in self._spooled], LIST_MAX):
            holders = await self._locate(some)
            for blocks in batched(list(holders), _AT_ONCE):
                if (space := space - sum(sizes[block] for block in blocks)) < 0:
                    self.lacks_space = True
                    return set()
                await concurrently(self._spool_block(block, sizes[block]) for block in blocks)
                visited.difference_update(*(holders[block] for block in blocks if block not in self._spooled))
                now_online = (await self._link.ask(ListOnlineNodes())).online
                if versions is None and not set(online).issuperset(now_online):
                    # Another holder has come online, so the catalog may be readable now.
                    return set()
        return visited.intersection((await self._link.ask(ListOnlineNodes())).online)

    async def _spool_block(self, block: BlockId, size: int) -> None:
        try:
            data = await self._fetch_online(block, size)
        except LostConnectionError:
            raise
        except NotFoundError, UnreachableError:
            return
        await self._workers.run(Lane.SEAL, self.spool.write, Spooled.BLOCK, data)

    async def _locate(self, blocks: Sequence[BlockId]) -> dict[BlockId, set[bytes]]:
        """Return the online holders of those blocks that the owner's node does not keep itself."""
        holders = defaultdict[BlockId, set[bytes]](set)
        for line in (await self._link.ask(BinHolders(tuple(blocks)))).nodes:
            for index in line.indexes:
                holders[blocks[index]].add(line.node)
        return {block: nodes for block, nodes in holders.items() if self._facts.node not in nodes}

    # --- claims

    async def _collect_claims(self, online: Sequence[bytes]) -> set[bytes]:
        """Download the signed lists of the owner's blocks from the given nodes and from the local node.

        These lists (claim parts) show what can be prefetched. Returns the nodes that were read to the end.
        """
        complete = set()
        for node in (self._facts.node, *online):
            with suppress_and_log(CapsaError, TimeoutError, reason="The node does not count as read to the end."):
                async with asyncio.timeout(_LISTING_SECONDS):
                    after = b""
                    while digests := (await self._link.ask(ListPartsAt(node, after))).digests:
                        for some in batched(digests, _AT_ONCE):
                            await concurrently(self._spool_part(node, digest) for digest in some)
                        after = digests[-1]
                complete.add(node)
        return complete

    async def _spool_part(self, node: bytes, digest: bytes) -> None:
        if digest not in self.spool.stored[Spooled.CLAIM_PART]:
            # A damaged or missing claim part is skipped, because another holder may have an intact copy.
            with suppress(IntegrityError, NotFoundError):
                signed = (await self._link.call(FetchPartAt(node, digest)))[1]
                if ClaimPart.parse(signed, NetworkId(self._facts.network)).owner == self._facts.owner:
                    await self._workers.run(Lane.SEAL, self.spool.write, Spooled.CLAIM_PART, signed)

    def _claims(self) -> Iterator[ClaimItem]:
        for digest in sorted(self.spool.stored[Spooled.CLAIM_PART]):
            if signed := self.spool.read(Spooled.CLAIM_PART, digest):
                yield from ClaimPart.parse(signed, NetworkId(self._facts.network)).items

    def _claimed_blocks(self) -> tuple[dict[BlockId, int], list[BlockId]]:
        """Return the sizes of the owner's blocks, and the ids of those that may be catalog or snapshot metadata.

        The blocks are known from the downloaded claims (signed lists of blocks to keep).
        """
        sizes, pages = dict[BlockId, int](), set[BlockId]()
        for item in self._claims():
            sizes.update(zip(item.ids, item.sizes, strict=True))
            if len(item.ids) == 1 and item.sizes[0] <= PAGE_BLOCK_SIZE_MAX:
                pages.update(item.ids)
        return sizes, sorted(pages)

    def _blocks_by_root(self, claims: Mapping[ClaimId, BlockId]) -> dict[BlockId, set[BlockId]]:
        """Return the ids of all blocks of some files, keyed by each file's root block.

        The ids come from claims (signed lists of blocks to keep), and `claims` maps each file's claim to its root
        block. Every other claim on such a root counts, too: a holder that was offline during a snapshot lacks its
        claims.
        """
        blocks = {root: {root} for root in claims.values()}
        roots = defaultdict(set, {claim: {root} for claim, root in claims.items()})
        for item in self._claims():
            if named := blocks.keys() & item.ids:
                roots[item.claim] |= named
        # A second pass is needed, because only one of a large claim's parts lists the root block.
        for item in self._claims():
            for root in roots.get(item.claim, ()):
                blocks[root].update(item.ids)
        return blocks


def _is_reread(version: VersionEntry) -> bool:
    """Whether a restore needs a file's root block for its metadata, even if the file is on the disk already."""
    attributes = read_attributes(version)
    if attributes is None:
        return True
    return not version.is_folder_metadata and (version.kind is not Kind.FILE or bool(attributes.special))
