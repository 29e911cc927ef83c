"""Decide which peers to dial, and when. Times are seconds of a monotonic clock.

Peers pass on only the records of those that they are connected to. So nobody repeats the record of a dead peer, and
that record expires everywhere without a tombstone.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.ids import NodeId
from capsa.core.mesh.records import PeerRecord

RECORDS_MAX: Final = 1024
LIFETIME_SECONDS: Final = 3600.0
"""How long a peer is dialled after this peer, or another one, was last connected to it."""
PAUSE_SECONDS_MIN: Final = 0.1
PAUSE_SECONDS_MAX: Final = 10.0


def next_pause(pause: float) -> float:
    """Return the pause before the next attempt to connect, by exponential backoff. The first `pause` is 0."""
    return min(max(PAUSE_SECONDS_MIN, 2 * pause), PAUSE_SECONDS_MAX)


class _Entry(Struct):
    record: PeerRecord
    expires: float = 0.0
    pause: float = 0.0
    due: float = float("-inf")


class Directory:
    """A bounded, expiring list of the peers that this one should be connected to, but is not."""

    def __init__(self) -> None:
        self._entries: dict[NodeId, _Entry] = {}
        """The peers to dial, in the order in which their records expire."""

    def add(self, record: PeerRecord, now: float) -> None:
        """Note that a peer was alive just now. A repeated record does not shorten the pause before the next dial."""
        entry = self._entries.pop(record.node, None)
        if not record.facts.addresses:
            return
        if entry is None or entry.record != record:
            entry = _Entry(record)
        entry.expires = now + LIFETIME_SECONDS
        self._entries[record.node] = entry
        if len(self._entries) > RECORDS_MAX:
            del self._entries[next(iter(self._entries))]

    def remove(self, node: NodeId) -> None:
        """Stop dialling a peer."""
        self._entries.pop(node, None)

    def postpone(self, record: PeerRecord, now: float) -> float:
        """Note that a peer did not answer at the addresses of a record. Return the pause, or 0 if it is not listed."""
        entry = self._entries.get(record.node)
        if entry is None or entry.record != record:
            return 0.0
        entry.pause = next_pause(entry.pause)
        entry.due = now + entry.pause
        return entry.pause

    def by_signed(self) -> dict[bytes, PeerRecord]:
        """Return the records by their signed bytes, which need not be verified again."""
        return {entry.record.signed: entry.record for entry in self._entries.values()}

    def due(self, now: float) -> list[PeerRecord]:
        """Drop the expired records, and return those to dial now. Dead peers come last, so that they delay no other."""
        self._entries = {node: entry for node, entry in self._entries.items() if entry.expires > now}
        due = (entry for entry in self._entries.values() if entry.due <= now)
        return [entry.record for entry in sorted(due, key=lambda entry: (entry.pause, entry.due))]
