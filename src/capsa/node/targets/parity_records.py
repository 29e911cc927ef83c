"""Remember in `state.db` whether each target gets parity, what parity has corrected there, and what lacks parity.

These records are a separate value, and not fields of `TargetRecord`, because an earlier release ignores the whole list
of targets if it has an unknown field.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.control.targets import ParityStatus
from capsa.core.targets.corrections import UNREPAIRED_MAX, Corrections
from capsa.core.targets.layout import prefix_of
from capsa.errors import DiskError, NoSpaceError
from capsa.node.context import Component, NodeContext

_KEY: Final = "target_parity"
_SIZE_MAX: Final = 64 * 1024 * 1024
_log = logging.getLogger(__name__)


class _Record(Struct, frozen=True, array_like=True):
    """The stored parity setting and counters of one target. `ParityStatus` documents the fields of the same name."""

    is_on: bool = True
    corrections: Corrections = Corrections()
    unprotected: int = 0
    lacks_space: bool = False
    prefix: str = ""
    """This computer's subfolder on the target, the only one whose damaged files it rewrites. Empty before an update."""
    beyond_repair: tuple[str, ...] = ()
    """The target's objects that are too damaged for parity to correct, and so cannot get a new parity file."""
    size: int = 0
    """The total bytes of this computer's parity sidecar files on the target."""


class _Stored(Struct, frozen=True, array_like=True):
    records: tuple[tuple[str, _Record], ...]
    """Pairs of a target's id and its parity record."""


class ParityRecords(Component):
    """Stores each target's parity setting, corrected sectors and unprotected objects, by the target's id.

    Files are given by their paths below that id. The methods whose names begin with `note` never raise, because a full
    data directory must not fail a read that parity has saved.
    """

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._records: dict[str, _Record] = {}
        self._saving = asyncio.Lock()

    async def open(self) -> None:
        if stored := await self._load_value(_KEY, _Stored, size_max=_SIZE_MAX):
            self._records = dict(stored.records)

    def status(self, target: str) -> ParityStatus:
        """Return a target's parity setting, and its numbers of corrected sectors and unprotected objects."""
        record = self._get(target)
        found, unprotected = record.corrections, record.unprotected if record.is_on else 0
        own = [one for one in found.unrepaired if record.prefix in ("", prefix_of(one.path))]
        return ParityStatus(record.is_on, found.sectors, found.acknowledged, len(own), unprotected, record.lacks_space)

    def unrepaired(self, target: str) -> list[str]:
        """Return the damaged files on a target that were readable only with parity, and still have to be rewritten."""
        return [one.path for one in self._get(target).corrections.unrepaired]

    def size(self, target: str) -> int:
        """Return the total size in bytes of this computer's parity files on a target, as of the last update."""
        return self._get(target).size

    def beyond_repair(self, target: str) -> set[str]:
        """Return the objects that were damaged beyond their parity when they were last examined."""
        return set(self._get(target).beyond_repair)

    async def switch(self, target: str, *, is_on: bool) -> None:
        """Record durably whether parity is written to a target."""
        async with self._saving:
            await self._save(self._changed(target, is_on=is_on))

    async def acknowledge(self, target: str, sectors: int) -> None:
        """Record durably that the owner has acknowledged the warning about a target's parity-corrected bad sectors.

        `sectors` is the number of acknowledged sectors.
        """
        async with self._saving:
            await self._save(self._changed(target, corrections=self._get(target).corrections.acknowledging(sectors)))

    async def note_corrected(self, target: str, path: str, sectors: Collection[int]) -> None:
        """Count the sectors that a read has corrected in a file, unless they were counted before."""
        async with self._saving:
            await self._note(
                self._changed(target, corrections=self._get(target).corrections.with_damage(path, sectors))
            )

    async def note_rewritten(self, target: str, paths: Collection[str]) -> None:
        """Remove files from a target's list of damaged files that await repair, as they were rewritten or deleted."""
        async with self._saving:
            await self._note(self._changed(target, corrections=self._get(target).corrections.without(paths)))

    async def note_examined(self, target: str, path: str, *, is_beyond_repair: bool) -> None:
        """Note whether an object is damaged beyond its parity, so that not every update tries its bad sectors."""
        async with self._saving:
            others = tuple(one for one in self._get(target).beyond_repair if one != path)
            paths = (*others, path) if is_beyond_repair else others
            await self._note(self._changed(target, beyond_repair=paths[-UNREPAIRED_MAX:]))

    async def note_size(self, target: str, size: int) -> None:
        """Record the total size in bytes of this computer's parity files on a target."""
        async with self._saving:
            await self._note(self._changed(target, size=size))

    async def note_prefix(self, target: str, prefix: str) -> None:
        """Record this computer's subfolder on a target, which is the only place where it rewrites damaged files."""
        async with self._saving:
            await self._note(self._changed(target, prefix=prefix))

    async def note_unprotected(self, target: str, count: int, *, lacks_space: bool) -> None:
        """Note how many of this computer's objects have no parity now, and whether the target is too full for it."""
        async with self._saving:
            await self._note(self._changed(target, unprotected=count, lacks_space=lacks_space and count > 0))

    async def note_removed(self, target: str) -> None:
        """Forget a target that this computer no longer uses."""
        async with self._saving:
            await self._note({other: record for other, record in self._records.items() if other != target})

    def _get(self, target: str) -> _Record:
        return self._records.get(target) or _Record()

    def _changed(self, target: str, **fields: Any) -> dict[str, _Record]:
        record = replace(self._get(target), **fields)
        return self._records if record == self._get(target) else self._records | {target: record}

    async def _save(self, records: dict[str, _Record]) -> None:
        await self._save_value(_KEY, _Stored(tuple(records.items())))
        self._records = records

    async def _note(self, records: dict[str, _Record]) -> None:
        if records == self._records:
            return
        # The records are updated in memory first, so that this process reports them even if they cannot be saved.
        self._records = records
        try:
            await self._save(records)
        except (DiskError, NoSpaceError) as error:
            _log.warning("cannot store what parity has corrected: %s", error.message)
