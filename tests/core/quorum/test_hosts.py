"""Which hosts form a quorum while hosts are added and removed."""

from __future__ import annotations

from itertools import combinations, product

import pytest

from capsa.core.members.features import Role
from capsa.core.quorum.hosts import NO_HOSTS, HostSet, is_quorum, list_hosts


def ids(letters):
    return {letter.encode() for letter in letters}


def hosts(letters, revocations=0, generation=1):
    return HostSet(tuple(sorted(ids(letters))), revocations, generation)


def subsets(items):
    return [set(some) for size in range(len(items) + 1) for some in combinations(sorted(items), size)]


@pytest.mark.parametrize(
    ("answering", "listed", "confirmed", "expected"),
    [
        ("a", hosts("a"), hosts("a"), True),
        ("a", hosts("ab"), hosts("ab"), False),
        ("ab", hosts("abc"), hosts("abc"), True),
        ("ab", hosts("abcd"), hosts("abcd"), False),
        pytest.param("ax", hosts("abc"), hosts("abc"), False, id="a computer that is no host does not count"),
        pytest.param("ab", hosts("abc"), NO_HOSTS, False, id="the first quorum needs all hosts"),
        pytest.param("abc", hosts("abc"), NO_HOSTS, True, id="all hosts form the first quorum"),
        pytest.param("abd", hosts("abcd"), hosts("abc"), True, id="a host is added while another is down"),
        pytest.param("ade", hosts("abcde"), hosts("abc"), False, id="added hosts do not outvote the former hosts"),
        pytest.param("ab", hosts("ab", 1), hosts("abc"), True, id="a dead host is revoked"),
        pytest.param("abd", hosts("abd", 1), hosts("abc"), True, id="a dead host is replaced"),
        pytest.param("a", hosts("a", 2), hosts("abc"), False, id="revoking a majority makes no quorum"),
        pytest.param("ab", hosts("abc", 1), hosts("abc"), True, id="a computer that was never a host is revoked"),
        pytest.param("ab", hosts("abc", 2), hosts("abc"), False, id="two hosts came and went unnoticed"),
        pytest.param("a", hosts("a", 1), hosts("ab"), True, id="one of two hosts is revoked"),
        pytest.param("a", hosts("a", 0, 2), hosts("ab"), True, id="one of two hosts resigns"),
        pytest.param("a", hosts("a", 0, 3), hosts("abc"), False, id="two of three hosts resign unheard"),
        pytest.param("abc", hosts("abc", 0, 9), hosts("abc"), True, id="all hosts answer after many resignations"),
    ],
)
def test_a_quorum_is_a_majority_of_the_former_and_of_the_new_hosts(answering, listed, confirmed, expected):
    assert is_quorum(ids(answering), listed, confirmed) is expected


@pytest.mark.parametrize("former", ["a", "ab", "abc", "abcd"])
def test_a_quorum_meets_every_majority_of_every_set_that_can_have_existed_in_between(former):
    for added in ("", "x", "xy"):
        everyone = ids(former + added)
        for revoked in (some for some in subsets(everyone) if len(some) <= 2):
            listed = HostSet(tuple(sorted(everyone - revoked)), len(revoked), 1)
            quorums = [some for some in subsets(everyone - revoked) if is_quorum(some, listed, hosts(former))]
            for joined, gone in product(subsets(ids(added)), subsets(revoked)):
                between = (ids(former) | joined) - gone
                assert all(2 * len(between - quorum) <= len(between) for quorum in quorums)


def test_a_set_follows_those_with_fewer_revocations_or_fewer_added_hosts():
    history = [NO_HOSTS, hosts("ab"), hosts("abc"), hosts("bc", 1), hosts("bcd", 1)]
    for earlier, later in combinations(history, 2):
        assert later.follows(earlier)
        assert not earlier.follows(later)


SERVER, LAPTOP, RESIGNED, OLD = Role(1), Role(0), Role(2), None


@pytest.mark.parametrize(
    ("roles", "confirmed", "demands_quorum", "expected"),
    [
        pytest.param((SERVER, SERVER, LAPTOP), NO_HOSTS, True, hosts("ab"), id="a laptop is no host"),
        pytest.param((SERVER, SERVER, RESIGNED), hosts("abc"), False, hosts("ab", 0, 2), id="a server resigns"),
        pytest.param((SERVER, SERVER, OLD), NO_HOSTS, False, hosts("ab"), id="an old computer is no server"),
        pytest.param((SERVER, LAPTOP, OLD), hosts("abc", 0, 0), False, hosts("abc", 0, 0), id="a rolling upgrade"),
        pytest.param((SERVER, SERVER, OLD), NO_HOSTS, True, hosts("abc", 0, 0), id="a host joins old hosts"),
        pytest.param((SERVER, SERVER, LAPTOP), hosts("abc", 0, 0), True, hosts("ab"), id="the upgrade is over"),
    ],
)
def test_the_hosts_are_the_servers_unless_one_runs_the_previous_release(roles, confirmed, demands_quorum, expected):
    listed = list_hosts(dict(zip((b"a", b"b", b"c"), roles, strict=True)), 0, confirmed, demands_quorum=demands_quorum)
    assert listed == expected
    assert listed == confirmed or listed.follows(confirmed)
