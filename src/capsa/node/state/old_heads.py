"""The heads that each device had, by their time of arrival (`capsa.core.catalog.old_heads`).

They are single values, `old head OWNER DEVICE TIME`: a table of their own would lock out the releases before.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from capsa.core.catalog.heads import Head
from capsa.core.catalog.old_heads import CHARGE_MIN, OLD_HEADS_SIZE_MAX, TOLD_MAX, fitting, thin
from capsa.core.ids import OwnerId
from capsa.node.state.database import Database

_PREFIX: Final = "old head "
_UNDER: Final = "FROM meta WHERE key > ?1 AND key < ?1 || '~'"
_DIGITS: Final = 12


class OldHeads:
    """The rows of `state.db` for the way back."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, heads: Iterable[Head], now: float) -> None:
        """Note that these heads are the newest of their devices, in place of those that came in the same second."""
        for head in heads:
            owner = f"{_PREFIX}{head.owner.hex()} "
            device = f"{owner}{head.device.hex()} "
            if self._database.blobs(f"SELECT value {_UNDER} ORDER BY key DESC LIMIT 1", device) == [head.signed]:
                continue
            [(size,)] = self._database.rows(f"SELECT total(max(length(value), ?2)) {_UNDER}", owner, CHARGE_MIN)
            if float(str(size)) + len(head.signed) <= OLD_HEADS_SIZE_MAX:
                self._database.set_value(_key(device, max(1, int(now))), head.signed)

    def before(self, owner: OwnerId, time: int) -> tuple[tuple[bytes, ...], int]:
        """Return the last heads of an owner's devices that came before a Unix time, and when the first one came."""
        devices = sorted(self._arrivals(f"{_PREFIX}{owner.hex()} ").items(), key=lambda one: one[1][0])
        keys = ([_key(device, at) for at in times if at < time][: -TOLD_MAX - 1 : -1] for device, times in devices)
        heads = fitting([self._database.value(key) or b"" for key in some] for some in keys)
        return heads, devices[0][1][0] if devices else 0

    def thin(self, now: float, ripe: float) -> None:
        """Delete the heads that need not be kept any longer; writes nothing if there are none."""
        devices = self._arrivals(_PREFIX).items()
        if gone := [(_key(device, at),) for device, times in devices for at in thin(times, now=now, ripe=ripe)]:
            self._database.write(lambda: self._database.each("DELETE FROM meta WHERE key=?", gone))

    def _arrivals(self, prefix: str) -> dict[str, list[int]]:
        devices = defaultdict[str, list[int]](list)
        for key in (str(row[0]) for row in self._database.rows(f"SELECT key {_UNDER} ORDER BY key", prefix)):
            devices[key[:-_DIGITS]].append(int(key[-_DIGITS:]))
        return devices


def _key(device: str, arrived: int) -> str:
    return f"{device}{arrived:0{_DIGITS}}"
