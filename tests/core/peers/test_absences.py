"""Absences that a node announces: how far others go by them, and when they end by themselves."""

from __future__ import annotations

import pytest
from msgspec.structs import asdict

from capsa.core.encoding import encode
from capsa.core.gossip.values import Record, read_value
from capsa.core.ids import NetworkId
from capsa.core.members.statements import AwayRecord, record
from capsa.core.peers.absences import ABSENCE_SECONDS_MAX, MARGIN_SECONDS, away_until, check_absence, is_back
from capsa.core.signatures import encode_signed
from capsa.errors import UsageError
from tests.core.members.samples import JOINER_DEVICE, NETWORK, RECORD

NOW = 1_800_000_000
DAY = 86400


def away(until: int) -> AwayRecord:
    return AwayRecord(**asdict(RECORD), away_until=until)


@pytest.mark.parametrize(
    ("until", "counts"),
    [
        (NOW + DAY, True),
        (NOW - MARGIN_SECONDS + 1, True),
        (NOW - MARGIN_SECONDS, False),
        (NOW + ABSENCE_SECONDS_MAX, True),
        (NOW + ABSENCE_SECONDS_MAX + MARGIN_SECONDS + 1, False),
        (2**53 - 1, False),
        (0, False),
    ],
)
def test_others_go_by_an_absence_within_bounds(until: int, counts: bool) -> None:
    assert away_until(away(until), NOW) == (until if counts else 0)
    assert away_until(RECORD, NOW) == 0


def test_only_a_record_with_an_absence_differs_from_those_of_the_first_release() -> None:
    network = NetworkId(NETWORK)
    for values, grown in ((RECORD, False), (away(NOW), True)):
        value = read_value(encode_signed(record(JOINER_DEVICE, network, values)), network)
        assert isinstance(value, Record)
        assert (value.values, value.grown) == (values, grown)
    assert encode(away(NOW))[1:].startswith(encode(RECORD)[1:])


@pytest.mark.parametrize("until", [NOW, NOW - DAY, NOW + ABSENCE_SECONDS_MAX + 1])
def test_an_absence_that_is_over_or_far_ahead_is_refused(until: int) -> None:
    with pytest.raises(UsageError):
        check_absence(until, NOW)


def test_a_computer_that_slept_or_whose_time_is_over_is_back() -> None:
    assert not is_back(NOW + DAY, NOW, clock_passed_s=600, ran_s=600)
    assert is_back(NOW + DAY, NOW, clock_passed_s=DAY, ran_s=600)
    assert is_back(NOW, NOW, clock_passed_s=600, ran_s=600)
