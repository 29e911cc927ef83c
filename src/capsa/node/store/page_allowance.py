"""Accept members' catalog pages even beyond this node's quotas, up to a fixed allowance.

If a catalog's pages are not replicated, the owner's other computers cannot see its new files. Pages are encrypted, so
only their claim ids distinguish them from other blocks. Any member could forge those ids, hence the allowance's limit.
"""

from __future__ import annotations

import asyncio
from typing import Final

from msgspec import Struct

from capsa.core.batches import BlockBatch
from capsa.core.catalog.pages import PAGE_SIZE_MAX
from capsa.core.claims import ClaimPart, is_page_claim
from capsa.core.encoding import decode
from capsa.core.encryption import sealed_size
from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.errors import NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.node.settings import PAGE_ALLOWANCE

_CHARGE_MIN: Final = 16 * 1024
"""The minimum bytes charged for each catalog page or claim part accepted beyond a quota, to limit their number."""
_BLOCK_SIZE_MAX: Final = sealed_size(PAGE_SIZE_MAX)
_KEY: Final = "allowance "
_KEPT_SIZE_MAX: Final = 64 * (PAGE_ALLOWANCE // _CHARGE_MIN)


class _StoredCharges(Struct, frozen=True, array_like=True):
    sizes: tuple[tuple[bytes, int], ...]


class PageAllowance(Component):
    """Stores catalog pages that a quota refused, and tracks how much of each owner's extra allowance they use."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._store = self._storage.store
        self._lock = asyncio.Lock()

    async def put(self, owner: OwnerId, claim: ClaimId, batch: BlockBatch, refusal: NoSpaceError) -> None:
        """Store blocks that a quota refused if they are catalog pages within the allowance, or raise `refusal`."""
        if not is_page_claim(claim) or any(len(data) > _BLOCK_SIZE_MAX for _, data in batch):
            raise refusal
        async with self._lock:
            await self._charge(owner, {block: len(data) for block, data in batch}, refusal)
            await self._store.put_pages(claim, batch)

    async def claim(self, part: ClaimPart, refusal: NoSpaceError) -> None:
        """Accept a claim part (request to keep blocks) despite a full quota if it is exempt, or raise `refusal`.

        Exempt are claims on blocks in the bin (trash), and claims on catalog pages within the owner's extra allowance.
        """
        # Blocks in the bin already use their disk space, and may be their owner's last copy.
        if await self._store.binned_since(part.ids):
            await self._store.claim(part)
            return
        if not part.is_of_pages or any(size > _BLOCK_SIZE_MAX for _, size, _ in part.blocks):
            raise refusal
        async with self._lock:
            await self._charge(part.owner, {part.digest: len(part.signed)}, refusal)
            await self._store.claim(part)

    async def _charge(self, owner: OwnerId, sizes: dict[bytes, int], refusal: NoSpaceError) -> None:
        """Charge catalog data to an owner's extra space beyond its quota; raise `refusal` if it does not fit.

        `sizes` has the bytes of each block or claim part, by its id. Call this before storing them, so that a crash in
        between cannot leave them uncharged.
        """
        key = _KEY + owner.hex()
        kept = await self._on_disk(self._state.value, key)
        taken = dict(decode(_StoredCharges, kept, size_max=_KEPT_SIZE_MAX).sizes) if kept else {}
        new = {name: max(size, _CHARGE_MIN) for name, size in sizes.items() if name not in taken}
        if not new:
            return
        if sum(taken.values()) + sum(new.values()) > self._config.page_allowance:
            gone = set[bytes](await self._store.missing([BlockId(name) for name in taken]))
            gone -= {*await self._store.parts(owner), *sizes}
            taken = {name: size for name, size in taken.items() if name not in gone}
            if sum(taken.values()) + sum(new.values()) > self._config.page_allowance:
                raise refusal
        await self._save_value(key, _StoredCharges(tuple((taken | new).items())))
