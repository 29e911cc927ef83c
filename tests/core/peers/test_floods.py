"""Who asks too much waits, and is named; honest members never do."""

from __future__ import annotations

import pytest

from capsa.core.ids import OwnerId
from capsa.core.peers import rate_limits
from capsa.core.peers.rate_limits import NAMED_SECONDS, RATES, WAIT_SECONDS_MAX, MemberRateLimiter, Rate, Work

ANN, BEN = OwnerId(b"a" * 32), OwnerId(b"b" * 32)
FEW = {work: Rate(2, 3) for work in Work}


def test_beyond_the_rate_each_request_waits_longer_up_to_a_bound_and_others_do_not() -> None:
    counted = MemberRateLimiter(FEW)
    assert [counted.count(ANN, Work.REQUESTS, 0) for _ in range(6)] == [0, 0, 0, 0.5, 1, 1.5]
    assert counted.count(ANN, Work.HEADS, 0) == counted.count(BEN, Work.REQUESTS, 0) == 0
    assert counted.owed(ANN, Work.REQUESTS, 1) == 0.5
    assert max(counted.count(ANN, Work.REQUESTS, 0) for _ in range(100)) == WAIT_SECONDS_MAX
    assert counted.slowed(NAMED_SECONDS) == {ANN: [Work.REQUESTS]}
    assert counted.slowed(NAMED_SECONDS + 1) == {}
    assert [counted.count(ANN, Work.REQUESTS, 100) for _ in range(4)] == [0, 0, 0, 0.5]


def test_what_may_come_again_is_refused_until_there_is_room() -> None:
    counted = MemberRateLimiter(FEW)
    assert [counted.admits(ANN, Work.HEADS, 0) for _ in range(9)] == [True] * 3 + [False] * 6
    assert [counted.admits(ANN, Work.HEADS, 0.5) for _ in range(2)] == [True, False]


def test_at_the_cap_the_owner_counted_longest_ago_is_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rate_limits, "OWNERS_MAX", 3)
    counted = MemberRateLimiter(FEW)
    for number in range(9):
        for _ in range(4):
            counted.count(OwnerId(bytes([number]) * 32), Work.REQUESTS, 0)
    assert len(counted) == len(counted.slowed(0)) == 3
    assert counted.count(OwnerId(bytes([8]) * 32), Work.REQUESTS, 0) > 0


@pytest.mark.parametrize(
    ("work", "count", "seconds"),
    [
        (Work.REQUESTS, 250_000, 600),  # a million small files, in blocks of their own, within ten minutes
        (Work.RELEASES, 10_000, 1),  # ten million claims end at once
        (Work.SESSIONS, 30 * 10, 1),  # thirty devices behind a router that is restarted again and again
        (Work.RECORDS, 30 * 60, 3600),  # each looks once a minute whether its record is true
        (Work.HEADS, 30 * 256, 1),  # all that thirty devices signed in a month
    ],
)
def test_honest_members_never_wait(work: Work, count: int, seconds: int) -> None:
    counted = MemberRateLimiter(RATES)
    assert not any(counted.count(ANN, work, seconds * number / count) for number in range(count))
