"""Old heads stay by their time of arrival, whatever comes after them."""

from __future__ import annotations

import random
from bisect import bisect_left

import apsw
import pytest

from capsa.core.catalog.heads import Head, make_head
from capsa.core.catalog.old_heads import (
    HEADS_PER_DEVICE_MAX,
    find_forgotten,
    find_missed,
    find_needed,
    fit_into_reply,
    infer_thinned,
    thin_bursts,
    thin_by_age,
    thinning_interval,
)
from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import OwnerKeys
from capsa.core.members.features import bin_days_of, bin_feature
from capsa.core.messages import ThinnedHeads
from capsa.node.state import old_heads
from capsa.node.state.tables import State
from tests.fuzz.targets.notes import vectors_of

HOUR, DAY = 3600, 86400
NOW = 20_000 * DAY
ANN, BEN = (OwnerKeys.from_entropy(bytes([number]) * 32) for number in (1, 2))


def head(sequence, keys=ANN, device=1, **changes):
    fields = {"lamport": 0, "previous": None, "root": None, "entries": 0, "complete": None, "seen": {}, "created": 1}
    fields |= changes
    return make_head(keys, NetworkId(bytes(32)), device=NodeId(bytes([device]) * 32), sequence=sequence, **fields)


@pytest.mark.parametrize(
    ("ages", "gone"),
    [
        ([500, 499, 498], []),
        ([2 * HOUR, 2 * HOUR - 59, 2 * HOUR - 60], [2 * HOUR]),
        ([2 * DAY, 2 * DAY - HOUR + 1, 2 * DAY - HOUR], [2 * DAY]),
        ([40 * DAY, 39 * DAY + 1, 39 * DAY], [40 * DAY]),
        ([400 * DAY], []),
        ([400 * DAY, 59 * DAY], []),
        ([400 * DAY, 60 * DAY, 5], [400 * DAY]),
    ],
)
def test_the_last_of_each_minute_hour_and_day_stays_while_its_pages_do(ages, gone):
    assert thin_by_age([NOW - age for age in ages], now=NOW, ripe=NOW - 60 * DAY) == [NOW - age for age in gone]


def test_the_heads_before_a_time_are_told_to_their_owner():
    rows = State(apsw.Connection(":memory:")).old_heads
    for number in range(1, 20):
        rows.add([head(number), head(number, BEN)], NOW + number)
    rows.add([head(19)], NOW + DAY)  # as at each start
    assert rows.before(ANN.owner, NOW + 15) == (
        tuple(head(14 - back).signed for back in range(HEADS_PER_DEVICE_MAX)),
        NOW + 1,
    )
    assert rows.before(ANN.owner, NOW + 1) == ((), NOW + 1)
    rows.thin(NOW + 2 * DAY, NOW - DAY)
    assert rows.before(ANN.owner, NOW + 3 * DAY) == ((head(19).signed,), NOW + 19)


def test_the_last_but_one_head_of_a_second_is_kept_as_long_as_the_last():
    state = State(apsw.Connection(":memory:"))
    for number, second in enumerate((0, 1, 1, 1, 2), start=1):
        state.old_heads.add([head(number)], NOW + second)
    assert state.old_heads.before(ANN.owner, NOW + 2) == (tuple(head(number).signed for number in (4, 3, 1)), NOW)
    state.old_heads.thin(NOW + DAY, NOW + DAY)
    assert [*state.values_under("old head ").values()] == [head(5).signed]
    assert [*state.values_under("thinned heads ")] == [ANN.owner.hex()]


def test_a_flood_pushes_out_no_old_head_and_harms_no_other_owner(monkeypatch):
    monkeypatch.setattr(old_heads, "OLD_HEADS_SIZE_MAX", 10 * 1024)
    rows = State(apsw.Connection(":memory:")).old_heads
    for number in range(1, 30):
        rows.add([head(number, device=number)], NOW + number)
    rows.add([head(1, BEN)], NOW)
    assert rows.before(ANN.owner, NOW + DAY)[0] == tuple(head(n, device=n).signed for n in range(1, 11))
    assert rows.before(BEN.owner, NOW + DAY)[0] == (head(1, BEN).signed,)


def test_an_answer_has_the_newest_head_of_each_device_first():
    large = bytes(300_000)
    assert fit_into_reply([[b"a", large, b"c"], [large + b"!"], [b"d"]]) == (b"a", large + b"!", b"d", b"c")


def test_the_rows_are_frozen():
    state = State(apsw.Connection(":memory:"))
    state.old_heads.add([head(1)], NOW)
    rows = {key: value.hex() for key, value in state.values_under("").items() if not key.startswith("thinned")}
    assert rows == vectors_of("way_back")["rows"]
    for number in (2, 3):
        state.old_heads.add([head(number)], NOW + 10 * (number - 1))
    state.old_heads.thin(NOW + DAY, 0)
    rows = {key: value.hex() for key, value in state.values_under("thinned heads ").items()}
    assert rows == vectors_of("way_back")["thinning_rows"]


@pytest.mark.parametrize(("name", "days"), vectors_of("way_back")["features"].items())
def test_the_days_of_a_bin_are_stated_as_a_feature(name, days):
    assert bin_days_of(["growth", name]) == days
    assert days is None or bin_feature(days) == name


@pytest.mark.parametrize(
    ("was_seen", "added", "changed", "ripe", "is_forgotten"),
    [
        (True, 1, 60, 0, True),
        (True, 1, 40, 0, False),  # its present catalog is that of the time
        (False, 1, 60, 0, False),  # a head of that time would still be kept
        (False, 1, 60, 70, True),
        (False, 55, 60, 70, False),
    ],
)
def test_a_device_without_an_old_head_is_reported_unless_it_had_none(was_seen, added, changed, ripe, is_forgotten):
    other = head(9, device=2, created=changed)
    old = [head(1, seen={other.device: 3} if was_seen else {})]
    found = find_forgotten(old, [head(2, created=60), other], {other.device: added}, before=50, ripe=ripe)
    assert found == [other.device] * is_forgotten


def write_steadily(rows, seconds, devices=(1, 2)):
    """Add two heads a second for each device. They are signed only once, since the history goes by their arrival."""
    heads = [head(number, device=device) for number in (1, 2) for device in devices]
    for second in seconds:
        rows.add(heads, NOW + second)


@pytest.mark.safety
def test_steady_writes_neither_fill_the_history_nor_coarsen_the_time_before_them(monkeypatch):
    monkeypatch.setattr(old_heads, "OLD_HEADS_SIZE_MAX", 1500 * 1024)
    rows = State(apsw.Connection(":memory:")).old_heads
    for number in (3, 4, 5):
        rows.add([head(number)], NOW - 10 + number)
    write_steadily(rows, range(900))
    rows.add([head(6)], NOW + 900)
    assert rows.before(ANN.owner, NOW + 901)[0][0] == head(6).signed
    assert rows.dropped_since(ANN.owner, NOW + 901) == 0
    assert rows.before(ANN.owner, NOW)[0] == tuple(head(number).signed for number in (5, 4, 3))


def test_a_history_that_is_full_at_the_start_is_thinned_for_the_next_head(monkeypatch):
    state = State(apsw.Connection(":memory:"))
    write_steadily(state.old_heads, range(400))
    monkeypatch.setattr(old_heads, "OLD_HEADS_SIZE_MAX", 1600 * 1024)
    restarted = old_heads.OldHeads(state.database)
    restarted.add([head(3)], NOW + 400)
    assert restarted.before(ANN.owner, NOW + 401)[0][0] == head(3).signed


def test_only_the_later_seconds_of_a_busy_minute_are_thinned_and_only_once():
    minute = [NOW + second for second in range(60)]
    gone, kept = thin_bursts(minute, now=NOW + 180)
    assert [second - NOW for second in minute if second not in gone] == [0, 1, 2, 3, 19, 39, 59]
    assert thin_bursts(sorted({*minute} - {*gone}), now=NOW + HOUR) == ([], kept)
    assert thin_bursts(minute, now=NOW + 179) == ([], [])


def test_dropped_heads_leave_a_gap_that_ends_when_all_newest_heads_fit_again(monkeypatch):
    monkeypatch.setattr(old_heads, "OLD_HEADS_SIZE_MAX", 2 * 1024)
    rows = State(apsw.Connection(":memory:")).old_heads
    for number, device in enumerate((1, 1, 2, 1), start=1):
        rows.add([head(number, device=device)], NOW + number)
    monkeypatch.undo()
    newest = [head(5), head(3, device=2)]
    rows.add(newest[:1], NOW + 10, lambda owner: newest)
    assert [rows.dropped_since(ANN.owner, NOW + at) for at in (3, 4, 10, 11)] == [0, NOW + 3, NOW + 3, 0]
    assert set(rows.before(ANN.owner, NOW + 11)[0][:2]) == {one.signed for one in newest}
    assert rows.dropped_since(BEN.owner, NOW + 4) == 0


@pytest.mark.safety
@pytest.mark.parametrize(("heads", "gap_start"), [(16 * 1024, NOW - 1), (15 * 1024, 0)])
def test_a_history_that_an_earlier_release_has_filled_gets_a_gap_until_the_upgrade(heads, gap_start):
    state = State(apsw.Connection(":memory:"))
    prefix, signed = f"old head {ANN.owner.hex()} {head(1).device.hex()} ", head(1).signed
    for arrived in range(NOW - heads, NOW):
        state.database.set_value(f"{prefix}{arrived:012}", signed)
    state.old_heads.add([head(99)], NOW + HOUR, lambda owner: [head(99)])
    assert [state.old_heads.dropped_since(ANN.owner, NOW + at) for at in (-1, 60, HOUR + 1)] == [0, gap_start, 0]


def test_adding_a_head_reads_no_more_rows_in_a_longer_history():
    def count_steps(seconds):
        state, steps = State(connection := apsw.Connection(":memory:")), []
        write_steadily(state.old_heads, range(seconds))
        connection.set_progress_handler(lambda: bool(steps.append(1)), 1)
        state.old_heads.add([head(3)], NOW + seconds)
        return len(steps)

    assert count_steps(100) == count_steps(10)


def thinned_history(seed):
    """Return a state that was thinned again and again, its heads, and their times of arrival, over about two months."""
    rng, state = random.Random(seed), State(apsw.Connection(":memory:"))
    heads, times = [head(number) for number in range(1, 121)], [NOW]
    for one in heads:
        times.append(times[-1] + rng.choice([1, 1, 1, 1, 1, 1, 2, 30, 900, 5 * HOUR, 5 * DAY]))
        state.old_heads.add([one], times[-1])
        if rng.random() < 0.2:
            state.old_heads.thin(times[-1], 0)
    return state, heads, times[1:]


@pytest.mark.safety
@pytest.mark.parametrize("seed", range(3))
def test_a_time_is_reported_as_thinned_out_exactly_if_its_head_is_gone(seed):
    state, heads, times = thinned_history(seed)
    for before in {time + offset for time in times for offset in (0, 1)} - {times[0]}:
        reply, needed = state.old_heads.reply(ANN.owner, before), heads[bisect_left(times, before) - 1]
        assert reply.is_thinning_recorded
        assert bool(reply.thinned) == (needed.signed not in reply.heads), before


@pytest.mark.safety
@pytest.mark.parametrize("seed", range(3))
def test_gaps_in_sequence_numbers_reveal_each_head_that_was_thinned_out_without_a_record(seed):
    state, heads, times = thinned_history(seed)
    by_bytes = {one.signed: one for one in heads}
    for time, needed in zip(times, heads, strict=True):
        interval = thinning_interval(time + 1, now=times[-1])
        old, later = (
            [by_bytes[one] for one in state.old_heads.before(ANN.owner, at)[0]] for at in (time + 1, interval.stop)
        )
        assert needed in old or find_needed(infer_thinned(old, later, interval), old, time + 1), time


def chain_signed_at(*times, device=1):
    heads = []
    for number, time in enumerate(times, 1):
        heads.append(head(number, device=device, previous=heads[-1].ref if heads else None, created=time))
    return heads


def holder_with(*arrivals):
    rows = State(apsw.Connection(":memory:")).old_heads
    for one, time in arrivals:
        rows.add([one], time)
    return rows


def missed_by(holders, before):
    replies = [one.reply(ANN.owner, before) for one in holders]
    told = [([Head.parse(signed, NetworkId(bytes(32))) for signed in one.heads], one.missed) for one in replies]
    found = find_missed(told, [one for heads, _ in told for one in heads], before)
    return [(one.start, one.end) for one in found]


@pytest.mark.safety
def test_a_time_at_which_all_holders_were_offline_is_reported_even_after_thinning():
    old, good, spoilt, worse = chain_signed_at(NOW, NOW + DAY, NOW + 2 * DAY, NOW + 2 * DAY + 5)
    offline = holder_with((old, NOW), (spoilt, spoilt.created), (worse, worse.created))
    late = holder_with((old, NOW), (good, NOW + 2 * DAY))
    online = holder_with(*((one, one.created) for one in (old, good, spoilt)))
    assert missed_by([offline], NOW + DAY + 9) == [(NOW + 1, NOW + 2 * DAY)]
    assert missed_by([offline, late], NOW + DAY + 9) == [(NOW + DAY, NOW + 2 * DAY)]
    assert missed_by([offline, late], NOW + DAY) == missed_by([offline], NOW + 1) == []
    assert missed_by([offline, online], NOW + DAY + 9) == []
    offline.thin(NOW + 9 * DAY, 0)
    assert missed_by([offline], NOW + DAY + 9) == [(NOW + 1, spoilt.created)]


@pytest.mark.safety
@pytest.mark.parametrize(
    ("seen", "kept"),
    [
        pytest.param([1, 2, 3, 4, 5], [1, 2, 5], id="always online"),
        pytest.param([1, 3, 4, 5], [1, 3, 5], id="offline for the last head of a day"),
        pytest.param([3, 4, 5], [3, 5], id="joined later"),
        pytest.param([1, 2, 3, 5], [1, 2, 5], id="offline within one minute"),
    ],
)
def test_the_head_that_ends_a_gap_is_not_thinned_out(seen, kept):
    """Its pages may be those of a missed head, which another node keeps."""
    heads = chain_signed_at(NOW, NOW + DAY, *(NOW + 2 * DAY + seconds for seconds in (0, 5, 10)))
    holder = holder_with(*((one, one.created) for one in heads if one.sequence in seen))
    for day in (3, 9):
        holder.thin(NOW + day * DAY, 0)
        assert holder.sequences(ANN.owner, b"") == kept
    holder.thin(NOW + 40 * DAY, NOW + 10 * DAY)
    assert holder.sequences(ANN.owner, b"") == [5]


@pytest.mark.safety
def test_a_backdated_head_of_an_idle_device_does_not_block_the_last_state_of_another_device():
    (idle, backdated), [last_backup] = chain_signed_at(NOW, NOW + 1), chain_signed_at(NOW + 20 * DAY, device=2)
    holder = holder_with((idle, NOW), (last_backup, last_backup.created), (backdated, NOW + 21 * DAY))
    [(start, _)] = missed_by([holder], last_backup.created + HOUR)
    assert (start, missed_by([holder], start)) == (last_backup.created + 1, [])


def test_there_are_never_more_records_of_thinned_heads_than_heads_and_they_expire_with_them():
    state = State(apsw.Connection(":memory:"))
    write_steadily(state.old_heads, range(300), devices=[1])
    for age, ripe, records in ((HOUR, 0, 15), (2 * HOUR, 0, 5), (2 * DAY, 0, 1)):
        state.old_heads.thin(NOW + age, ripe)
        assert len(state.values_under(f"thinned heads {ANN.owner.hex()} ")) == records
    state.old_heads.add([head(3)], NOW + 3 * DAY)
    state.old_heads.thin(NOW + 40 * DAY, NOW + 10 * DAY)
    assert not state.values_under(f"thinned heads {ANN.owner.hex()} ")


def test_a_thief_cannot_hide_a_thinned_head_by_signing_its_sequence_number_again():
    rows = State(apsw.Connection(":memory:")).old_heads
    for second, one in enumerate([head(1), head(2), head(2, created=7)]):
        rows.add([one], NOW - 1 + second * 60)
    rows.thin(NOW + 2 * DAY, 0)
    assert find_needed(rows.reply(ANN.owner, NOW + 90).thinned, [head(1)], NOW + 90)


@pytest.mark.parametrize("has_middle_head", [False, True])
def test_the_gaps_in_a_history_do_not_depend_on_the_order_of_its_imports(has_middle_head):
    first, middle, last = chain_signed_at(NOW, NOW + 2 * DAY, NOW + 4 * DAY)
    superseded = {first.digest: NOW + 2 * DAY, middle.digest: NOW + 4 * DAY}
    rarely_updated = [(first, 0), (last, 6)]
    often_updated = [(first, 0), *[(middle, 2)] * has_middle_head, (last, 4)]
    for imports in (rarely_updated + often_updated, often_updated + rarely_updated):
        rows = State(apsw.Connection(":memory:")).old_heads
        for one, day in imports:
            rows.add_past(one, NOW + day * DAY, NetworkId(bytes(32)), superseded)
        days_with_gaps = [day for day in (1, 3) if rows.reply(ANN.owner, NOW + day * DAY).missed]
        assert days_with_gaps == ([] if has_middle_head else [3])


def test_heads_that_were_inherited_or_imported_do_not_count_as_recorded():
    state = State(apsw.Connection(":memory:"))
    state.database.set_value(f"old head {ANN.owner.hex()} {head(1).device.hex()} {NOW:012}", head(1).signed)

    def recorded(*offsets):
        return [state.old_heads.reply(ANN.owner, NOW + offset).is_thinning_recorded for offset in offsets]

    assert recorded(0, 1) == [False, False]
    state.old_heads.add([head(9)], NOW + 100)
    assert recorded(0, 1) == [False, True]
    state.old_heads.add_past(head(5), NOW + 50, NetworkId(bytes(32)), {})
    assert recorded(50, 51) == [False, True]


@pytest.mark.parametrize(
    ("start", "end", "kept", "is_needed"),
    [
        (10, 30, 4, True),
        (10, 30, 5, False),  # another node has kept the last of these heads
        (20, 30, 4, False),
        (10, 19, 4, False),
        (-10, 30, 4, False),  # thinning never spans a midnight
    ],
)
def test_a_report_of_thinned_heads_counts_only_if_it_hides_the_state_of_that_time(start, end, kept, is_needed):
    thinned = ThinnedHeads(head(1).device, NOW + start, NOW + end, 5)
    assert find_needed([thinned], [head(kept)], NOW + 20) == [thinned] * is_needed
