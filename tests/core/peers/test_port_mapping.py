"""The decisions of port mapping."""

from __future__ import annotations

import re
from ipaddress import IPv4Address

import pytest

from capsa.core.peers.port_mapping import WORDS, Outcome, judge_address, renewal_seconds


@pytest.mark.parametrize(
    ("outcome", "addresses"),
    [
        (Outcome.OPEN, "100.63.255.255 100.128.0.0 172.15.0.1 172.32.0.1 223.0.0.1"),
        (Outcome.SHARED, "100.64.0.0 100.127.255.255 192.0.0.2"),
        (Outcome.DOUBLE_NAT, "10.0.0.1 172.16.0.1 172.31.0.1 192.168.0.1"),
        (Outcome.NO_ADDRESS, "0.0.0.0 127.0.0.1 169.254.0.1 224.0.0.1 255.255.255.255"),
    ],
)
def test_outer_addresses(outcome, addresses):
    assert {judge_address(IPv4Address(one).packed) for one in addresses.split()} == {outcome}


@pytest.mark.parametrize(("leases", "seconds"), [([], 60), ([2**32 - 1], 60), ([3600, 30], 15), ([1], 4)])
def test_no_lease_makes_renewals_rare_or_a_flood(leases, seconds):
    assert renewal_seconds(leases, 60) == seconds


@pytest.mark.parametrize("outcome", Outcome)
def test_words_are_single_sentences_for_a_page(outcome):
    state, sentence, advice = WORDS[outcome]
    assert advice or state not in ("failed", "elsewhere")
    assert not re.search(r"--|'capsa|_|\. ", sentence + advice)
