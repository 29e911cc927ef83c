"""Remember in `state.db` what has gone wrong on each target, until the same thing is observed to be good.

This is the one record from which such faults reach the health status. An update that succeeds clears only what it has
itself tried. The record is not a field of `TargetRecord`, because an earlier release ignores the whole list of targets
if it has an unknown field.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.control.targets import UNREADABLE_MAX, Observations
from capsa.errors import DiskError, NoSpaceError
from capsa.node.context import Component, NodeContext

_KEY: Final = "target observations"
_SIZE_MAX: Final = 64 * 1024 * 1024
_MESSAGE_SIZE_MAX: Final = 512
_TOO_MANY_UNREADABLE: Final = f"More than {UNREADABLE_MAX} of its files cannot be read."
_log = logging.getLogger(__name__)


class _Stored(Struct, frozen=True, array_like=True):
    records: tuple[tuple[str, Observations], ...]
    """Pairs of a target's id and what was observed there."""


class TargetObservations(Component):
    """Stores the standing observations of each target, by the target's id. `Observations` documents each of them.

    The methods whose names begin with `note` never raise, because the error that was observed is the one to report.
    """

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._records: dict[str, Observations] = {}
        self._saving = asyncio.Lock()

    async def open(self) -> None:
        if stored := await self._load_value(_KEY, _Stored, size_max=_SIZE_MAX):
            self._records = dict(stored.records)

    def of(self, target: str) -> Observations:
        return self._records.get(target) or Observations()

    # --- writes

    async def note_refusal(self, target: str, message: str, size: int = 0) -> None:
        """Note that a target has refused a write. `size` is its bytes, unless the next update repeats the write."""
        size = max(size, self.of(target).refused_size)
        await self._note(target, refusal=message[:_MESSAGE_SIZE_MAX], refused_size=size)

    async def note_written(self, target: str, size: int) -> None:
        """Count bytes that a target has accepted or freed since it refused a write that nobody repeats."""
        if (observed := self.of(target)).refused_size:
            left = max(0, observed.refused_size - size)
            await self._note(target, refusal=observed.refusal if left else "", refused_size=left)

    async def note_updated(self, target: str, *, is_complete: bool) -> None:
        """Note that an update has written all that it could find. `is_complete` says that the target lacks nothing."""
        if not self.of(target).refused_size:
            await self._note(target, refusal="")
        if is_complete:
            await self._note(target, is_older_copy=False, lost_blocks=0)

    async def note_place(self, target: str, other_place: bytes) -> None:
        """Note that a target is updated at another location than the recorded one; at that one, if this is empty."""
        await self._note(target, other_place=other_place)

    # --- reads

    async def note_failed_check(self, target: str, message: str, *, is_daily: bool) -> None:
        """Note that a check could not be finished: the full check, or only the daily check of one portion."""
        observed = self.of(target)
        is_daily &= observed.is_daily_check or not observed.failed_check
        await self._note(target, failed_check=message[:_MESSAGE_SIZE_MAX], is_daily_check=is_daily)

    async def note_finished_check(self, target: str, *, is_daily: bool) -> None:
        """Note that a check has reached its end. A daily check says nothing about a full check that has failed."""
        if self.of(target).is_daily_check or not is_daily:
            await self._note(target, failed_check="", is_daily_check=False)

    async def note_unreadable(self, target: str, paths: Collection[str]) -> None:
        """Note objects whose requests have failed. If there are too many to name, only a full check ends that."""
        unreadable = tuple(dict.fromkeys((*self.of(target).unreadable, *paths)))
        if len(unreadable) > UNREADABLE_MAX:
            await self.note_failed_check(target, _TOO_MANY_UNREADABLE, is_daily=False)
        await self._note(target, unreadable=unreadable[:UNREADABLE_MAX])

    async def note_retried(self, target: str, path: str, *, is_settled: bool) -> None:
        """Note that an object is readable, replaced or unneeded; otherwise, that the others are tried before it."""
        unreadable = self.of(target).unreadable
        others = tuple(one for one in unreadable if one != path)
        await self._note(target, unreadable=(*others, path) if path in unreadable and not is_settled else others)

    # --- losses

    async def note_damage(self, target: str) -> None:
        """Note that a target had missing, wrong or unreadable data, which no parity has corrected."""
        await self._note(target, damage=self.of(target).damage + 1)

    async def note_lost_blocks(self, target: str, count: int) -> None:
        """Note that a target lacks blocks of which it was thought to have the only copy."""
        await self._note(target, lost_blocks=self.of(target).lost_blocks + count)

    async def note_older_copy(self, target: str) -> None:
        await self._note(target, is_older_copy=True)

    async def acknowledge(self, target: str, damage: int) -> None:
        """Record durably that the owner has seen the damage up to the count `damage`, but none that was found later."""
        observed = self.of(target)
        acknowledged = max(observed.acknowledged, min(damage, observed.damage))
        if acknowledged != observed.acknowledged:
            self._records[target] = replace(observed, acknowledged=acknowledged)
            await self._save()

    async def note_removed(self, target: str) -> None:
        """Forget a target that this computer no longer uses."""
        if self._records.pop(target, None) is not None:
            await self._try_to_save()

    async def _note(self, target: str, **fields: object) -> None:
        # The record is updated in memory first, so that this process reports it even if it cannot be saved.
        if (observed := replace(self.of(target), **fields)) != self.of(target):
            self._records[target] = observed
            await self._try_to_save()

    async def _try_to_save(self) -> None:
        try:
            await self._save()
        except (DiskError, NoSpaceError) as error:
            _log.warning("cannot store what was observed on a target: %s", error.message)

    async def _save(self) -> None:
        async with self._saving:
            await self._save_value(_KEY, _Stored(tuple(self._records.items())))
