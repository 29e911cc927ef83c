"""Store the history of each device's catalog heads by their time of arrival (`capsa.core.catalog.old_heads`).

They are key-value entries named `old head OWNER DEVICE TIME`, because a new table would lock out earlier releases. If
several heads arrive in one second, the second-last is kept too, as the pages of the last may never arrive.

Heads that are thinned out leave one entry, `thinned heads OWNER DEVICE TIME`, with the time of the next head that
stays. So there are never more of these entries than heads. The same entry records the heads before it that were missed,
because this node was offline or a target was not updated.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.core import messages
from capsa.core.catalog.heads import NO_HEAD, Head, sequence_in
from capsa.core.catalog.old_heads import (
    CHARGE_MIN,
    DELAY_SECONDS_MAX,
    HEADS_PER_DEVICE_MAX,
    LONGEST_STEP_SECONDS,
    OLD_HEADS_SIZE_MAX,
    HistoryGap,
    find_gap_start,
    first_of_each_run,
    fit_into_reply,
    group_thinned,
    may_have_unrecorded_gap,
    thin_bursts,
    thin_by_age,
    unknown_since,
    with_open_gap,
)
from capsa.core.encoding import decode, encode
from capsa.core.ids import NetworkId, OwnerId
from capsa.core.signatures import decode_signed
from capsa.errors import FormatError, IntegrityError
from capsa.node.state.database import Database

_PREFIX: Final = "old head "
_UNDER: Final = "FROM meta WHERE key > ?1 AND key < ?1 || '~'"
_DIGITS: Final = 12
_PREVIOUS: Final = "-previous "
"""The marker in the `state.db` key of the second-last catalog head that arrived within one second."""
_GAPS: Final = "dropped heads "
_GAPS_SIZE_MAX: Final = 64 * 1024
_THINNING_SECONDS: Final = 60
_THINNED: Final = "thinned heads "
_RECORD_SIZE_MAX: Final = 1024
_UNKNOWN_SEQUENCE: Final = 2**63 - 1


class _Gaps(Struct, frozen=True, array_like=True):
    gaps: tuple[HistoryGap, ...]


class _Thinned(Struct, frozen=True, array_like=True):
    """The record of the heads that were thinned out or missed directly before a head that is kept."""

    start: messages.Count
    """The Unix time at which the first thinned head arrived; if there is none, the time of the head that is kept."""
    sequence: messages.Count
    """The sequence number of the last thinned head; 0 if there is none."""
    missed: messages.Count = 0
    """The Unix time from which the device may have had a head that had not arrived; 0 if none was missed."""


class _Unrecorded(Struct, frozen=True, array_like=True):
    """The part of an owner's history that was inherited or imported, and so has no records of its thinning."""

    until: messages.Count
    """The Unix time at which the last head of that part arrived; 0 if there is none."""


class OldHeads:
    """The history of catalog heads in `state.db`, from which earlier states of a catalog can be restored."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._sizes: dict[OwnerId, int] = {}
        """An upper bound of the size of each owner's history. It is measured again when it reaches the limit."""
        self._thinned_at: dict[OwnerId, float] = {}
        self._sequences: dict[str, dict[str, int]] = {}
        """A cache of the sequence numbers of the stored heads, by the prefix that was asked for and by their keys."""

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
        last_time, last = self._last_until(_device(head), 10**_DIGITS - 1)
        if last == head.signed:
            return True
        if not self._keep(head, now):
            return False
        is_on_time = head.previous == blake3(last).digest() and head.created >= now - DELAY_SECONDS_MAX
        if not is_on_time and (known := _parse(last)) and (since := unknown_since(head, known)) is not None:
            self._record_missed(_device(head), max(since, last_time + 1), int(now))
        return True

    def add_past(self, head: Head, time: int, network: NetworkId, superseded: Mapping[bytes, int]) -> None:
        """Insert a catalog head into the history at a past Unix time, unless an equally new head had arrived by then.

        That way, the histories from several computers and targets merge to the same result in any order. `superseded`
        has, by their digests, the Unix times until which earlier heads are known to have been their devices' newest.
        """
        device = _device(head)
        last_time, signed = self._last_until(device, max(1, time))
        last = Head.parse(signed, network) if signed else None
        if last and last.sequence >= head.sequence:
            return
        if self._keep(head, time) and last and (since := unknown_since(head, last)) is not None:
            self._record_missed(device, max(superseded.get(last.digest, since), last_time + 1), time)
            self._shorten_missed(device, time)
        self.note_imported(head.owner, time)

    def _last_until(self, device: str, time: int) -> tuple[int, bytes]:
        """Return a device's last signed head up to a Unix time, after its time of arrival; `0, b""` if it has none."""
        sql = f"SELECT key, value {_UNDER} AND key <= ?2 ORDER BY key DESC LIMIT 1"
        for key, signed in self._database.rows(sql, device, _keys(device, time)[0]):
            if isinstance(signed, bytes):
                return int(str(key)[-_DIGITS:]), signed
        return 0, b""

    def _record_missed(self, device: str, start: int, end: int) -> None:
        if start < end:
            record = self._thinned_until(device, end) or _Thinned(end, 0)
            self._database.set_value(_thinned_key(device, end), encode(replace(record, missed=start)))

    def _shorten_missed(self, device: str, inserted: int) -> None:
        """Shorten the period in which a device's heads were missed, because an import has supplied a head within it.

        `inserted` is the Unix time of that head. The period now begins after that time. Whatever is still missing
        before it is recorded with the inserted head.
        """
        end = self._next_record_time(device, inserted + 1)
        if end and (record := self._thinned_until(device, end)) and 0 < record.missed <= inserted:
            self._database.set_value(_thinned_key(device, end), encode(replace(record, missed=inserted + 1)))

    def _next_record_time(self, device: str, time: int) -> int | None:
        """Return the Unix time of a device's first record of thinned or missed heads at or after `time`, if any."""
        sql = f"SELECT key {_UNDER} AND key >= ?2 ORDER BY key LIMIT 1"
        for (key,) in self._database.rows(sql, _thinned_of(device), _thinned_key(device, time)):
            return int(str(key)[-_DIGITS:])
        return None

    def superseded_at(self, head: Head) -> int | None:
        """Return the Unix time until which a head was its device's newest; None if it still is, or is not kept."""
        device = _device(head)
        for (key,) in self._database.rows(f"SELECT key {_UNDER} AND value = ?2 LIMIT 1", device, head.signed):
            sql = f"SELECT key {_UNDER} AND key > ?2 ORDER BY key LIMIT 1"
            for (following,) in self._database.rows(sql, device, str(key)):
                end = int(str(following)[-_DIGITS:])
                record = self._thinned_until(device, end)
                return min(record.start, record.missed or end) if record else end
        return None

    def note_imported(self, owner: OwnerId, time: int) -> None:
        """Record that an owner's heads up to a Unix time come from another history, which may have been thinned."""
        known = self._read(_Unrecorded, key := _THINNED + owner.hex())
        if known is not None and known.until < time:
            self._database.set_value(key, encode(_Unrecorded(time)))

    def _keep(self, head: Head, arrived: float) -> bool:
        """Store a head if it fits into its owner's history, and return whether it did. Otherwise record a gap."""
        time = max(1, int(arrived))
        if not self._make_room(head, arrived):
            self._open_gap(head.owner, time)
            return False
        self._sizes[head.owner] += max(len(head.signed), CHARGE_MIN)
        last, previous = _keys(_device(head), time)
        for known in self._sequences.values():
            known.pop(last, None)
            known.pop(previous, None)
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
                self._open_gap(owner, self._last_arrival(owner))
            if self._read(_Unrecorded, key := _THINNED + owner.hex()) is None:
                self._database.set_value(key, encode(_Unrecorded(self._last_arrival(owner))))
        if self._sizes[owner] > room and abs(now - self._thinned_at.get(owner, -math.inf)) >= _THINNING_SECONDS:
            self._thinned_at[owner] = now
            self.thin_bursts(owner, now)
            self._sizes[owner] = self._measure(owner)
        return self._sizes[owner] <= room

    def _last_arrival(self, owner: OwnerId) -> int:
        return max((times[-1] for times in self._arrivals(_owner(owner)).values()), default=0)

    def _read[Record: Struct](self, kind: type[Record], key: str) -> Record | None:
        """Return a stored record, or None if it is missing or damaged."""
        with suppress(FormatError):
            return decode(kind, self._database.value(key) or b"", size_max=_RECORD_SIZE_MAX, grows=True)
        return None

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
        unrecorded = self._read(_Unrecorded, _THINNED + owner.hex())
        thinned, missed = self._lacking_before(owner, time)
        return messages.OldHeads(
            *self.before(owner, time),
            dropped_since=self.dropped_since(owner, time),
            thinned=tuple(thinned[: messages.LIST_MAX]),
            is_thinning_recorded=unrecorded is not None and time > unrecorded.until,
            missed=tuple(missed[: messages.LIST_MAX]),
        )

    def _lacking_before(
        self, owner: OwnerId, time: int
    ) -> tuple[list[messages.ThinnedHeads], list[messages.ThinnedHeads]]:
        """Return the thinned heads, and the missed heads, among which a device's last head before a Unix time was.

        No head counts as missed in the second in which any head of the owner arrived. Otherwise a thief could backdate
        a head of an idle device, and thereby block all states since that device's last change.
        """
        thinned, missed = list[messages.ThinnedHeads](), list[messages.ThinnedHeads]()
        arrivals = self._arrivals(_owner(owner))
        last = max((at for times in arrivals.values() for at in times if at < time), default=0)
        for device in arrivals:
            if end := self._next_record_time(device, time):
                record = self._thinned_until(device, end) or _Thinned(end, 0)
                device_id = bytes.fromhex(device.split()[-1])
                if record.start < time:
                    thinned.append(messages.ThinnedHeads(device_id, record.start, end, record.sequence))
                if record.missed and (start := max(record.missed, last + 1)) < time:
                    missed.append(messages.ThinnedHeads(device_id, start, end, self._sequence_at(device, end)))
        return thinned, missed

    def _thinned_until(self, device: str, end: int) -> _Thinned | None:
        """Return the record of the heads that were thinned out before a device's head. A damaged one spans the day."""
        if self._database.value(key := _thinned_key(device, end)) is None:
            return None
        return self._read(_Thinned, key) or _Thinned(end - end % LONGEST_STEP_SECONDS, _UNKNOWN_SEQUENCE)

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
        self._database.rows(f"DELETE {_UNDER} AND instr(key, ?2) <> 1", _THINNED, _THINNED + owner.hex())
        converted = ((key, convert(signed)) for key, signed in rows if isinstance(signed, bytes))
        self._database.each("INSERT INTO meta VALUES(?,?)", [(key, signed) for key, signed in converted if signed])
        self._sizes.clear()
        self._sequences.clear()

    def sequences(self, owner: OwnerId, device_prefix: bytes) -> list[int]:
        """Return the sequence numbers of the kept heads of an owner's devices whose ids begin with a prefix, sorted."""
        prefix = _owner(owner) + device_prefix.hex()
        before, found = self._sequences.pop(prefix, {}), dict[str, int]()
        for key in (str(row[0]) for row in self._database.rows(f"SELECT key {_UNDER}", prefix)):
            # A damaged head cannot be restored, and so needs no pages.
            with suppress(FormatError):
                found[key] = before.get(key) or sequence_in(self._database.value(key) or b"")
        if found:
            self._sequences[prefix] = found
        return sorted(set(found.values()))

    def thin_bursts(self, owner: OwnerId, now: float) -> None:
        """Thin out the heads of an owner's devices that write all the time, but none for their age."""
        for device, times in self._arrivals(_owner(owner)).items():
            self._thin_device(device, times, (), now=now, ripe=-math.inf)

    def thin(self, now: float, ripe: float) -> None:
        """Thin out the history of catalog heads (signed root pointers), keeping fewer of them the older they are.

        Heads that were superseded at or before the Unix time `ripe` have expired, and are all deleted. Nothing is
        written if there is nothing to delete.
        """
        for device, times in self._arrivals(_PREFIX).items():
            self._thin_device(device, times, thin_by_age(times, now=now, ripe=ripe), now=now, ripe=ripe)
        self._thinned_at.clear()

    def _thin_device(self, device: str, times: Sequence[int], aged: Iterable[int], *, now: float, ripe: float) -> None:
        """Delete a device's `aged` heads and those of its bursts, and record that in the same transaction."""
        in_bursts, kept = thin_bursts(times, now=now)
        gone = {*aged, *in_bursts}
        # A head that this node has missed may be the last of its minute, hour or day, which other nodes keep. Those of
        # its pages that were copied to this node later also belong to the head that ended the gap, so that head stays.
        gone -= {at for at in first_of_each_run(times, gone, ripe=ripe) if self._follows_gap(device, at, times[0])}
        keys = [key for at in gone for key in (*_keys(device, at), _thinned_key(device, at))]
        keys += (previous for at in kept if self._database.value(previous := _keys(device, at)[1]))

        def replace_by_records() -> None:
            for end, group in group_thinned(times, gone, ripe=ripe).items():
                self._record_thinned(device, group, end)
            self._database.each("DELETE FROM meta WHERE key=?", [(key,) for key in keys])

        if keys:
            self._database.write(replace_by_records)

    def _follows_gap(self, device: str, arrived: int, first_arrival: int) -> bool:
        """Whether this node was offline, or had not joined, when the predecessor of a device's head was signed.

        `arrived` is the Unix time at which the head arrived, and `first_arrival` that of the device's oldest kept head.
        """
        if record := self._thinned_until(device, arrived):
            # If a head that was thinned out came before the missed ones, all of them were in one period with this head.
            return 0 < record.missed <= record.start
        head = _parse(self._database.value(_keys(device, arrived)[0]) or b"") if arrived == first_arrival else None
        return head is not None and head.previous != NO_HEAD

    def _record_thinned(self, device: str, group: Sequence[int], end: int) -> None:
        """Merge heads that are about to be deleted, and their records, into the record of the next head that stays."""
        records = [_Thinned(group[0], self._sequence_at(device, group[-1]))]
        records += filter(None, (self._thinned_until(device, at) for at in (*group, end)))
        merged = _Thinned(
            start=min(one.start for one in records),
            sequence=max(one.sequence for one in records),
            missed=min((one.missed for one in records if one.missed), default=0),
        )
        self._database.set_value(_thinned_key(device, end), encode(merged))

    def _sequence_at(self, device: str, arrived: int) -> int:
        head = _parse(self._database.value(_keys(device, arrived)[0]) or b"")
        return head.sequence if head else _UNKNOWN_SEQUENCE

    def _arrivals(self, prefix: str) -> dict[str, list[int]]:
        devices = defaultdict[str, list[int]](list)
        for key in (str(row[0]) for row in self._database.rows(f"SELECT key {_UNDER} ORDER BY key", prefix)):
            if _PREVIOUS not in key:
                devices[key[:-_DIGITS]].append(int(key[-_DIGITS:]))
        return devices


def _parse(signed: bytes) -> Head | None:
    """Return a stored head, or None if it is missing or damaged."""
    with suppress(IntegrityError):
        return Head.parse(signed, NetworkId(decode_signed(signed).network))
    return None


def _owner(owner: OwnerId) -> str:
    """Return the common prefix of the `state.db` keys for all catalog heads of an owner."""
    return f"{_PREFIX}{owner.hex()} "


def _device(head: Head) -> str:
    """Return the common prefix of the `state.db` keys for the catalog heads of this head's device."""
    return f"{_owner(head.owner)}{head.device.hex()} "


def _thinned_of(device: str) -> str:
    """Return the common prefix of the `state.db` keys for the records of a device's thinned heads."""
    return _THINNED + device.removeprefix(_PREFIX)


def _thinned_key(device: str, arrived: int) -> str:
    return f"{_thinned_of(device)}{arrived:0{_DIGITS}}"


def _keys(device: str, arrived: int) -> tuple[str, str]:
    """Return the `state.db` keys for a device's last and second-last catalog version that arrived in a given second."""
    time = f"{arrived:0{_DIGITS}}"
    return device + time, device.rstrip() + _PREVIOUS + time
