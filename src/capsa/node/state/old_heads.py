"""Store the history of each device's catalog heads by their time of arrival (`capsa.core.catalog.old_heads`).

They are key-value entries named `old head OWNER DEVICE TIME`, because a new table would lock out earlier releases. If
several heads arrive in one second, the second-last is kept too, as the pages of the last may never arrive.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from capsa.core.catalog.heads import Head
from capsa.core.catalog.old_heads import (
    CHARGE_MIN,
    HEADS_PER_DEVICE_MAX,
    OLD_HEADS_SIZE_MAX,
    fit_into_reply,
    thin_by_age,
)
from capsa.core.ids import NetworkId, OwnerId
from capsa.node.state.database import Database

_PREFIX: Final = "old head "
_UNDER: Final = "FROM meta WHERE key > ?1 AND key < ?1 || '~'"
_DIGITS: Final = 12
_PREVIOUS: Final = "-previous "
"""The marker in the `state.db` key of the second-last catalog head that arrived within one second."""


class OldHeads:
    """The history of catalog heads in `state.db`, from which earlier states of a catalog can be restored."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, heads: Iterable[Head], now: float) -> None:
        """Append catalog heads that have just arrived to their devices' histories."""
        for head in heads:
            if self._database.blobs(f"SELECT value {_UNDER} ORDER BY key DESC LIMIT 1", _device(head)) != [head.signed]:
                self._keep(head, now)

    def add_past(self, head: Head, time: int, network: NetworkId) -> None:
        """Insert a catalog head into the history at a past Unix time, unless an equally new head had arrived by then.

        That way, the histories from several computers and targets merge to the same result in any order.
        """
        device = _device(head)
        sql = f"SELECT value {_UNDER} AND key <= ?2 ORDER BY key DESC LIMIT 1"
        known = self._database.blobs(sql, device, _keys(device, max(1, time))[0])
        if all(signed != head.signed and Head.parse(signed, network).sequence < head.sequence for signed in known):
            self._keep(head, time)

    def _keep(self, head: Head, arrived: float) -> None:
        owner = f"{_PREFIX}{head.owner.hex()} "
        [(size,)] = self._database.rows(f"SELECT total(max(length(value), ?2)) {_UNDER}", owner, CHARGE_MIN)
        if float(str(size)) + len(head.signed) <= OLD_HEADS_SIZE_MAX:
            last, previous = _keys(_device(head), max(1, int(arrived)))
            if replaced := self._database.value(last):
                self._database.set_value(previous, replaced)
            self._database.set_value(last, head.signed)

    def before(self, owner: OwnerId, time: int) -> tuple[tuple[bytes, ...], int]:
        """Return each of an owner's devices' last catalog heads before a Unix time, and when the history begins."""
        devices = sorted(self._arrivals(f"{_PREFIX}{owner.hex()} ").items(), key=lambda one: one[1][0])
        heads = fit_into_reply(self._last(device, [at for at in times if at < time]) for device, times in devices)
        return heads, devices[0][1][0] if devices else 0

    def of(self, owner: OwnerId) -> list[tuple[int, bytes]]:
        """Return the history of an owner's catalogs, as pairs of a Unix arrival time and a signed root pointer (head).

        The pairs are grouped by device, oldest first.
        """
        devices = self._arrivals(f"{_PREFIX}{owner.hex()} ").items()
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

    def thin(self, now: float, ripe: float) -> None:
        """Thin out the history of catalog heads (signed root pointers), keeping fewer of them the older they are.

        Heads that were superseded at or before the Unix time `ripe` have expired, and are all deleted. Nothing is
        written if there is nothing to delete.
        """
        devices = self._arrivals(_PREFIX).items()
        seconds = (_keys(device, at) for device, times in devices for at in thin_by_age(times, now=now, ripe=ripe))
        if gone := [(key,) for keys in seconds for key in keys]:
            self._database.write(lambda: self._database.each("DELETE FROM meta WHERE key=?", gone))

    def _arrivals(self, prefix: str) -> dict[str, list[int]]:
        devices = defaultdict[str, list[int]](list)
        for key in (str(row[0]) for row in self._database.rows(f"SELECT key {_UNDER} ORDER BY key", prefix)):
            if _PREVIOUS not in key:
                devices[key[:-_DIGITS]].append(int(key[-_DIGITS:]))
        return devices


def _device(head: Head) -> str:
    """Return the common prefix of the `state.db` keys for the catalog heads of this head's device."""
    return f"{_PREFIX}{head.owner.hex()} {head.device.hex()} "


def _keys(device: str, arrived: int) -> tuple[str, str]:
    """Return the `state.db` keys for a device's last and second-last catalog version that arrived in a given second."""
    time = f"{arrived:0{_DIGITS}}"
    return device + time, device.rstrip() + _PREVIOUS + time
