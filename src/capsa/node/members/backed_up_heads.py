"""Remember the catalog heads of the owner's other devices that were found on backup targets.

Gossip drops a head once a later head names a newer fully replicated one. If the holders then lose their copies, the
catalog on a target may be the only one that is left, and readers must still be able to fall back on it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.core.catalog.heads import Head
from capsa.core.ids import NodeId
from capsa.errors import IntegrityError
from capsa.node.context import Component, NodeContext

_KEY: Final = "backed up heads"
_SIZE_MAX: Final = 64 * 1024 * 1024
_PER_DEVICE_MAX: Final = 4


class _Stored(Struct, frozen=True, array_like=True):
    heads: tuple[bytes, ...] = ()


class BackedUpHeads(Component):
    """The newest few heads of each of the owner's devices whose root pages a target had when it was imported."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.heads: list[Head] = []
        """The heads of all devices, newest first within each device."""
        self._changing = asyncio.Lock()

    async def open(self) -> None:
        stored = await self._load_value(_KEY, _Stored, size_max=_SIZE_MAX) or _Stored()
        for signed in stored.heads:
            # The heads of a former network are not valid in this one.
            with suppress(IntegrityError):
                self.heads.append(Head.parse(signed, self._config.network))

    def of(self, device: NodeId) -> list[Head]:
        """Return a device's heads, newest first."""
        return [head for head in self.heads if head.device == device]

    async def add(self, heads: Iterable[Head]) -> None:
        """Durably remember heads, except this computer's own, on which it never falls back."""
        async with self._changing:
            new = [head for head in heads if head.owner == self._config.owner and head.device != self._config.node]
            known = sorted({*self.heads, *new}, key=lambda head: (head.sequence, head.digest), reverse=True)
            kept = list[Head]()
            for device in sorted({head.device for head in known}):
                kept += [head for head in known if head.device == device][:_PER_DEVICE_MAX]
            if kept != self.heads:
                await self._save_value(_KEY, _Stored(tuple(head.signed for head in kept)))
                self.heads = kept
