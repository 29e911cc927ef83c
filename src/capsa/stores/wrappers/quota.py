"""Store wrappers that refuse writes when the disk is full, or when the quota for other members is used up.

A node writes its own blocks through a `SpaceGuard`, and those of other members through a `QuotaStore` around it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final, Protocol

from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.health.space import SEE_USAGE
from capsa.core.ids import BlockId, Buffer, ClaimId, OwnerId
from capsa.core.store.free_space import Margin
from capsa.core.store.segments import PAYLOAD_SIZE_MAX
from capsa.core.text.quantities import show_size
from capsa.errors import CapsaError, DiskError, NoSpaceError, reason_of
from capsa.runtime import Lane, Workers
from capsa.stores.base import BlockStore
from capsa.stores.wrappers.base import StoreWrapper

_REMEASURE_SECONDS: Final = 5.0
_REMEASURE_SIZE: Final = 64 * 1024 * 1024
_REMEASURE_SHARE: Final = 64
"""Free space is measured again after writing the disk's size divided by this, as database growth is not counted."""


class Space(Protocol):
    """A disk or a store that can report its free space."""

    def space(self) -> tuple[int, int]:
        """Return free and total bytes."""
        ...


class SpaceGuard(StoreWrapper):
    """A store wrapper that keeps a margin of disk space free, by refusing writes with `NoSpaceError`.

    Puts are refused once only `Margin.FULL` is free. At `Margin.LAST`, the claims and releases of owners other than
    `own` are refused, too. All other operations may use the remaining space.

    Free space is measured every 5 s or 64 MiB (a 64th of a small disk), so the margin can be overrun by about that
    much. `spare` returns the store's unused preallocated bytes, which count as free.
    """

    def __init__(
        self, inner: BlockStore, *, own: OwnerId, disk: Space, workers: Workers, spare: Callable[[], int] = lambda: 0
    ) -> None:
        super().__init__(inner)
        self._own = own
        self._disk = disk
        self._workers = workers
        self._spare = spare
        self._free = 0
        self._total = 0
        self._full = False
        self._refused_size = 0
        self._looked: float | None = None
        self._taken = 0

    @property
    def full(self) -> bool:
        """Whether the disk is too full to be offered new blocks.

        It is set when a put is refused, or a large one would be, and stays until more than `Margin.TIGHT` is free.
        """
        return self._full

    @property
    def free(self) -> int:
        """Return the disk's free bytes at the last measurement."""
        return self._free

    @property
    def total(self) -> int:
        """Return the disk's size in bytes."""
        return self._total

    def margin_size(self, margin: Margin) -> int:
        """Return a margin in bytes for this disk."""
        return margin.size_on(self._total)

    async def room_to_spare(self, margin: Margin = Margin.TIGHT) -> int:
        """Return how many bytes can be stored until only `margin` is free. The default leaves space for new files."""
        await self.look()
        return max(0, self._free - margin.size_on(self._total))

    async def open(self) -> None:
        await self._inner.open()
        await self.look()

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        try:
            await self._take(sum(len(data) for _, data in blocks), Margin.FULL)
        except NoSpaceError:
            if await self._inner.missing([block for block, _ in blocks]):
                raise
            # All blocks are already stored, and marking them as pending for another claim takes almost no space.
        await self._inner.put(claim, blocks)

    async def put_pages(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        """Store other members' catalog pages, even on a disk that is too full for their file data.

        Like their claims, the pages are refused only at the lowest threshold of free space, `Margin.LAST`.
        """
        await self._take(sum(len(data) for _, data in blocks), Margin.LAST)
        await self._inner.put(claim, blocks)

    async def admit_metadata(self, size: int) -> None:
        """Account for `size` bytes of metadata that may use the kept space, or raise `NoSpaceError` at `Margin.FLOOR`.

        The caller then writes them to the inner store.
        """
        await self._take(size, Margin.FLOOR)

    async def claim(self, part: ClaimPart) -> None:
        if part.owner != self._own:
            await self._take(len(part.signed), Margin.LAST)
        await self._inner.claim(part)

    async def release(self, note: ReleaseNote) -> None:
        if note.owner != self._own:
            await self._take(len(note.signed), Margin.LAST)
        await self._inner.release(note)

    async def _take(self, size: int, margin: Margin) -> None:
        """Account for a write of `size` bytes, or raise `NoSpaceError` if no more than `margin` would stay free."""
        now = asyncio.get_running_loop().time()
        look_again = min(_REMEASURE_SIZE, self._total // _REMEASURE_SHARE)
        if self._looked is None or now - self._looked > _REMEASURE_SECONDS or self._taken > look_again:
            await self.look()
        if not self._fits(size, margin):
            # The estimate may be too low: some counted writes may not have happened, or space may have been freed.
            await self.look()
        if not self._fits(size, margin):
            self._full, self._refused_size = True, size
            kept = show_size(margin.size_on(self._total))
            raise NoSpaceError(
                f"The disk is full: capsa keeps {kept} free on the data directory's disk.",
                "Free some space on it." + SEE_USAGE,
            )
        self._taken += size

    def _fits(self, size: int, margin: Margin) -> bool:
        return self._free - self._taken - size > margin.size_on(self._total)

    async def look(self) -> None:
        """Measure the disk's free space now. Raises `DiskError` if that fails."""
        try:
            free, self._total = await self._workers.run(Lane.READ, self._disk.space)
        except OSError as error:
            raise DiskError(
                f"The free space of the data directory's disk cannot be read: {reason_of(error)}.", "Check the disk."
            ) from error
        self._free = min(self._total, free + self._spare())
        self._looked = asyncio.get_running_loop().time()
        self._taken = 0
        # A refused put leaves a little more than the margin free. That must look full to the next process, too.
        put_size = max(self._refused_size, min(PAYLOAD_SIZE_MAX, Margin.LAST.size_on(self._total)))
        stays_full = self._full and self._free <= Margin.TIGHT.size_on(self._total)
        self._full = stays_full or not self._fits(put_size, Margin.FULL)
        if not self._full:
            self._refused_size = 0


class QuotaStore(StoreWrapper):
    """A store wrapper that limits the data of owners other than `own` to `capacity` bytes, with `NoSpaceError`.

    Both blocks and claim parts count, and so does a block that the local owner has not claimed yet. Each write is added
    to the usage as if it were new, and the real usage is measured before anything is refused.
    """

    def __init__(self, inner: BlockStore, *, own: OwnerId, capacity: int) -> None:
        super().__init__(inner)
        self._own = own
        self.capacity = capacity
        self._used = 0
        self._coming = 0
        self._begun = 0

    @property
    def used(self) -> int:
        """Return the bytes that are stored for other members. This may be a slight overestimate."""
        return self._used

    async def open(self) -> None:
        await self._inner.open()
        await self.measure()

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        size = sum(len(data) for _, data in blocks)
        if not self._fits(size):
            await self.measure()
            missing = set(await self._inner.missing([block for block, _ in blocks]))
            size = sum(len(data) for block, data in dict(blocks).items() if block in missing)
        with self._reserved(size):
            await self._inner.put(claim, blocks)

    async def claim(self, part: ClaimPart) -> None:
        size = 0 if part.owner == self._own else len(part.signed)
        if not self._fits(size):
            await self.measure()
            if part.digest in await self._inner.parts(part.owner):
                size = 0
        with self._reserved(size):
            await self._inner.claim(part)

    def _fits(self, size: int) -> bool:
        return size == 0 or self._used + size <= self.capacity

    @contextmanager
    def _reserved(self, size: int) -> Iterator[None]:
        """Charge `size` bytes to the quota for the write in the body, or raise `NoSpaceError`.

        If the write fails, the bytes are refunded.
        """
        if not self._fits(size):
            raise NoSpaceError("This node has reached its capacity for others.", "Store it on another node.")
        self._used += size
        self._coming += size
        self._begun += size
        try:
            yield
        except CapsaError:
            self._used -= size
            raise
        finally:
            self._coming -= size

    async def measure(self) -> None:
        """Recompute the usage from the store's statistics, plus the writes that are still in progress."""
        coming, begun = self._coming, self._begun
        stats = await self._inner.stats(self._own)
        self._used = stats.size_bytes + stats.parts_size_bytes + coming + self._begun - begun
