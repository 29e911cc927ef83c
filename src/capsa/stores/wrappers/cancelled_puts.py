"""A store wrapper that refuses blocks of cancelled puts."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.core.ids import BlockId, Buffer, ClaimId
from capsa.errors import RefusedError
from capsa.stores.base import BlockStore
from capsa.stores.wrappers.base import StoreWrapper

_REMEMBERED_MAX: Final = 65_536


class AbandoningStore(StoreWrapper):
    """Refuses puts under abandoned claims, and deletes blocks that were being written when their claim was abandoned.

    Only the last 65,536 claims since the start are remembered: a command that gave up soon stops sending.
    """

    def __init__(self, inner: BlockStore) -> None:
        super().__init__(inner)
        self._abandoned: dict[ClaimId, None] = {}

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        if claim not in self._abandoned:
            await self._inner.put(claim, blocks)
        if claim in self._abandoned:
            await self._inner.abandon([claim])
            raise RefusedError("This put was cancelled.", "Put the file again.")

    async def abandon(self, claims: Sequence[ClaimId]) -> int:
        self._abandoned |= dict.fromkeys(claims)
        while len(self._abandoned) > _REMEMBERED_MAX:
            del self._abandoned[next(iter(self._abandoned))]
        return await self._inner.abandon(claims)
