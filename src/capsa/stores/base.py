"""The `BlockStore` interface, and the contract that every store keeps.

The contract of all backends (`capsa.testing.stores` tests it):

* `put`, `claim` and `release` return only when their data survives power loss.
* Every call may be repeated; a repeat changes nothing and succeeds.
* A cancelled call may or may not have happened; repeating it is safe.
* `NoSpaceError` leaves the store as it was. `get`, `release` and `claim` continue to work while there is room.
* A store does *not* check bytes against their id: `capsa.stores.wrappers.verify` does, around any store.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Protocol

from msgspec import Struct

from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import BlockId, Buffer, ClaimId, OwnerId

PENDING_SECONDS: Final = 7 * 24 * 3600
"""The grace period for which an uploaded block is safe from garbage collection until a signed claim pins it."""
PENDING_RENEWED_SECONDS: Final = 24 * 3600
"""The age from which uploading a not yet pinned block again, for the same claim, restarts its grace period."""
COLLECTED_MAX: Final = 16 * 1024
"""The default maximum number of blocks that one query for garbage collection candidates returns."""


class StoreStats(Struct, frozen=True):
    """The number and total size of the blocks and claims in a store."""

    blocks: int
    size_bytes: int
    """The total size of the blocks."""
    claims: int
    parts_size_bytes: int
    """The total size of the signed claim parts."""
    binned: int = 0
    """The number of blocks in the bin. They are also counted in `blocks` and `size_bytes`."""
    binned_size_bytes: int = 0
    recovered: int = 0
    """The Unix time at which the store was last opened with damage that may have lost unknown claims; 0 if never."""


class Scrubbed(Struct, frozen=True):
    """The result of one step of a scrub, which reads stored data to detect damage."""

    position: int
    """The position at which the next step continues; 0 when the scrub is complete."""
    blocks: int
    """The number of blocks that this step has read."""
    size_bytes: int
    damaged: tuple[BlockId, ...]


def take_up_to_size(blocks: Iterable[tuple[BlockId, Buffer]], size_max: int) -> dict[BlockId, Buffer]:
    """Return the leading blocks whose total size is at most `size_max` bytes."""
    taken: dict[BlockId, Buffer] = {}
    for block, data in blocks:
        size_max -= len(data)
        if size_max < 0:
            break
        taken[block] = data
    return taken


class BlockStore(Protocol):
    """A content-addressed store of blocks, together with the claims that protect them from garbage collection."""

    async def open(self) -> None:
        """Open the store and repair what a crash left. Raises `HomeError` on a newer format."""
        ...

    async def run(self) -> None:
        """Process queued writes until cancelled. The owner of the store runs this as one of its tasks."""
        ...

    async def close(self) -> None:
        """Finish the queued writes, and close all files. Cancel `run` first. Closing again does nothing."""
        ...

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        """Store blocks durably. They count as pending for the given claim until its signed claim part arrives.

        They stay for at least six days from now, also if they were put before. The buffers may be reused on return.
        """
        ...

    async def get(self, block: BlockId) -> Buffer:
        """Return a block's bytes. Raises `NotFoundError` if the block is not stored."""
        ...

    async def get_several(self, blocks: Sequence[BlockId], size_max: int) -> dict[BlockId, Buffer]:
        """Return many small blocks in one call: the first that can be read, up to `size_max` bytes together.

        For a block that is left out, `get` gives the reason.
        """
        ...

    async def sample(self, block: BlockId, offset: int, size: int) -> tuple[bytes, int]:
        """Read part of a block for an audit, and return these bytes and the length of the whole block.

        Up to `size` bytes are read, starting at `offset` modulo the block's length. Raises `NotFoundError` if the block
        is not stored.
        """
        ...

    async def missing(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that are not stored, in their given order."""
        ...

    async def claim(self, part: ClaimPart) -> None:
        """Pin blocks against garbage collection, by storing their owner's signed list of them (a claim part).

        The caller must have checked the signature. The blocks may arrive before or after the list.
        """
        ...

    async def claimed(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that are stored *and* covered by a stored claim part that is not released."""
        ...

    async def release(self, note: ReleaseNote) -> None:
        """Store a signed release. It ends only its signer's claims, whether they arrive before or after the release."""
        ...

    async def parts(self, owner: OwnerId | None = None) -> list[bytes]:
        """Return the digests of the claim parts here, of one owner or of all."""
        ...

    async def lost_parts(self) -> list[bytes]:
        """Return the digests of claim parts whose bytes were lost or damaged.

        They are not among `parts`. The blocks that they cover stay claimed; `claim` with the same part restores it.
        """
        ...

    async def part(self, digest: bytes) -> bytes:
        """Return the signed bytes of the claim part with the given BLAKE3 digest, or raise `NotFoundError`."""
        ...

    async def collectable(self, now: float, *, retained: bool = True, limit: int = COLLECTED_MAX) -> list[BlockId]:
        """Return up to `limit` blocks, in order, that garbage collection may move to the bin at the Unix time `now`.

        A block is protected by a claim that is not released, and by a released claim until its retain-until time. A
        block that no claim part covers is protected for seven days after it arrived (`PENDING_SECONDS`). When unknown
        claims may have been lost, all blocks are protected for seven days from then.

        If `retained` is False, blocks that any stored claim has ever retained are left out, whatever `now` is. Use this
        when the clock may be wrong.
        """
        ...

    async def bin(self, blocks: Sequence[BlockId], now: float) -> None:
        """Move blocks into the bin. They can still be read, but are not `claimed`. A put or a claim takes them out.

        Raises `RefusedError`, and moves none, if anything keeps one of them at `now`. If a claim comes during the call,
        that is a `RefusedError` as well, and some may be in the bin already. Blocks that are not here are ignored, and
        those in the bin keep their time.
        """
        ...

    async def binned(self, before: float, *, retained: bool = True, limit: int = COLLECTED_MAX) -> list[BlockId]:
        """Return up to `limit` blocks, in order, that have been in the bin since Unix time `before` or earlier.

        If `retained` is False, blocks that ever had a retention lock are left out. Use this when the clock may be
        wrong.
        """
        ...

    async def binned_since(self, blocks: Sequence[BlockId]) -> dict[BlockId, int]:
        """Return the given blocks that are in the bin, each with the Unix time at which it was moved there."""
        ...

    async def discard(self, blocks: Sequence[BlockId], now: float) -> None:
        """Delete blocks. Raises `RefusedError`, and deletes none, if anything keeps one of them at `now`.

        If a claim comes during the call, that is a `RefusedError` as well, and some may be deleted already.
        """
        ...

    async def abandon(self, claims: Sequence[ClaimId]) -> int:
        """Delete the blocks of abandoned uploads, given by their claim ids, and return the number of bytes deleted.

        A block is deleted at once, without the bin, if nothing else ever kept it: no signed claim lists it, released or
        not, and no other unfinished upload has put it. A block that is put again during the call stays. Deleted blocks
        may return, as blocks of an unfinished upload, when a lost index is rebuilt.
        """
        ...

    async def compact(self) -> int:
        """Run one step of compaction, and return the bytes of disk space freed; 0 if no step is worthwhile.

        Its bandwidth is bounded, so it may take long; gets, puts and claims continue meanwhile.
        """
        ...

    async def scrub(self, position: int, size: int) -> Scrubbed:
        """Read about `size` bytes from `position` (0: the beginning), and take damaged blocks out of service.

        Damaged claim parts become `lost_parts`. Repeating this until the position is 0 again reads everything that was
        here at the beginning.
        """
        ...

    async def damaged(self) -> list[BlockId]:
        """Return the blocks that are damaged or lost, and have not been put again.

        Only blocks that are still protected (see `collectable`) are returned, because other nodes may have deleted the
        rest.
        """
        ...

    async def quarantine(self, blocks: Sequence[BlockId]) -> None:
        """Take damaged blocks out of service: they are missing until they are put again.

        Claimed blocks that are missing already count as `damaged` from then on.
        """
        ...

    async def stats(self, without: OwnerId | None = None) -> StoreStats:
        """Return the number and size of the stored blocks and claims.

        `without` names an owner whose claims, and all blocks that these cover, are left out.
        """
        ...
