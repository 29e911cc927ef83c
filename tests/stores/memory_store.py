"""A `BlockStore` in memory: the contract in its simplest form. It keeps nothing when the process ends."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from msgspec import Struct

from capsa.core.claims import ClaimItem, ClaimPart, ReleaseNote
from capsa.core.ids import BlockId, Buffer, ClaimId, OwnerId, block_id, format_block_id
from capsa.errors import NotFoundError, RefusedError
from capsa.runtime import Clock
from capsa.stores.base import (
    COLLECTED_MAX,
    PENDING_RENEWED_SECONDS,
    PENDING_SECONDS,
    Scrubbed,
    StoreStats,
    take_up_to_size,
)


class _Cover(Struct, frozen=True):
    owner: OwnerId
    item: ClaimItem


class MemoryStore:
    """Everything in dictionaries; no method ever waits."""

    def __init__(self, *, clock: Clock) -> None:
        self._clock = clock
        self._blocks: dict[BlockId, bytes] = {}
        self._pending: dict[BlockId, dict[ClaimId, int]] = {}
        self._parts: dict[bytes, ClaimPart] = {}
        self._covers: dict[BlockId, list[_Cover]] = {}
        self._released: set[tuple[OwnerId, ClaimId]] = set()
        self._bin: dict[BlockId, int] = {}
        self._lost: set[BlockId] = set()

    async def open(self) -> None:
        """Always ready."""

    async def run(self) -> None:
        await asyncio.Event().wait()

    async def close(self) -> None:
        """Nothing to let go of."""

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        came = int(self._clock.now())
        for block, data in blocks:
            held = self._pending.setdefault(block, {})
            old = (
                block not in self._blocks or block in self._bin or held.get(claim, 0) + PENDING_RENEWED_SECONDS <= came
            )
            if old and all(cover.item.claim != claim for cover in self._covers.get(block, ())):
                held[claim] = max(came, held.get(claim, 0))
            self._blocks.setdefault(block, bytes(data))
            self._bin.pop(block, None)
            self._lost.discard(block)

    async def get(self, block: BlockId) -> Buffer:
        return self._get(block)

    async def get_several(self, blocks: Sequence[BlockId], size_max: int) -> dict[BlockId, Buffer]:
        return take_up_to_size(((block, self._blocks[block]) for block in blocks if block in self._blocks), size_max)

    async def sample(self, block: BlockId, offset: int, size: int) -> tuple[bytes, int]:
        data = self._get(block)
        start = offset % len(data) if data else 0
        return data[start : start + size], len(data)

    def _get(self, block: BlockId) -> bytes:
        if block not in self._blocks:
            raise NotFoundError(f"Block {format_block_id(block)} is not in this store.")
        return self._blocks[block]

    async def missing(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        return [block for block in blocks if block not in self._blocks]

    async def claim(self, part: ClaimPart) -> None:
        if part.digest in self._parts:
            return
        self._parts[part.digest] = part
        for item in part.items:
            for block in item.ids:
                self._covers.setdefault(block, []).append(_Cover(part.owner, item))
                self._pending.get(block, {}).pop(item.claim, None)
                self._bin.pop(block, None)

    async def claimed(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        return [
            block
            for block in blocks
            if block in self._blocks and not all(self._is_released(cover) for cover in self._covers.get(block, ()))
        ]

    async def release(self, note: ReleaseNote) -> None:
        self._released.update((note.owner, claim) for claim in note.claims)

    def _is_released(self, cover: _Cover) -> bool:
        return (cover.owner, cover.item.claim) in self._released

    async def parts(self, owner: OwnerId | None = None) -> list[bytes]:
        return sorted(digest for digest, part in self._parts.items() if owner is None or part.owner == owner)

    async def lost_parts(self) -> list[bytes]:
        return []

    async def part(self, digest: bytes) -> bytes:
        if digest not in self._parts:
            raise NotFoundError("This claim part is not in this store.")
        return self._parts[digest].signed

    async def collectable(self, now: float, *, retained: bool = True, limit: int = COLLECTED_MAX) -> list[BlockId]:
        return sorted(
            block
            for block in self._blocks
            if block not in self._bin and not self._is_kept(block, now) and (retained or not self._was_retained(block))
        )[:limit]

    def _was_retained(self, block: BlockId) -> bool:
        return any(cover.item.retain_until for cover in self._covers.get(block, ()))

    async def bin(self, blocks: Sequence[BlockId], now: float) -> None:
        self._refuse_kept(blocks, now)
        for block in blocks:
            if block in self._blocks:
                self._bin.setdefault(block, int(now))

    async def binned(self, before: float, *, retained: bool = True, limit: int = COLLECTED_MAX) -> list[BlockId]:
        return sorted(
            block
            for block, since in self._bin.items()
            if since <= before and (retained or not self._was_retained(block))
        )[:limit]

    async def binned_since(self, blocks: Sequence[BlockId]) -> dict[BlockId, int]:
        return {block: self._bin[block] for block in blocks if block in self._bin}

    def _is_kept(self, block: BlockId, now: float) -> bool:
        covers = self._covers.get(block, ())
        return any(not self._is_released(cover) or cover.item.retain_until > now for cover in covers) or any(
            came + PENDING_SECONDS > now for came in self._pending.get(block, {}).values()
        )

    async def discard(self, blocks: Sequence[BlockId], now: float) -> None:
        self._refuse_kept(blocks, now)
        for block in blocks:
            if self._blocks.pop(block, None) is not None:
                self._bin.pop(block, None)
                self._pending.pop(block, None)

    def _refuse_kept(self, blocks: Sequence[BlockId], now: float) -> None:
        kept = sum(block in self._blocks and self._is_kept(block, now) for block in blocks)
        if kept:
            raise RefusedError(f"{kept} of these blocks are still claimed.", "Release their claims first.")

    async def abandon(self, claims: Sequence[ClaimId]) -> int:
        size = 0
        for block, held in list(self._pending.items()):
            given_up = [held.pop(claim) for claim in set(claims) if claim in held]
            if given_up and not held and not self._covers.get(block) and block in self._blocks:
                size += len(self._blocks.pop(block))
                self._bin.pop(block, None)
        return size

    async def compact(self) -> int:
        return 0

    async def scrub(self, position: int, size: int) -> Scrubbed:
        wrong = [block for block, data in self._blocks.items() if block_id(data) != block]
        sizes = sum(map(len, self._blocks.values()))
        looked = Scrubbed(0, len(self._blocks), sizes, tuple(wrong))
        await self.quarantine(wrong)
        return looked

    async def damaged(self) -> list[BlockId]:
        now = self._clock.now()
        return sorted(block for block in self._lost if self._is_kept(block, now))

    async def quarantine(self, blocks: Sequence[BlockId]) -> None:
        for block in blocks:
            if self._blocks.pop(block, None) is not None or self._covers.get(block):
                self._bin.pop(block, None)
                self._lost.add(block)

    async def stats(self, without: OwnerId | None = None) -> StoreStats:
        counted = [
            data
            for block, data in self._blocks.items()
            if without is None or all(cover.owner != without for cover in self._covers.get(block, ()))
        ]
        claims = {
            (cover.owner, cover.item.claim)
            for covers in self._covers.values()
            for cover in covers
            if cover.owner != without and not self._is_released(cover)
        }
        parts_size = sum(len(part.signed) for part in self._parts.values() if part.owner != without)
        return StoreStats(
            len(counted),
            sum(map(len, counted)),
            len(claims),
            parts_size,
            binned=len(self._bin),
            binned_size_bytes=sum(len(self._blocks[block]) for block in self._bin),
        )
