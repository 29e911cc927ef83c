"""Which kept heads may need a replaced catalog page."""

from __future__ import annotations

from itertools import islice

import pytest

from capsa.core.catalog.page_lifetimes import KeptSequences, Lifetime, lifetime_of, page_claims, tag_in, tag_of_device
from capsa.core.claims import is_page_claim

DEVICE = bytes(range(32))


def claim_of(sequence):
    return next(page_claims(bytes(16), DEVICE, sequence))


def test_the_claims_of_a_commit_are_distinct_and_name_its_device_and_sequence_number():
    claims = list(islice(page_claims(b"\xff" * 16, DEVICE, 0x0102030405), 2))
    assert [claim.hex() for claim in claims] == ["7061676500010202030405ffffffffff", "70616765000102020304050000000000"]
    assert all(is_page_claim(claim) and tag_in(claim) == tag_of_device(DEVICE) for claim in claims)
    assert tag_in(bytes(16)) is None


@pytest.mark.parametrize(
    ("written", "newest", "lifetime"),
    [
        (5, 9, Lifetime(5, 9)),
        (9, 9, Lifetime(9, 9)),
        (10, 9, None),
        (1, 0, None),
        (2**40 - 3, 2**40 + 3, Lifetime(2**40 - 3, 2**40 + 3)),
        (5, 5 + 2**31, None),
    ],
)
def test_a_lifetime_reaches_from_the_head_in_the_claim_to_the_newest_head(written, newest, lifetime):
    assert lifetime_of(claim_of(written), newest) == lifetime


@pytest.mark.parametrize(
    ("kept", "all_from", "user"),
    [([4, 10], None, None), ([5], None, 5), ([9], None, 9), ([4, 6, 8, 10], None, 8), ([], 9, 9), ([], 10, None)],
)
def test_a_page_is_needed_by_the_last_kept_head_within_its_lifetime(kept, all_from, user):
    sequences = KeptSequences(kept, all_from)
    assert sequences.find_user(Lifetime(5, 9)) == user
    assert user is None or user in sequences


@pytest.mark.parametrize("leap", [2**31 - 1, 2**31, 2**32, 2**32 + 7, 2**62])
def test_no_leap_of_the_sequence_number_frees_the_page_of_an_earlier_head(leap):
    lifetime = lifetime_of(claim_of(5), 6 + leap)
    assert lifetime is None or KeptSequences([6, 6 + leap - 1]).find_user(lifetime) is not None
    assert lifetime is None or KeptSequences([6]).find_user(lifetime) == 6
