"""Send finished packs to the local node, check that deduplicated packs still exist, and claim a version's packs."""

from __future__ import annotations

import asyncio
from collections.abc import Container, Iterable
from contextlib import suppress
from typing import Final

from capsa.client.claim.signer import Block, OpenClaim, Signer, SizedBlocks, store_small_blocks
from capsa.client.encode.piece_index import PieceIndex, Row
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.control.claims import RestoreBlocks
from capsa.core.control.commands import Offer, Route
from capsa.core.files.packer import Pack, PackedTree, Packer, Piece
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX
from capsa.errors import DiskError
from capsa.runtime import TaskGroup

_HANDED_AT_ONCE: Final = 2
"""The maximum number of packs in transit to the local node, which has some more in transit to the holders."""
_TAKEN_TOGETHER: Final = 4
"""The maximum number of packs that one request has the node verify or fetch, because it holds them in memory."""


class Outbox:
    """Sends the packs of one batch of files to the local node. All have arrived once the task group has ended."""

    def __init__(
        self,
        link: ControlClient,
        index: PieceIndex,
        tasks: TaskGroup,
        *,
        spread: bool,
        route: Route = Route.HOME,
    ) -> None:
        """Prepare to send finished packs to the local node, in background tasks of the group `tasks`.

        `index` is the deduplication index. If `spread` is false, the packs are not copied to other nodes yet. `route`
        says whether the node writes them to its store, to backup targets, or to both.
        """
        self._link = link
        self._index = index
        self._tasks = tasks
        self._spread = spread
        self._route = route
        self._slots = asyncio.Semaphore(_HANDED_AT_ONCE)
        self._sends: set[asyncio.Task[None]] = set()
        self._usable: dict[BlockId, bool] = {}
        self._first: dict[Pack, tuple[ClaimId, int]] = {}
        """The claim id and the number of copies with which to store each unsent pack: those of its first file."""
        self._rows: dict[Pack, list[Row]] = {}
        self.fresh: dict[bytes, Piece] = {}
        """The newly packed pieces (blobs) that are not in the deduplication index yet, by their names in that index."""

    def expect(self, piece: Piece, claim: ClaimId, copies: int, name: bytes = b"") -> None:
        """Register a newly packed piece (blob), to be added to the deduplication index once its pack is sent.

        `name` is its name in that index; a piece without a name is not indexed. The pack is stored with the claim id
        and the number of copies of its first piece.
        """
        self._first.setdefault(piece.pack, (claim, copies))
        if name:
            self._rows.setdefault(piece.pack, []).append((name, piece))
            self.fresh[name] = piece

    async def send(self, packer: Packer) -> None:
        """Start sending a packer's finished packs to the local node. This waits only while too many are in transit."""
        for pack, data in packer.take_sealed():
            await self._slots.acquire()
            self._sends.add(task := self._tasks.create_task(self._send(pack, data)))
            task.add_done_callback(self._sends.discard)

    async def _send(self, pack: Pack, data: bytearray) -> None:
        try:
            (claim, copies), rows = self._first.pop(pack), self._rows.pop(pack, [])
            block = Block(pack.id, memoryview(data))
            await store_small_blocks(self._link, claim, copies, [block], spread=self._spread, route=self._route)
            # The pieces are indexed at once, so that an interrupted put does not have to send this pack again.
            await self._index.note(rows)
            for name, piece in rows:
                if self.fresh.get(name) is piece:
                    del self.fresh[name]
        finally:
            self._slots.release()

    async def wait(self) -> None:
        """Wait until the local node has all packs that are being sent."""
        await asyncio.gather(*self._sends)

    async def secure(self, packs: Iterable[tuple[BlockId, ClaimId]]) -> None:
        """Have the local node keep existing packs that deduplication is about to reuse, fetching them if necessary."""
        unknown = {pack: claim for pack, claim in packs if pack not in self._usable}
        for some in batched(unknown, LIST_MAX):
            wanted = await self._link.ask(Offer(unknown[some[0]], tuple(some), route=self._route))
            self._usable |= dict.fromkeys(some, True)
            for taken in batched([some[index] for index in wanted.indexes], _TAKEN_TOGETHER):
                self._usable |= dict.fromkeys(taken, False)
                # If the packs are on an unplugged target, they stay unusable, and their content is packed again.
                with suppress(DiskError):
                    reply = await self._link.ask(RestoreBlocks(unknown[taken[0]], tuple(taken)))
                    self._usable |= {pack: size > 0 for pack, size in zip(taken, reply.sizes, strict=True)}

    def is_usable(self, pack: BlockId) -> bool:
        """Whether an existing pack was confirmed to be available, so that new files may deduplicate against it."""
        return self._usable.get(pack, False)


class PackClaim:
    """Collects the packs that one file version refers to, in order to claim each once, and counts the bytes it uses."""

    def __init__(self, signer: Signer, outbox: Outbox, claim: OpenClaim, *, wait: bool) -> None:
        self._signer = signer
        self._outbox = outbox
        self._wait = wait
        self._unclaimed: dict[Pack | BlockId, Pack] = {}
        self._claimed: set[BlockId] = set()
        self.open = claim
        self.size = self.new_bytes = 0

    def add(self, pieces: Iterable[Piece]) -> None:
        """Record that the file version uses these pieces (blobs), so that their packs get claimed (pinned)."""
        for piece in pieces:
            self.size += piece.stored
            if piece.pack.id not in self._claimed:
                self._unclaimed[piece.pack.id or piece.pack] = piece.pack

    def add_new(self, piece: Piece, name: bytes = b"") -> None:
        """Count a piece (blob) as newly written data of this file version, and register it for deduplication.

        `name` is its name in the deduplication index, if any.
        """
        self.new_bytes += piece.stored
        self._outbox.expect(piece, self.open.id, self.open.copies, name)

    async def add_tree(self, tree: PackedTree, packer: Packer) -> None:
        """Record the chunks and nodes added to a file's Merkle tree since the last call, and send the full packs.

        The packs that contain them are later claimed (pinned) for this file version.
        """
        self.add(pieces := tree.take_pieces())
        for page in (piece for piece in pieces if not piece.digest):
            self.add_new(page)
        await self._outbox.send(packer)

    async def claim_above(self, size: int | None = None) -> bool:
        """Claim (pin) a file's finished packs early if enough have accumulated, and return whether that was done.

        The packs are enough if they total `size` bytes, or fill half of one signed list of blocks (claim part).
        """
        if 2 * len(self._unclaimed) < PART_BLOCKS_MAX and (
            size is None or sum(pack.size for pack in self._unclaimed.values()) < size
        ):
            return False
        self._add_sealed()
        await self._outbox.wait()
        await self._signer.commit_all([self.open], wait=self._wait)
        return True

    def take_among(self, packs: Container[BlockId]) -> SizedBlocks:
        """Hand those of the given packs that the file version uses, but has not claimed (pinned), over to the caller.

        Returns their ids and sizes. The caller must claim them, as compaction does for old packs without fetching them.
        """
        taken = [pack for pack in self._unclaimed.values() if pack.id in packs]
        self._unclaimed = {name: pack for name, pack in self._unclaimed.items() if pack.id not in packs}
        self._claimed.update(pack.id for pack in taken)
        return [(pack.id, pack.size) for pack in taken]

    def finish(self) -> int:
        """Add a file version's remaining packs to its claim (pin), and return how many packs the version uses.

        All of these packs must be finished.
        """
        self._add_sealed()
        return len(self._claimed)

    def _add_sealed(self) -> None:
        sealed = {pack.id: pack.size for pack in self._unclaimed.values() if pack.id and pack.id not in self._claimed}
        self._unclaimed = {pack: pack for pack in self._unclaimed.values() if not pack.id}
        self._claimed |= sealed.keys()
        self.open.unsigned += sealed.items()
