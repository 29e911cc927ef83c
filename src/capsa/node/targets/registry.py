"""Remember in `state.db` which targets this computer uses, and how far each one is."""

from __future__ import annotations

import asyncio
from collections.abc import Set
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.control.targets import TARGETS_MAX, DeviceMark, TargetAddress
from capsa.errors import NotFoundError, RefusedError
from capsa.node.context import Component, NodeContext

_TARGETS: Final = "targets"
_EARLIER_MAX: Final = 8
_TARGETS_SIZE_MAX: Final = 64 * 1024 * 1024


class TargetRecord(Struct, frozen=True, array_like=True):
    """One target. The fields that `TargetLine` has, too, mean the same."""

    id: str
    name: str
    address: TargetAddress
    added: int
    bin_days: int
    shares_disk: bool = False
    updated: int = 0
    heads: tuple[DeviceMark, ...] = ()
    size: int = 0
    failure: str = ""
    state: str = ""
    """The name of the last state that this computer wrote or took in."""
    state_digest: bytes = b""
    upkeep: int = 0
    """When releases were last passed on to it, as a Unix time."""
    last_collection: int = 0
    scrubbed: int = 0
    """The position at which reading its objects again goes on."""
    lacks: tuple[str, ...] = ()
    counted: tuple[DeviceMark, ...] = ()
    """The catalog of which a command found that the target lacks no more than those snapshots."""
    excused: tuple[bytes, ...] = ()
    """The digests of the claim parts that were incomplete then."""
    taken: tuple[str, ...] = ()
    """The names of the last states of other prefixes that this computer has taken in as its own."""
    earlier: tuple[TargetAddress, ...] = ()
    """The last other addresses at which it was seen."""
    only_there: int = 0
    inherited: tuple[DeviceMark, ...] = ()
    """The catalogs of revoked computers whose claims were all known at its last update; `heads` lacks merged ones."""
    unasked: tuple[bytes, ...] = ()
    """The members that had not listed the claims of the revoked computers then."""
    discoveries: int = 0
    """`KeptCount.discoveries` when that update began."""

    def excuses(self, incomplete: Set[bytes], heads: tuple[DeviceMark, ...]) -> bool:
        """Whether incomplete parts concern only the snapshots that the target is known to lack."""
        return bool(self.lacks) and (heads == self.counted or incomplete <= set(self.excused))


class _Stored(Struct, frozen=True, array_like=True):
    key: bytes
    records: tuple[TargetRecord, ...]


class TargetRegistry(Component):
    """The targets of this computer. Each change is durable before it shows."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.records: dict[str, TargetRecord] = {}
        self.key = b""
        """The owner's `state_key`; empty before the first target."""
        self._saving = asyncio.Lock()

    async def open(self) -> None:
        if stored := await self._load_value(_TARGETS, _Stored, size_max=_TARGETS_SIZE_MAX):
            self.key, self.records = stored.key, {record.id: record for record in stored.records}

    def get(self, target: str) -> TargetRecord:
        if target not in self.records:
            raise NotFoundError("This computer has no such target.", "'capsa target list' shows them.")
        return self.records[target]

    async def add(self, record: TargetRecord, key: bytes) -> None:
        async with self._saving:
            if len(self.records) >= TARGETS_MAX:
                raise RefusedError(f"A computer can have {TARGETS_MAX} targets.", "Remove one first.")
            await self._save({record.id: record} | self.records, key)

    async def change(self, target: str, **fields: Any) -> None:
        async with self._saving:
            if (changed := replace(self.get(target), **fields)) != self.records[target]:
                await self._save(self.records | {target: changed}, self.key)

    async def move(self, target: str, address: TargetAddress) -> None:
        """Note where a target is now."""
        record = self.get(target)
        earlier = [one for one in (record.address, *record.earlier) if one.location != address.location]
        await self.change(target, address=address, earlier=tuple(earlier[:_EARLIER_MAX]))

    async def remove(self, target: str) -> None:
        async with self._saving:
            await self._save({name: one for name, one in self.records.items() if name != target}, self.key)

    async def _save(self, records: dict[str, TargetRecord], key: bytes) -> None:
        ordered = sorted(records.values(), key=lambda record: (record.added, record.name))
        await self._save_value(_TARGETS, _Stored(key, tuple(ordered)))
        self.key, self.records = key, {record.id: record for record in ordered}
