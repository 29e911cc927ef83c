"""Store the history of each device's catalog heads by their time of arrival (`capsa.core.catalog.old_heads`).

They are key-value entries named `old head OWNER DEVICE TIME`, because a new table would lock out earlier releases. If
several heads arrive in one second, the second-last is kept too, as the pages of the last may never arrive.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core import messages
from capsa.core.catalog.heads import Head
from capsa.core.catalog.old_heads import (
    CHARGE_MIN,
    HEADS_PER_DEVICE_MAX,
    OLD_HEADS_SIZE_MAX,
    HistoryGap,
    find_gap_start,
    fit_into_reply,
    may_have_unrecorded_gap,
    thin_bursts,
    thin_by_age,
    with_open_gap,
)
from capsa.core.encoding import decode, encode
from capsa.core.ids import NetworkId, OwnerId
from capsa.errors import FormatError
from capsa.node.state.database import Database

_PREFIX: Final = "old head "
_UNDER: Final = "FROM meta WHERE key > ?1 AND key < ?1 || '~'"
_DIGITS: Final = 12
_PREVIOUS: Final = "-previous "
"""The marker in the `state.db` key of the second-last catalog head that arrived within one second."""
_GAPS: Final = "dropped heads "
_GAPS_SIZE_MAX: Final = 64 * 1024
_THINNING_SECONDS: Final = 60


class _Gaps(Struct, frozen=True, array_like=True):
    gaps: tuple[HistoryGap, ...]


class OldHeads:
    """The history of catalog heads in `state.db`, from which earlier states of a catalog can be restored."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._sizes: dict[OwnerId, int] = {}
        """An upper bound of the size of each owner's history. It is measured again when it reaches the limit."""
        self._thinned_at: dict[OwnerId, float] = {}

    def add(
        self, heads: Iterable[Head], now: float, newest_of: Callable[[OwnerId], Iterable[Head]] = lambda owner: ()
    ) -> None:
        """Append catalog heads that have just arrived to their devices' histories.

        `newest_of` returns the newest heads of all devices of an owner, which end a gap once there is room for them.
        """
        for head in heads:
            if self._append(head, now) and (gaps := self._gaps(head.owner)) and gaps[-1].end is None:
                newest = list(newest_of(head.owner))
                if newest and all(self._append(one, now) for one in newest):
                    self._save_gaps(head.owner, (*gaps[:-1], replace(gaps[-1], end=max(int(now), gaps[-1].start))))

    def _append(self, head: Head, now: float) -> bool:
        last = self._database.blobs(f"SELECT value {_UNDER} ORDER BY key DESC LIMIT 1", _device(head))
        return last == [head.signed] or self._keep(head, now)

    def add_past(self, head: Head, time: int, network: NetworkId) -> None:
        """Insert a catalog head into the history at a past Unix time, unless an equally new head had arrived by then.

        That way, the histories from several computers and targets merge to the same result in any order.
        """
        device = _device(head)
        sql = f"SELECT value {_UNDER} AND key <= ?2 ORDER BY key DESC LIMIT 1"
        known = self._database.blobs(sql, device, _keys(device, max(1, time))[0])
        if all(signed != head.signed and Head.parse(signed, network).sequence < head.sequence for signed in known):
            self._keep(head, time)

    def _keep(self, head: Head, arrived: float) -> bool:
        """Store a head if it fits into its owner's history, and return whether it did. Otherwise record a gap."""
        time = max(1, int(arrived))
        if not self._make_room(head, arrived):
            self._open_gap(head.owner, time)
            return False
        self._sizes[head.owner] += max(len(head.signed), CHARGE_MIN)
        last, previous = _keys(_device(head), time)
        if replaced := self._database.value(last):
            self._database.set_value(previous, replaced)
        self._database.set_value(last, head.signed)
        return True

    def _make_room(self, head: Head, now: float) -> bool:
        """Whether a head fits into its owner's history. A full history is thinned first, but only once a minute."""
        owner, room = head.owner, OLD_HEADS_SIZE_MAX - len(head.signed)
        if owner not in self._sizes:
            self._sizes[owner] = self._measure(owner)
            if may_have_unrecorded_gap(self._sizes[owner]):
                self._open_gap(owner, max(times[-1] for times in self._arrivals(_owner(owner)).values()))
        if self._sizes[owner] > room and abs(now - self._thinned_at.get(owner, -math.inf)) >= _THINNING_SECONDS:
            self._thinned_at[owner] = now
            self._delete(self._find_bursts(self._arrivals(_owner(owner)), now))
            self._sizes[owner] = self._measure(owner)
        return self._sizes[owner] <= room

    def _measure(self, owner: OwnerId) -> int:
        [(size,)] = self._database.rows(f"SELECT total(max(length(value), ?2)) {_UNDER}", _owner(owner), CHARGE_MIN)
        return int(float(str(size)))

    def _gaps(self, owner: OwnerId) -> tuple[HistoryGap, ...]:
        stored = self._database.value(_GAPS + owner.hex())
        try:
            return decode(_Gaps, stored, size_max=_GAPS_SIZE_MAX, grows=True).gaps if stored else ()
        except FormatError:
            # Heads were dropped at some time, so no state until now is certain.
            return (HistoryGap(1),)

    def _open_gap(self, owner: OwnerId, start: int) -> None:
        gaps = self._gaps(owner)
        if (with_this := with_open_gap(gaps, start)) != gaps:
            self._save_gaps(owner, with_this)

    def _save_gaps(self, owner: OwnerId, gaps: tuple[HistoryGap, ...]) -> None:
        self._database.set_value(_GAPS + owner.hex(), encode(_Gaps(gaps)))

    def dropped_since(self, owner: OwnerId, time: int) -> int:
        """Return since when heads were dropped if that hides the state before a Unix time; otherwise 0."""
        return find_gap_start(self._gaps(owner), time)

    def reply(self, owner: OwnerId, time: int) -> messages.OldHeads:
        """Return the answer to a request for an owner's last catalog heads before a Unix time."""
        return messages.OldHeads(*self.before(owner, time), self.dropped_since(owner, time))

    def before(self, owner: OwnerId, time: int) -> tuple[tuple[bytes, ...], int]:
        """Return each of an owner's devices' last catalog heads before a Unix time, and when the history begins."""
        devices = sorted(self._arrivals(_owner(owner)).items(), key=lambda one: one[1][0])
        heads = fit_into_reply(self._last(device, [at for at in times if at < time]) for device, times in devices)
        return heads, devices[0][1][0] if devices else 0

    def of(self, owner: OwnerId) -> list[tuple[int, bytes]]:
        """Return the history of an owner's catalogs, as pairs of a Unix arrival time and a signed root pointer (head).

        The pairs are grouped by device, oldest first.
        """
        devices = self._arrivals(_owner(owner)).items()
        keys = ((at, key) for device, times in devices for at in times for key in reversed(_keys(device, at)))
        return [(at, signed) for at, key in keys if (signed := self._database.value(key))]

    def _last(self, device: str, times: list[int]) -> list[bytes]:
        """Load a device's latest catalog heads (signed root pointers) among the given arrival times, newest first.

        At most `HEADS_PER_DEVICE_MAX` are returned. `device` is the prefix of the device's keys in `state.db`.
        """
        keys = [_keys(device, at)[0] for at in reversed(times[-HEADS_PER_DEVICE_MAX:])]
        # The second-last head is included only for the latest second. The remaining places go to older heads, whose
        # pages have had more time to reach the holders.
        if times:
            keys.insert(1, _keys(device, times[-1])[1])
        return [signed for key in keys if (signed := self._database.value(key))][:HEADS_PER_DEVICE_MAX]

    def keep_only(self, owner: OwnerId, convert: Callable[[bytes], bytes | None]) -> None:
        """Delete the histories of all other owners, and replace or delete each of this owner's heads by `convert`."""
        rows = self._database.rows(f"SELECT key, value {_UNDER}", _owner(owner))
        self._database.rows(f"DELETE {_UNDER}", _PREFIX)
        self._database.rows(f"DELETE {_UNDER} AND key <> ?2", _GAPS, _GAPS + owner.hex())
        converted = ((key, convert(signed)) for key, signed in rows if isinstance(signed, bytes))
        self._database.each("INSERT INTO meta VALUES(?,?)", [(key, signed) for key, signed in converted if signed])
        self._sizes.clear()

    def thin(self, now: float, ripe: float) -> None:
        """Thin out the history of catalog heads (signed root pointers), keeping fewer of them the older they are.

        Heads that were superseded at or before the Unix time `ripe` have expired, and are all deleted. Nothing is
        written if there is nothing to delete.
        """
        devices = self._arrivals(_PREFIX)
        aged = [(device, at) for device, times in devices.items() for at in thin_by_age(times, now=now, ripe=ripe)]
        self._delete([*(key for one in aged for key in _keys(*one)), *self._find_bursts(devices, now)])
        self._thinned_at.clear()

    def _find_bursts(self, devices: Mapping[str, Sequence[int]], now: float) -> list[str]:
        """Return the keys of the heads that are not kept because their devices wrote all the time."""
        keys = list[str]()
        for device, times in devices.items():
            gone, kept = thin_bursts(times, now=now)
            keys += (key for at in gone for key in _keys(device, at))
            keys += (previous for at in kept if self._database.value(previous := _keys(device, at)[1]))
        return keys

    def _delete(self, keys: Sequence[str]) -> None:
        if keys:
            self._database.write(lambda: self._database.each("DELETE FROM meta WHERE key=?", [(key,) for key in keys]))

    def _arrivals(self, prefix: str) -> dict[str, list[int]]:
        devices = defaultdict[str, list[int]](list)
        for key in (str(row[0]) for row in self._database.rows(f"SELECT key {_UNDER} ORDER BY key", prefix)):
            if _PREVIOUS not in key:
                devices[key[:-_DIGITS]].append(int(key[-_DIGITS:]))
        return devices


def _owner(owner: OwnerId) -> str:
    """Return the common prefix of the `state.db` keys for all catalog heads of an owner."""
    return f"{_PREFIX}{owner.hex()} "


def _device(head: Head) -> str:
    """Return the common prefix of the `state.db` keys for the catalog heads of this head's device."""
    return f"{_owner(head.owner)}{head.device.hex()} "


def _keys(device: str, arrived: int) -> tuple[str, str]:
    """Return the `state.db` keys for a device's last and second-last catalog version that arrived in a given second."""
    time = f"{arrived:0{_DIGITS}}"
    return device + time, device.rstrip() + _PREVIOUS + time
