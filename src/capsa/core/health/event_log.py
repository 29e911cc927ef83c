"""Turn the node's state into log entries about lasting changes: members' presence, the disk, and repairs.

`EventLog.read` is given the node's state about once a minute, and returns the new entries. Brief changes are not
logged, such as a member that is offline for a minute, or a full disk that has space for a minute.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.ids import NodeId, format_id
from capsa.core.text.quantities import count_of, show_seconds, show_size

LASTS_SECONDS: Final = 600.0
"""How long a member must be offline or back, or a full disk have space again, before that is logged."""
COPYING_SECONDS: Final = 3600.0
"""The interval at which progress is logged while missing copies are being made."""
ID_SHOWN: Final = 12
"""The number of characters of a node's id that the log shows, which is the same as in `capsa status`."""
_NAMES_MAX: Final = 8

Fact: TypeAlias = str | int | float | bool


class OtherNode(Struct, frozen=True):
    """Another member's node, and the seconds since it was heard; negative if it never was."""

    node: NodeId
    name: str
    alive: bool
    silent_s: float


class TargetDisk(Struct, frozen=True):
    """The state of a removable target. `is_ready` says that it is up to date, and is not being written."""

    id: str
    name: str
    is_present: bool
    is_ready: bool
    contents: str
    """A description of what the disk contains once it is up to date (`capsa.core.health.targets.describe_contents`)."""


class Observation(Struct, frozen=True):
    """The state of the node and its peers at one moment, from which log entries are derived."""

    others: Sequence[OtherNode] = ()
    full: bool = False
    failure: str = ""
    """How the store's disk has failed; empty if it has not."""
    scrub_finished: int = 0
    """The Unix time at which the last scrub ended; 0 if there was none, or the next is running."""
    scrub_size: int = 0
    """The bytes that the last scrub read."""
    scrub_damaged: int = 0
    """The number of damaged blocks that the last scrub found."""
    copied: Mapping[str, int] = {}
    """For each owner, the bytes of missing copies that were made since the node started."""
    disks: Sequence[TargetDisk] = ()


class Entry(Struct, frozen=True):
    """A log entry: a sentence for people, and structured fields for programs."""

    text: str
    facts: Mapping[str, Fact] = {}
    urgent: bool = False
    """Whether the owner must act."""
    for_desktop: bool = False
    """Whether the entry is also shown as a desktop notification, because the owner is waiting for it."""


class EventLog:
    """Compares successive observations of the node, and produces log entries for the changes. Times are monotonic."""

    def __init__(self) -> None:
        self._before: Observation | None = None
        self._away: dict[NodeId, _DebouncedFlag] = {}
        self._silent_s: dict[NodeId, float] = {}
        """For each offline node, the seconds for which it has been offline."""
        self._full = _DebouncedFlag(on=False, on_after=0.0)
        self._copies: dict[str, _Copies] = {}
        self._awaited: set[str] = set()
        """The ids of the target disks that were unplugged, and have not been brought up to date since."""

    def read(self, seen: Observation, now: float) -> list[Entry]:
        """Return the log entries for the changes since the last observation, or a summary for the first observation."""
        before, self._before = self._before, seen
        entries = self._first_others(seen.others) if before is None else self._others(seen.others, now)
        if self._full.turn(seen.full, now):
            entries.append(
                Entry("The disk is full: this node stores nothing new until there is space.", urgent=True)
                if self._full.on
                else Entry("The disk has space again: this node stores new files.")
            )
        if seen.failure and not (before and before.failure):
            entries.append(Entry(f"Nothing new is stored: {seen.failure}", urgent=True))
        if before is not None and seen.scrub_finished not in {0, before.scrub_finished} and seen.scrub_size:
            entries.append(_scrubbed(seen))
        return entries + self._copied(seen.copied, now) + self._caught_up(seen.disks)

    def _caught_up(self, disks: Sequence[TargetDisk]) -> list[Entry]:
        """Return a "can be unplugged" entry for each disk that is up to date, once each time it is plugged in."""
        ready = [disk for disk in disks if disk.id in self._awaited and disk.is_present and disk.is_ready]
        self._awaited = {
            disk.id for disk in disks if not disk.is_present or (disk.id in self._awaited and not disk.is_ready)
        }
        return [
            Entry(f"{disk.name} has {disk.contents}, and can be unplugged.", {"target": disk.id}, for_desktop=True)
            for disk in ready
        ]

    def _first_others(self, others: Sequence[OtherNode]) -> list[Entry]:
        for other in others:
            self._away[other.node] = _DebouncedFlag(on=not other.alive)
            self._silent_s[other.node] = other.silent_s
        if not others:
            return []
        silent = [other for other in others if not other.alive]
        text = f"{len(others) - len(silent)} of {count_of(len(others), 'other node')} "
        text += "answers" if len(others) - len(silent) == 1 else "answer"
        names = ", ".join(f"{_called(each)}{_for_how_long(each.silent_s)}" for each in silent[:_NAMES_MAX])
        more = f" and {len(silent) - _NAMES_MAX} more" if len(silent) > _NAMES_MAX else ""
        facts = {"nodes": len(others), "answering": len(others) - len(silent)}
        return [Entry(f"{text}{f'. Away: {names}{more}' if silent else ''}.", facts)]

    def _others(self, others: Sequence[OtherNode], now: float) -> list[Entry]:
        entries = []
        for other in others:
            facts: dict[str, Fact] = {"node": format_id(other.node), "name": other.name}
            away = self._away.get(other.node)
            if away is None:
                self._away[other.node] = _DebouncedFlag(on=not other.alive)
                entries.append(Entry(f"{_called(other)} joined the network.", facts))
            elif away.turn(not other.alive, now) and away.on:
                entries.append(Entry(f"{_called(other)} does not answer{_since(other.silent_s)}.", facts))
            elif away.turned and not away.on:
                silent_s = self._silent_s.get(other.node, -1.0)
                facts["away_seconds"] = max(0, round(silent_s))
                entries.append(Entry(f"{_called(other)} is back{_after(silent_s)}.", facts))
            if not other.alive:
                self._silent_s[other.node] = other.silent_s
        for node in self._away.keys() - {other.node for other in others}:
            del self._away[node]
            self._silent_s.pop(node, None)
            entries.append(
                Entry(f"Node {format_id(node)[:ID_SHOWN]} no longer belongs to the network.", {"node": format_id(node)})
            )
        return entries

    def _copied(self, totals: Mapping[str, int], now: float) -> list[Entry]:
        entries = []
        for owner, total in totals.items():
            size = self._copies.setdefault(owner, _Copies()).tell(total, now)
            if size:
                text = f"Missing copies for {owner} were made on other nodes, {show_size(size)}."
                entries.append(Entry(text, {"owner": owner, "bytes": size}))
        return entries


class _DebouncedFlag:
    """A debounced boolean, which changes only after the new value has persisted for a while."""

    def __init__(self, *, on: bool, on_after: float = LASTS_SECONDS, off_after: float = LASTS_SECONDS) -> None:
        self.on = on
        self.turned = False
        """Whether the last observation changed the debounced value."""
        self._after = {True: on_after, False: off_after}
        self._since: float | None = None

    def turn(self, on: bool, now: float) -> bool:
        """Record the current raw value, and return whether the debounced value has changed."""
        self.turned = False
        if on == self.on:
            self._since = None
            return False
        self._since = now if self._since is None else self._since
        if now - self._since >= self._after[on]:
            self.on, self._since, self.turned = on, None, True
        return self.turned


class _Copies:
    """Tracks how many bytes of one owner's repaired copies have already been logged."""

    def __init__(self) -> None:
        self._told = 0
        self._last = 0
        self._told_at = float("-inf")

    def tell(self, total: int, now: float) -> int:
        """Return the newly copied bytes to log now, or 0. They are logged when copying stops, and hourly until then."""
        pauses, self._last = total == self._last, total
        if total == self._told or not (pauses or now - self._told_at >= COPYING_SECONDS):
            return 0
        new, self._told, self._told_at = total - self._told, total, now
        return new


def _scrubbed(seen: Observation) -> Entry:
    found = f"{count_of(seen.scrub_damaged, 'block')} damaged" if seen.scrub_damaged else "nothing is damaged"
    return Entry(
        f"All data on this disk was read again and checked, {show_size(seen.scrub_size)}: {found}.",
        {"bytes": seen.scrub_size, "damaged": seen.scrub_damaged},
    )


def _called(other: OtherNode) -> str:
    return f"{other.name or 'Node'} ({format_id(other.node)[:ID_SHOWN]})"


def _for_how_long(silent_s: float) -> str:
    return " (never seen)" if silent_s < 0 else f" (for {show_seconds(silent_s)})"


def _since(silent_s: float) -> str:
    return "" if silent_s < 0 else f", for {show_seconds(silent_s)} now"


def _after(silent_s: float) -> str:
    return "" if silent_s < 0 else f", after {show_seconds(silent_s)}"
