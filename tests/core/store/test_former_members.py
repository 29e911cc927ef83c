"""When the claims of an owner end who is no longer a member."""

from __future__ import annotations

import pytest

from capsa.core.ids import OwnerId
from capsa.core.store.former_members import KEPT_SECONDS, FormerMember, judge

BEN = OwnerId(b"b" * 32)
CAT = OwnerId(b"c" * 32)
DAY = 86400.0
START = 1_800_000_000.0


def live(looks: list[tuple[float, bool, float]]) -> list[bool]:
    """Return whether Ben's claims have ended at each look: (Unix time, whether it is confirmed, seconds run)."""
    known: tuple[FormerMember, ...] = ()
    ended = []
    for now, confirmed, passed in looks:
        known = judge(known, [BEN], now=now, confirmed=confirmed, passed_s=passed)
        ended.append(known[0].ended)
    return ended


@pytest.mark.parametrize(
    ("looks", "ended"),
    [
        ([(0, True, 0), (29.9, True, 10), (30, True, 10)], [False, False, True]),
        ([(0, True, 0), (29, True, 10), (9000, False, 10)], [False, False, False]),
        ([(-9000, False, 0), (0, True, 10), (29, True, 10), (30, True, 10)], [False, False, False, True]),
        ([(0, False, 0), (0, False, 29 * DAY), (0, False, DAY)], [False, False, True]),
        ([(0, True, 0), (-50, True, 10), (29, True, 10)], [False, False, False]),
        ([(0, True, 0), (30, True, 10), (0, True, 10)], [False, True, True]),
        ([(0, True, 90 * DAY)], [False]),
    ],
    ids=["a month", "jumps unconfirmed", "noted unconfirmed", "alone", "back", "stays ended", "ran long before"],
)
def test_claims_end_after_thirty_days_that_some_clock_proves(
    looks: list[tuple[float, bool, float]], ended: list[bool]
) -> None:
    assert live([(START + days * DAY, confirmed, passed) for days, confirmed, passed in looks]) == ended


def test_who_is_a_member_again_is_forgotten_and_counted_anew() -> None:
    first = judge((), [BEN, CAT], now=START, confirmed=True, passed_s=0)
    assert [one.owner for one in judge(first, [CAT], now=START + DAY, confirmed=True, passed_s=1)] == [CAT]
    later = judge((), [BEN], now=START + 40 * DAY, confirmed=True, passed_s=1)
    assert not later[0].ended
    assert judge(later, [BEN], now=START + 40 * DAY + KEPT_SECONDS, confirmed=True, passed_s=1)[0].ended
