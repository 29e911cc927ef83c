"""Which way blocks leave: each holder's copy by itself, or one that holders pass on."""

from __future__ import annotations

from capsa.core.copies.uplink import MEASUREMENT_LIFETIME_SECONDS, Uplink

SIZE = 1_000


class Line:
    """Sends periods of blocks, one after the other, at a rate for each way."""

    def __init__(self, each: float, passed_on: float) -> None:
        self.rates = {False: each, True: passed_on}
        self.now = 0.0
        self.uplink = Uplink(fast_rate=10_000, period_size=SIZE)

    def send(self) -> bool:
        period = self.uplink.begin(self.now)
        self.now += SIZE / self.rates[period.passes_on]
        self.uplink.end(period, self.now, SIZE)
        return period.passes_on

    def ways(self, count: int) -> list[bool]:
        return [self.send() for _ in range(count)]


def test_a_fast_line_sends_each_copy() -> None:
    assert Line(10_001, 30_000).ways(5) == [False] * 5


def test_a_slow_line_sends_one() -> None:
    assert Line(1_000, 3_000).ways(5) == [False] + [True] * 4


def test_a_slow_line_still_sends_each_copy_of_what_takes_only_a_moment() -> None:
    line = Line(1_000, 3_000)
    assert line.uplink.favours_direct(SIZE, line.now)
    line.send()
    assert [line.uplink.favours_direct(size, line.now) for size in (50, 51)] == [True, False]


def test_a_very_slow_line_is_known_after_half_a_measurement() -> None:
    for rate, known in ((2_400, True), (2_600, False)):
        line = Line(rate, 30_000)
        line.uplink = Uplink(fast_rate=10_000, period_size=2 * SIZE)
        assert line.ways(2) == [False, known]


def test_holders_whose_lines_are_slower_still_pass_nothing_on() -> None:
    assert Line(1_000, 999).ways(5) == [False, True, False, False, False]


def test_a_line_that_changed_is_noticed() -> None:
    line = Line(1_000, 3_000)
    assert line.ways(2) == [False, True]
    line.rates = {False: 20_000, True: 60_000}
    line.now += MEASUREMENT_LIFETIME_SECONDS
    assert line.ways(4) == [True, False, False, False]


def test_waiting_for_nothing_is_not_counted_and_what_goes_at_once_is_counted_once() -> None:
    uplink = Uplink(fast_rate=10_000, period_size=4 * SIZE)
    for begin in (0.0, 100.0):
        one, other = uplink.begin(begin), uplink.begin(begin + 0.05)
        uplink.end(one, begin + 0.1, SIZE)
        uplink.end(other, begin + 0.19, SIZE)
    assert not uplink.begin(200.0).passes_on, "4,000 bytes in 0.38 s"


def test_what_does_not_come_makes_a_way_slow() -> None:
    uplink = Uplink(fast_rate=10_000, period_size=SIZE)
    uplink.end(uplink.begin(0.0), 30.0, 0)
    uplink.end(uplink.begin(30.0), 30.01, SIZE)
    assert uplink.begin(31.0).passes_on


def test_a_way_is_measured_once_nothing_leaves_in_the_other_any_more() -> None:
    uplink = Uplink(fast_rate=10_000, period_size=SIZE)
    first, late = uplink.begin(0.0), uplink.begin(0.0)
    uplink.end(first, 1.0, SIZE)  # 1,000 a second
    behind = uplink.begin(1.0)
    assert behind.passes_on
    uplink.end(late, 9.0, SIZE)
    uplink.end(behind, 9.1, SIZE)
    assert uplink.begin(9.1).passes_on, "10,000 a second, but for what it stood behind"


def test_one_pause_does_not_make_a_fast_line_a_slow_one() -> None:
    uplink, now = Uplink(), 0.0
    for seconds in (*[0.02] * 5, 0.5, *[0.02] * 20):
        period = uplink.begin(now)
        now += seconds
        uplink.end(period, now, 3 * 1024 * 1024)
        assert not uplink.passes_on


def test_brief_uploads_with_receipts_do_not_make_a_connection_look_slow() -> None:
    def after_uploads(size: int, seconds: float) -> tuple[bool, bool]:
        uplink = Uplink(fast_rate=10_000, period_size=SIZE)
        for now in range(SIZE // size):
            uplink.end_with_receipts(uplink.begin(now), now + seconds, size)
        return uplink.is_known(SIZE // size), uplink.passes_on

    assert after_uploads(100, 0.04) == (False, False)
    assert after_uploads(500, 0.04) == (True, False)
    assert after_uploads(500, 0.10) == (True, True)


def test_long_uploads_with_receipts_all_count_if_they_end_together() -> None:
    uplink = Uplink(fast_rate=10_000, period_size=2 * SIZE)
    first, second = uplink.begin(0.0), uplink.begin(0.0)
    uplink.end_with_receipts(first, 0.98, 900)
    uplink.end_with_receipts(second, 1.0, 100)
    assert uplink.is_known(1.0)
