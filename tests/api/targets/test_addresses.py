"""Which target the owner means by what they have typed."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from capsa.api.targets.addresses import with_known_service
from capsa.core.control.targets import TargetAddress
from capsa.errors import UsageError

PLACE = b"s3://backups/ann"
KNOWN = TargetAddress(PLACE, b"", "https://s3.example.net", "eu", b"/old.key")
SECOND = TargetAddress(PLACE, b"", "https://s3.example.org", "us", b"/second.key")


@pytest.mark.parametrize(
    "given",
    [
        {},
        {"credentials": b"/new.key"},
        {"region": "ap"},
        {"endpoint": KNOWN.endpoint},
        {"endpoint": "https://moved.example.net"},
        {"endpoint": "https://moved.example.net", "region": "ap", "credentials": b"/new.key"},
    ],
)
def test_each_setting_of_a_known_bucket_stays_unless_it_is_given(given):
    assert with_known_service(TargetAddress(PLACE, **given), [KNOWN]) == replace(KNOWN, **given)


@pytest.mark.parametrize("place", [b"s3://backups/ben", b"s3://backups/ann/more", b"/media/usb"])
def test_another_place_gets_no_setting_of_a_known_bucket(place):
    assert with_known_service(TargetAddress(place), [KNOWN]) == TargetAddress(place)


def test_buckets_of_one_name_at_two_services_never_get_each_others_credentials():
    both = [KNOWN, SECOND]
    assert with_known_service(TargetAddress(PLACE, endpoint=SECOND.endpoint), both) == SECOND
    third = TargetAddress(PLACE, endpoint="https://s3.example.com", credentials=b"/third.key")
    assert with_known_service(third, both) == third
    for unclear in (replace(third, endpoint=""), replace(third, credentials=b"")):
        with pytest.raises(UsageError, match="several services"):
            with_known_service(unclear, both)
