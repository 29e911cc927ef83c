"""Tell how much time has certainly passed for the blocks in the bin and for retained blocks, whatever the clock says.

`capsa.core.store.collection` has the rules. This module keeps the records that they need.
"""

from __future__ import annotations

from typing import Final

from capsa.core.encoding import decode
from capsa.core.store.collection import SKEW_SECONDS_MAX, Allowance, ClockHistory, UnconfirmedBinTimes
from capsa.errors import FormatError
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.runtime import loop_time

_UNCONFIRMED: Final = "unconfirmed binning"
_UNCONFIRMED_SIZE_MAX: Final = 4096
_CLOCK_HISTORY: Final = "clock history"
_CLOCK_HISTORY_SIZE_MAX: Final = 256
_FUTURE_SECONDS: Final = 2 * 86400
"""Dates in the bin are corrected only if they lie further in the future than this. A wrong time zone causes less."""


class BinClock(Component):
    """The times by which garbage collection deletes. They lag behind the wall clock as far as that may be wrong."""

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        super().__init__(context)
        self._members = peers.members
        self._clocks = peers.clocks
        self._unconfirmed: UnconfirmedBinTimes | None = None
        self._counted_until = loop_time()

    async def retention_time(self, now: float, allowed: Allowance) -> float:
        """Return the Unix time up to which retention has certainly ended; 0 if nothing confirms any date.

        `allowed` says how far other owners confirm the local time `now`. Without other owners, a majority of the
        servers must confirm it. Without servers, a computer goes by the time that its last daily collection but one has
        seen, unless the owner's other computers contradict its clock.
        """
        if allowed is Allowance.ALL:
            return now
        if self._has_other_owners():
            return 0.0
        if self._clocks.has_other_servers():
            return now if self._clocks.is_confirmed_by_servers(now) else 0.0
        if await self._clocks.find_lead() > SKEW_SECONDS_MAX:
            return 0.0
        return max(0.0, (await self._clock_history()).ripe(now, 0))

    async def ask_retention_time(self) -> float:
        """Read the other nodes' clocks again, and return the `retention_time` that holds now."""
        await self._clocks.ask()
        now = self._clock.now()
        return await self.retention_time(now, self._clocks.allowance(now))

    async def expiry_cutoff(self, now: float) -> float:
        """Return the Unix time before which blocks must have gone to the bin to be discarded at `now`."""
        ripe = (await self._load_unconfirmed()).ripe(now, self._timing.bin)
        if self._has_other_owners():
            return ripe
        return max(ripe, (await self._clock_history()).ripe(now, self._timing.bin))

    async def note_collection(self) -> None:
        """Record the time of a garbage collection, if there is no other owner to confirm the clock."""
        if not self._has_other_owners():
            before = await self._clock_history()
            if (after := before.seen(self._clock.now())) != before:
                await self._save_value(_CLOCK_HISTORY, after)

    async def note_unconfirmed_binning(self, now: float) -> None:
        """Record that blocks are about to enter the bin at a Unix time that no other owner has confirmed."""
        await self.count_running_time()
        await self._save_unconfirmed((await self._load_unconfirmed()).binning(now, self._timing.bin))

    async def correct_future_times(self) -> None:
        """Give today's date to the blocks in the bin that have a future date, because the clock was ahead.

        Other computers must confirm today's date. A clock that is behind would backdate the whole bin, which would then
        be emptied early. The new dates still count as unconfirmed, in case those computers are behind as well.
        """
        now, segments = self._clock.now(), self._storage.segments
        if self._has_other_owners():
            is_confirmed = self._clocks.allowance(now) is Allowance.ALL
        else:
            is_confirmed = self._clocks.is_confirmed_by_servers(now)
        if is_confirmed and await segments.has_binned_after(future := now + _FUTURE_SECONDS):
            await self.note_unconfirmed_binning(now)
            await segments.redate_bin(future, now)

    async def count_running_time(self) -> None:
        """Advance the expiry timers of blocks that entered the bin while no other node had confirmed the wall clock.

        That clock may be wrong, so these timers count the node's running time.
        """
        before, passed = await self._load_unconfirmed(), loop_time()
        after = before.passed(passed - self._counted_until, self._timing.bin)
        self._counted_until = passed
        if before.slots:
            await self._save_unconfirmed(after)
        else:
            self._unconfirmed = after

    def _has_other_owners(self) -> bool:
        """Whether the network has a node that could confirm this clock, however long that node has been offline."""
        return any(self._members.roster.owner_of(node) != self._config.owner for node in self._members.others())

    async def _clock_history(self) -> ClockHistory:
        return await self._load_value(_CLOCK_HISTORY, ClockHistory, size_max=_CLOCK_HISTORY_SIZE_MAX) or ClockHistory()

    async def _load_unconfirmed(self) -> UnconfirmedBinTimes:
        if self._unconfirmed is None:
            kept = await self._on_disk(self._state.value, _UNCONFIRMED)
            try:
                self._unconfirmed = (
                    decode(UnconfirmedBinTimes, kept, size_max=_UNCONFIRMED_SIZE_MAX) if kept else UnconfirmedBinTimes()
                )
            # Any block may have entered the bin under an unconfirmed clock, so all must wait a full bin period.
            except FormatError:
                self._unconfirmed = UnconfirmedBinTimes().binning(0.0, self._timing.bin)
        return self._unconfirmed

    async def _save_unconfirmed(self, unconfirmed: UnconfirmedBinTimes) -> None:
        if unconfirmed != self._unconfirmed:
            await self._save_value(_UNCONFIRMED, unconfirmed)
            self._unconfirmed = unconfirmed
