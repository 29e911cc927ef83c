"""Pause a node's replication. A paused node still answers audits, and serves the blocks that it stores.

The owner's pause lasts some hours, in which the node sends no copies. The automatic pause lasts while the connection is
metered or the battery is low: the node then takes no copies, and sends only those that a command waits for.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable
from contextlib import suppress
from typing import Final, Protocol

from msgspec import Struct

from capsa.core.pause import Conditions, PauseReason, PauseRules, find_reasons, holds_backups
from capsa.errors import DiskError, NoSpaceError, RefusedError
from capsa.node.context import Component, NodeContext
from capsa.runtime import loop_time, wait_at_most

_KEY: Final = "pause"
_log = logging.getLogger(__name__)


class MachineProbe(Protocol):
    """Asks the operating system about the connection and the battery."""

    async def conditions(self) -> Conditions:
        """Return the state of the connection and the battery, with defaults for anything unknown.

        Must return within seconds, and never raise.
        """
        ...


class _Span(Struct, frozen=True, array_like=True):
    """The start and end of a manual pause, as Unix times."""

    began: float = 0.0
    until: float = 0.0


class Pause(Component):
    """Tracks whether the node is paused, either manually by its owner or automatically.

    A manual pause ends by the wall clock or by the monotonic clock, whichever is first, because the wall clock may
    jump.
    """

    def __init__(self, context: NodeContext, probe: MachineProbe | None = None) -> None:
        """Start unpaused. Without `probe`, which reports on battery and connection, there is no automatic pause."""
        super().__init__(context)
        self.reason: PauseReason | None = None
        """The cause of the automatic pause; None while there is no such pause."""
        self.rules: PauseRules = self._config.pause_rules
        self.on_resumed: Callable[[], None] = lambda: None
        """Is called when an automatic pause has ended."""
        self.stores_remotely: Callable[[], bool] = lambda: True
        """Returns whether backups go to other nodes or to a bucket."""
        self._probe = probe
        self._conditions = Conditions()
        self._reasons = self._overridden = frozenset[PauseReason]()
        self._resumed = asyncio.Event()
        self._span = _Span()
        self._ends_at = -math.inf
        self._changed = asyncio.Event()

    async def open(self) -> None:
        """Restore a manual pause that was saved before a restart, unless the clock now predates its start."""
        self._span = span = await self._load_value(_KEY, _Span, size_max=64) or _Span()
        if span.began <= (now := self._clock.now()) < span.until:
            self._ends_at = loop_time() + span.until - now
        await self._poll_conditions()

    def seconds_left(self) -> float:
        """Return the remaining seconds of a manual pause; 0 if there is none."""
        return max(0.0, min(self._ends_at - loop_time(), self._span.until - self._clock.now()))

    @property
    def is_on(self) -> bool:
        """Whether background jobs have to wait, for either kind of pause."""
        return self.reason is not None or self.seconds_left() > 0

    @property
    def holds_backups(self) -> bool:
        """Whether scheduled backups have to wait for the end of an automatic pause."""
        return holds_backups(self.reason, self._conditions, stores_remotely=self.stores_remotely())

    def check_accepts(self) -> None:
        """Raise `RefusedError` during an automatic pause.

        After this error every release of capsa tries again later, and takes the node neither for full nor for faulty.
        """
        if self.reason is not None:
            raise RefusedError("This computer is paused, and takes no copies for now.")

    async def wait_until_resumed(self) -> None:
        """Wait for the end of an automatic pause."""
        while self.reason is not None:
            self._resumed.clear()
            await self._resumed.wait()

    def override(self) -> None:
        """End the automatic pause, and ignore each of its current causes until that cause has ceased and recurs."""
        self._overridden = self._reasons
        self._decide()

    def change_rules(self, on_metered: bool | None, below_percent: int | None) -> None:
        """Change the rules of the automatic pause; None changes nothing."""
        if (rules := self.rules.changed(on_metered, below_percent)) != self.rules:
            self.rules, self._reasons = rules, frozenset()
            self._decide()

    async def _poll_conditions(self) -> None:
        if self._probe is not None:
            self._conditions = await self._probe.conditions()
            self._decide()

    def _decide(self) -> None:
        self._reasons = find_reasons(self._conditions, self.rules, self._reasons)
        self._overridden &= self._reasons
        present = self._reasons - self._overridden
        # The battery takes precedence, because it also holds back the backups that use no network.
        first = next((one for one in (PauseReason.BATTERY, PauseReason.METERED) if one in present), None)
        before, self.reason = self.reason, first
        if self.reason is not None and self.reason is not before:
            _log.info("background work is paused, because %s", self.reason.cause)
        elif self.reason is not before:
            _log.info("background work is resumed")
            self._resumed.set()
            self.on_resumed()

    async def watch(self) -> None:
        """Poll the battery and the connection, and update the automatic pause, until cancelled."""
        while self._probe is not None:
            await asyncio.sleep(self._timing.probe)
            await self._poll_conditions()

    async def set(self, seconds: float) -> None:
        """Start a manual pause of the given length; 0 resumes.

        On a full disk, the change does not survive a restart.
        """
        now = self._clock.now()
        self._span, self._ends_at = _Span(now, now + seconds) if seconds else _Span(), loop_time() + seconds
        self._changed.set()
        with suppress(NoSpaceError, DiskError):
            await self._save_value(_KEY, self._span)

    async def run(self, on_end: Callable[[], None]) -> None:
        """Call `on_end` whenever a manual pause ends, until cancelled.

        An expired pause is erased, so that setting the clock back cannot revive it.
        """
        while True:
            if self._span.until and not self.seconds_left():
                await self.set(0)
            await wait_at_most(self._timing.replicate if self._span.until else None, self._changed)
            self._changed.clear()
            if not self._span.until:
                on_end()
