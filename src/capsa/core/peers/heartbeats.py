"""Decide when a server pings another server of its cluster, and when that server counts as silent.

Every byte is a sign of life, and a server that only receives still sends pings. So a server behind a slow connection is
heard, however long its replies wait behind bulk data.
"""

from __future__ import annotations

from msgspec import Struct


class Pulse(Struct, frozen=True):
    """What a server has observed on its session with another server, up to one tick."""

    received_size: int = 0
    sent_size: int = 0
    quiet_ticks: int = 0
    """The number of ticks in a row before which nothing has arrived.

    Ticks are counted instead of seconds, so that a server that was itself paused does not blame the others.
    """
    needs_ping: bool = False
    """Whether the other server is to be pinged at this tick."""

    def is_silent(self, *, patience_ticks: int) -> bool:
        """Whether nothing has arrived for `patience_ticks` after the ping of the first quiet tick."""
        return self.quiet_ticks > patience_ticks


def take_pulse(before: Pulse, *, received_size: int, sent_size: int) -> Pulse:
    """Return the observation at the next tick, given the bytes that the session has carried so far."""
    if received_size != before.received_size:
        return Pulse(received_size, sent_size, quiet_ticks=0, needs_ping=sent_size == before.sent_size)
    return Pulse(received_size, sent_size, before.quiet_ticks + 1, needs_ping=not before.quiet_ticks)
