"""Remember in `state.db` which targets this computer uses, and how far each one is."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Set
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.core.control.targets import Condition, DeviceMark, TargetAddress
from capsa.core.copies.grades import TARGETS_MAX
from capsa.core.encoding import encode
from capsa.core.store.collection import ClockHistory
from capsa.errors import NotFoundError, RefusedError
from capsa.node.context import Component, NodeContext

_TARGETS: Final = "targets"
_OUT_OF_REACH: Final = "targets out of reach"
"""A separate value, because an earlier release drops the whole list of targets if a record has a further field."""
_EARLIER_MAX: Final = 8
_TARGETS_SIZE_MAX: Final = 64 * 1024 * 1024


class Listing(Struct, frozen=True, array_like=True):
    """The newest states that a target was last seen to have, one for each computer that writes to it."""

    states: tuple[str, ...] = ()
    """Their names."""
    heads: tuple[DeviceMark, ...] = ()
    """The newest head of each device that they have."""
    time: int = 0
    """The Unix time of the last one."""
    fault: Condition | None = None
    """`DAMAGED` or `EMPTIED`, if a state that it had before is gone."""

    def has(self, mark: DeviceMark) -> bool:
        """Whether the states have a head, or a later one of the same device."""
        return any(one.device == mark.device and one.sequence >= mark.sequence for one in self.heads)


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
    listing: Listing | None = None
    """The states whose parts `capsa.node.state.target_parts` has. None until it is seen after an upgrade from 0.4.0."""
    revision: int = 0
    """How often those rows have changed."""
    is_damaged: bool = False
    """Whether a read has missed a block on it since its last update."""
    is_catalog_damaged: bool = False
    """Whether a page was among these blocks. Then a new computer may find no file on it, so it counts for none."""
    is_unreadable: bool = False
    """Whether the last attempt to find it ended with an error other than its absence."""
    lacks_recovered: bool = False
    """Whether its last update left out recovered data of another computer, because no place had that data."""
    clock: ClockHistory = ClockHistory()
    """What the clock showed at its last collections. Unlike `last_collection`, this includes failed ones."""
    spent: tuple[bytes, ...] = ()
    """The digests of the claim parts that its states list, although they keep nothing. Compaction may drop these."""

    @property
    def fault(self) -> Condition | None:
        """Return `TargetLine.fault`."""
        if self.listing is not None and self.listing.fault is not None:
            return self.listing.fault
        return Condition.DAMAGED if self.is_damaged else Condition.UNREADABLE if self.is_unreadable else None

    def excuses(self, incomplete: Set[bytes], heads: tuple[DeviceMark, ...]) -> bool:
        """Whether incomplete parts concern only the snapshots that the target is known to lack."""
        return bool(self.lacks) and (heads == self.counted or incomplete <= set(self.excused))


class _Stored(Struct, frozen=True, array_like=True):
    key: bytes
    records: tuple[TargetRecord, ...]


class _OutOfReach(Struct, frozen=True, array_like=True):
    ids: tuple[str, ...]


class TargetRegistry(Component):
    """The targets of this computer. Each change is durable before it shows."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.records: dict[str, TargetRecord] = {}
        self.key = b""
        """The owner's `state_key`; empty before the first target."""
        self.out_of_reach = frozenset[str]()
        """The ids of the targets whose server did not answer the last attempt to connect. Servers are not polled."""
        self._saving = asyncio.Lock()

    async def open(self) -> None:
        if stored := await self._load_value(_TARGETS, _Stored, size_max=_TARGETS_SIZE_MAX):
            self.key, self.records = stored.key, {record.id: record for record in stored.records}
        if absent := await self._load_value(_OUT_OF_REACH, _OutOfReach, size_max=_TARGETS_SIZE_MAX):
            self.out_of_reach = frozenset(absent.ids)

    def get(self, target: str) -> TargetRecord:
        if target not in self.records:
            raise NotFoundError("This computer has no such target.", at_terminal("`capsa target list` shows them."))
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

    async def change_with(self, write: Callable[[], None], target: str, **fields: Any) -> None:
        """Do as `change`, in one transaction with what `write` writes to `state.db`."""
        async with self._saving:
            await self._save(self.records | {target: replace(self.get(target), **fields)}, self.key, write)

    async def note_reach(self, target: str, *, is_out_of_reach: bool) -> None:
        """Add a target to `out_of_reach`, or take it out."""
        if is_out_of_reach != (target in self.out_of_reach):
            async with self._saving:
                ids = self.out_of_reach | {target} if is_out_of_reach else self.out_of_reach - {target}
                await self._save_value(_OUT_OF_REACH, _OutOfReach(tuple(sorted(ids.intersection(self.records)))))
                self.out_of_reach = ids

    async def move(self, target: str, address: TargetAddress) -> None:
        """Note where a target is now."""
        record = self.get(target)
        earlier = [one for one in (record.address, *record.earlier) if one.location != address.location]
        await self.change(target, address=address, earlier=tuple(earlier[:_EARLIER_MAX]))

    async def remove(self, target: str) -> None:
        async with self._saving:
            await self._save({name: one for name, one in self.records.items() if name != target}, self.key)

    async def _save(
        self, records: dict[str, TargetRecord], key: bytes, write: Callable[[], None] = lambda: None
    ) -> None:
        ordered = sorted(records.values(), key=lambda record: (record.added, record.name))
        value = encode(_Stored(key, tuple(ordered)))

        def write_all() -> None:
            write()
            self._state.set_value(_TARGETS, value)

        await self._on_disk(self._state.database.write, write_all)
        self.key, self.records = key, {record.id: record for record in ordered}
