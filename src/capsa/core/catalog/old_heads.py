"""Decide which superseded catalog heads a holder keeps and returns, so that earlier catalogs can be read from its bin.

Only the time of arrival counts, by the holder's clock. A head's own number and time come from its signer, who may have
stolen the keys.
"""

from __future__ import annotations

import math
from collections.abc import Container, Iterable, Mapping, Sequence
from itertools import groupby, pairwise, zip_longest
from typing import Final

from msgspec import Struct

from capsa.core.catalog.chains import is_closed
from capsa.core.catalog.heads import NO_HEAD, Chain, Head
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX, ThinnedHeads

OLD_HEADS_SIZE_MAX: Final = 64 * 1024 * 1024
"""The maximum bytes of old catalog heads kept for one owner. New heads are then dropped, so a flood evicts nothing."""
_EARLIER_FULL_SIZES: Final = range(16 * 1024 * 1024 - 16 * 1024, 16 * 1024 * 1024 + 1025)
"""The sizes at which a history of release 0.5.0 or older is full. Those releases drop heads without a record."""
CHARGE_MIN: Final = 1024
"""The minimum number of bytes that a catalog head counts towards the size limit, which bounds the number of heads."""
HEADS_PER_DEVICE_MAX: Final = 8
"""The maximum number of one device's catalog heads in a reply.

Several are sent because the pages of the newest head may never have left its computer.
"""
_ANSWER_SIZE_MAX: Final = 512 * 1024
LONGEST_STEP_SECONDS: Final = 86400
"""Thinning keeps the last head of each day in UTC, so it never hides the state at the end of such a day."""
_STEPS: Final = ((3600, 1), (86400, 60), (30 * 86400, 3600), (math.inf, LONGEST_STEP_SECONDS))
"""The thinning schedule as (age, interval) in seconds: up to that age, one catalog head is kept for each interval."""
_BURST_AGE_SECONDS: Final = 120
BURSTS_THINNED_SECONDS: Final = _BURST_AGE_SECONDS + 60
"""The age from which `thin_bursts` has no further effect on a head."""
_QUIET_SECONDS_MAX: Final = 4
"""In how many seconds of a minute a device's heads may arrive before the further ones count as a burst."""
_BURST_STEP_SECONDS: Final = 20
DELAY_SECONDS_MAX: Final = 60
"""How long after its signing a head may reach a node and still count as on time, since clocks differ."""
GAPS_MAX: Final = 64
"""The maximum number of gaps that are remembered for one owner. Beyond it, the newest ones are joined."""


class HistoryGap(Struct, frozen=True, array_like=True):
    """A period in which an owner's heads were dropped for lack of room, in Unix times."""

    start: int
    end: int | None = None
    """When the history was complete again; None while it is not."""


def with_open_gap(gaps: Sequence[HistoryGap], now: int) -> tuple[HistoryGap, ...]:
    """Return an owner's gaps after a head that arrived at `now` was dropped."""
    if gaps and (gaps[-1].end is None or now <= gaps[-1].end or len(gaps) >= GAPS_MAX):
        return (*gaps[:-1], HistoryGap(min(now, gaps[-1].start)))
    return (*gaps, HistoryGap(now))


def may_have_unrecorded_gap(size: int) -> bool:
    """Whether an earlier release may have been dropping heads, given the size of the history at a start."""
    return size in _EARLIER_FULL_SIZES


def find_gap_start(gaps: Iterable[HistoryGap], before: int) -> int:
    """Return the start of the gap that hides the state before the Unix time `before`; 0 if there is none."""
    return min((one.start for one in gaps if one.start < before and (one.end is None or before <= one.end)), default=0)


def thin_bursts(arrivals: Sequence[int], *, now: float) -> tuple[list[int], list[int]]:
    """Thin the heads of a device that writes all the time. Heads are given and returned as ascending arrival times.

    Returns the heads to delete, and those of a burst that stay: one for every 20 seconds. The first heads of each
    minute are no burst, nor are those of the last two minutes. A flood thus affects no head outside its own 20 seconds.
    """
    gone, kept = list[int](), list[int]()
    for minute, group in groupby(arrivals, key=lambda arrived: arrived // 60):
        if now - (minute + 1) * 60 >= _BURST_AGE_SECONDS:
            burst = list(group)[_QUIET_SECONDS_MAX:]
            for _, step in groupby(burst, key=lambda arrived: arrived // _BURST_STEP_SECONDS):
                *superseded, last = step
                gone += superseded
                kept.append(last)
    return gone, kept


def thin_by_age(arrivals: Sequence[int], *, now: float, ripe: float) -> list[int]:
    """Select the old catalog heads of one device to delete. Heads are given and returned as ascending arrival times.

    The newest head stays. Another head is deleted if it was superseded at or before the Unix time `ripe`, since the bin
    no longer has its pages. It is also deleted if the next head arrived in the same minute, hour or day, depending on
    its age.
    """

    def goes(arrived: int, replaced: int) -> bool:
        step = _step_at_age(now - replaced)
        return replaced <= ripe or arrived // step == replaced // step

    return [arrived for arrived, replaced in pairwise(arrivals) if goes(arrived, replaced)]


def first_of_each_run(arrivals: Sequence[int], gone: Container[int | None], *, ripe: float) -> list[int]:
    """Select the first head of each run of consecutive heads that thinning would delete.

    Heads are given and returned as ascending arrival times. Those that were superseded at or before the Unix time
    `ripe` are left out, because they have expired.
    """
    triples = zip((None, *arrivals), arrivals, arrivals[1:], strict=False)
    return [at for before, at, replaced in triples if at in gone and before not in gone and replaced > ripe]


def _step_at_age(age_seconds: float) -> int:
    return next(step for age, step in _STEPS if age_seconds < age)


def group_thinned(arrivals: Sequence[int], gone: Container[int], *, ripe: float) -> dict[int, list[int]]:
    """Group the heads of a device that are deleted by the next head that stays. Heads are ascending arrival times.

    Heads that were superseded at or before the Unix time `ripe` are left out, because they have expired.
    """
    groups, group = dict[int, list[int]](), list[int]()
    for arrived, replaced in pairwise(arrivals):
        if arrived in gone and replaced > ripe:
            group.append(arrived)
        if group and replaced not in gone:
            groups[replaced], group = group, []
    return groups


def thinning_interval(before: int, *, now: float) -> range:
    """Return the Unix times, around `before`, of whose catalog heads a node may have kept only the last by now."""
    age = now - before
    step = max(_step_at_age(age), _BURST_STEP_SECONDS if age >= _BURST_AGE_SECONDS else 1)
    start = before // step * step
    return range(start, start + step)


def infer_thinned(old: Iterable[Head], later: Iterable[Head], interval: range) -> list[ThinnedHeads]:
    """Tell from gaps in the sequence numbers which heads may have been thinned out without a record.

    `old` has the last heads before a time within a `thinning_interval`, and `later` those at the interval's end. It is
    unknown when the missing heads arrived, so the whole interval counts. A later head can thus only cause a refusal.
    """
    sequences, following = _highest_sequences(old), dict[NodeId, int]()
    for head in later:
        if head.sequence > sequences.get(head.device, 0):
            following[head.device] = min(head.sequence, following.get(head.device, head.sequence))
    return [
        ThinnedHeads(device, interval[0], interval[-1], sequence - 1)
        for device, sequence in following.items()
        if sequence - 1 > sequences.get(device, 0)
    ]


def find_needed(thinned: Iterable[ThinnedHeads], old: Iterable[Head], before: int) -> list[ThinnedHeads]:
    """Select the thinned heads without which the state before a Unix time is unknown.

    `old` has the heads that any node has kept of that time. Thinning stays within a day, so a report that spans a
    midnight is false. Ignoring it keeps a lying node from blocking every restore.
    """
    sequences = _highest_sequences(old)
    return [
        one
        for one in thinned
        if one.start < before <= one.end
        and one.start // LONGEST_STEP_SECONDS == one.end // LONGEST_STEP_SECONDS
        and one.sequence > sequences.get(NodeId(one.device), 0)
    ]


def unknown_since(head: Head, last: Head) -> int | None:
    """Return from which Unix time a history may lack a device's state, if `head` is the next to arrive after `last`.

    The result is 0 if heads between the two are missing, because it is unknown when those were signed. It is None for
    the heads that begin or end a chain, which change no files, and for a head that is dated before its predecessor.
    """
    if head.previous == NO_HEAD or is_closed(head):
        return None
    if head.previous != last.digest:
        return 0
    return head.created if head.created >= last.created else None


def find_missed(
    histories: Iterable[tuple[Sequence[Head], Sequence[ThinnedHeads]]], old: Iterable[Head], before: int
) -> list[ThinnedHeads]:
    """Select the heads of the time before `before` that all nodes have missed.

    `histories` has each node's last heads before that time, and the heads that it reports as missed. `old` has all
    heads that were found. One node that has a device's highest head, and has missed nothing after it, settles the
    matter.
    """
    sequences, reports = _highest_sequences(old), dict[NodeId, list[ThinnedHeads | None]]()
    for heads, missed in histories:
        valid = {one.device: one for one in missed if one.start < before <= one.end}
        for device, sequence in _highest_sequences(heads).items():
            if sequence == sequences[device]:
                one = valid.get(device)
                reports.setdefault(device, []).append(one if one and one.sequence > sequence else None)
    periods = ([*filter(None, some)] for some in reports.values() if all(some))
    return [max(some, key=lambda one: one.start) for some in periods]


def _highest_sequences(heads: Iterable[Head]) -> dict[NodeId, int]:
    return {chain[0].device: chain[0].sequence for chain in by_device(heads)}


def by_device(heads: Iterable[Head]) -> list[list[Head]]:
    """Group catalog heads by device, keeping the newest `HEADS_PER_DEVICE_MAX` of each, newest first."""
    chains: dict[Chain, list[Head]] = {}
    for head in sorted(set(heads), key=lambda head: (head.sequence, head.digest), reverse=True):
        chains.setdefault(head.chain, []).append(head)
    return [chain[:HEADS_PER_DEVICE_MAX] for chain in chains.values()]


def find_forgotten(
    old: Sequence[Head], current: Iterable[Head], added: Mapping[NodeId, int], *, before: float, ripe: float
) -> list[NodeId]:
    """Return the devices whose catalogs can no longer be read as they were at the Unix time `before`.

    `old` has the catalog heads (signed root pointers) that were found for that time, and `current` the newest ones.
    `added` has the time at which each device was added, and `ripe` is the time up to which old heads have expired.

    A device without an old head may simply have stored nothing until then. That is ruled out if another old head has
    seen one of its heads. It is also not assumed if the device was added earlier and the heads of that time have
    expired.
    """
    known = {head.device for head in old}
    expected = {seen.device for head in old for seen in head.seen}
    if before <= ripe:
        expected.update(device for device, time in added.items() if time < before)
    return [head.device for head in current if head.created >= before and head.device in expected - known]


def find_replaced(old: Iterable[Head], later: Iterable[Head]) -> list[Head]:
    """Return each device's newest catalog head in `old`, if a head in `later` has superseded it."""
    sequences = _highest_sequences(later)
    return [heads[0] for heads in by_device(old) if sequences.get(heads[0].device, 0) > heads[0].sequence]


def fit_into_reply(devices: Iterable[Sequence[bytes]]) -> tuple[bytes, ...]:
    """Select the signed catalog heads that fit into one reply: each device's first, then its second, and so on."""
    taken, room = list[bytes](), _ANSWER_SIZE_MAX
    for signed in (signed for rank in zip_longest(*devices) for signed in rank if signed):
        if len(signed) <= room and len(taken) < LIST_MAX:
            taken.append(signed)
            room -= len(signed)
    return tuple(taken)
