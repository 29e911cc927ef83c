"""Store in `state.db` which targets this computer uses, and how up to date each one is."""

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
"""The `state.db` key for the ids of the targets whose servers are unreachable.

This is not a field of `TargetRecord`, because earlier releases drop all targets if a record has an unknown field.
"""
_EARLIER_MAX: Final = 8
_TARGETS_SIZE_MAX: Final = 64 * 1024 * 1024


class Listing(Struct, frozen=True, array_like=True):
    """A summary of the newest state files (backup manifests) last seen on a target, one for each writing computer."""

    states: tuple[str, ...] = ()
    """The names of the newest backup manifests (state files) on the target, one for each writing computer."""
    heads: tuple[DeviceMark, ...] = ()
    """The newest catalog version of each device in these state files."""
    time: int = 0
    """The Unix time of the most recent state file."""
    fault: Condition | None = None
    """`DAMAGED` or `EMPTIED` if a state file that the target had before is gone; otherwise None."""

    def has(self, mark: DeviceMark) -> bool:
        """Whether the target has the given version of a device's catalog, or a later one."""
        return any(one.device == mark.device and one.sequence >= mark.sequence for one in self.heads)


class TargetRecord(Struct, frozen=True, array_like=True):
    """The saved settings and status of one target. `TargetLine` documents the fields that both classes have."""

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
    """The name of the last state file that this computer wrote to the target, or imported from it."""
    state_digest: bytes = b""
    upkeep: int = 0
    """The Unix time at which deletions (signed releases) were last passed on to the target."""
    last_collection: int = 0
    scrubbed: int = 0
    """The position in the target's store at which scrubbing continues."""
    lacks: tuple[str, ...] = ()
    counted: tuple[DeviceMark, ...] = ()
    """The catalog version at which a command found the target complete except for certain snapshots (`lacks`)."""
    excused: tuple[bytes, ...] = ()
    """The target's known gaps: the digests of the block lists (claim parts) whose missing blocks only snapshots need.

    Those snapshots are already recorded as missing from the target.
    """
    taken: tuple[str, ...] = ()
    """The names of the state files that this computer did not write, but has imported as its own."""
    earlier: tuple[TargetAddress, ...] = ()
    """The most recent other addresses of the target: previous ones, and those at which it or a copy was found."""
    only_there: int = 0
    inherited: tuple[DeviceMark, ...] = ()
    """The revoked computers' catalog versions for which the target's last update knew all the data to copy.

    Unlike `heads`, this includes catalogs that were merged into this computer's.
    """
    unasked: tuple[bytes, ...] = ()
    """The nodes that had not yet reported the revoked computers' claims at the target's last update.

    On a server, these include the other servers that did not answer that update.
    """
    discoveries: int = 0
    """How often data of revoked computers had been discovered when the target's last update began.

    If the node's counter (`StoredCount.discoveries`) has changed since, the target is out of date.
    """
    listing: Listing | None = None
    """The state files last seen on the target. None until the target is first seen after an upgrade from 0.4.0."""
    revision: int = 0
    """A change counter for the record of which data the target has (`capsa.node.state.target_parts`)."""
    is_damaged: bool = False
    """Whether a read has found a missing or damaged block on the target since its last update."""
    is_catalog_damaged: bool = False
    """Whether the target has lost a catalog page. A recovery may then find no files, so it counts as no copy at all."""
    is_unreadable: bool = False
    """Whether the last attempt to find the target failed for a reason other than its absence."""
    lacks_recovered: bool = False
    """Whether the target's last update omitted data of a recovered computer, because it was found nowhere."""
    clock: ClockHistory = ClockHistory()
    """The clock's readings at the target's recent garbage collections, including failed ones, to detect jumps."""
    spent: tuple[bytes, ...] = ()
    """The digests of the block lists (claim parts) that keep nothing any more, but are still in the target's manifests.

    Compaction may drop these lists.
    """

    @property
    def fault(self) -> Condition | None:
        """Return whether the target is damaged, emptied or unreadable, or None if no fault is known."""
        if self.listing is not None and self.listing.fault is not None:
            return self.listing.fault
        return Condition.DAMAGED if self.is_damaged else Condition.UNREADABLE if self.is_unreadable else None

    def excuses(self, incomplete: Set[bytes], heads: tuple[DeviceMark, ...]) -> bool:
        """Whether all data that is missing from the target belongs to snapshots that it is already known to lack.

        `incomplete` has the digests of the claim parts with missing blocks, and `heads` is the catalog's version.
        """
        return bool(self.lacks) and (heads == self.counted or incomplete <= set(self.excused))


class _Stored(Struct, frozen=True, array_like=True):
    key: bytes
    records: tuple[TargetRecord, ...]


class _OutOfReach(Struct, frozen=True, array_like=True):
    ids: tuple[str, ...]


class TargetRegistry(Component):
    """The persistent list of this computer's targets. Each change is saved before it becomes visible."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.records: dict[str, TargetRecord] = {}
        self.key = b""
        """The owner's key for encrypting the state files on targets; empty until the first target is added."""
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
        """Update fields of a target's record, and run `write` in the same `state.db` transaction."""
        async with self._saving:
            await self._save(self.records | {target: replace(self.get(target), **fields)}, self.key, write)

    async def note_reach(self, target: str, *, is_out_of_reach: bool) -> None:
        """Save whether a target's server was unreachable at the last attempt to connect."""
        if is_out_of_reach != (target in self.out_of_reach):
            async with self._saving:
                ids = self.out_of_reach | {target} if is_out_of_reach else self.out_of_reach - {target}
                await self._save_value(_OUT_OF_REACH, _OutOfReach(tuple(sorted(ids.intersection(self.records)))))
                self.out_of_reach = ids

    async def move(self, target: str, address: TargetAddress) -> None:
        """Record the address that the owner has given for a target, which is preferred to all others."""
        record = self.get(target)
        earlier = [one for one in (record.address, *record.earlier) if one.location != address.location]
        await self.change(target, address=address, earlier=tuple(earlier[:_EARLIER_MAX]))

    async def note_seen_at(self, target: str, address: TargetAddress) -> None:
        """Note where a target was found. That may be only a copy of it, so its recorded address stays."""
        earlier = (address, *(one for one in self.get(target).earlier if one.location != address.location))
        await self.change(target, earlier=earlier[:_EARLIER_MAX])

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
