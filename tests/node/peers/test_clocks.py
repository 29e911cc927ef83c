"""What a node's clock allows, by the greetings of other members."""

from __future__ import annotations

import math
from types import SimpleNamespace
from typing import cast

import pytest

from capsa.core.ids import NodeId, OwnerId
from capsa.core.messages import Hello
from capsa.core.store.collection import Allowance
from capsa.net.identity import Peer
from capsa.net.session import Session
from capsa.node.peers.clocks import Clocks
from tests.node.stubs import stub_context

ME, OTHER = OwnerId(b"m" * 32), OwnerId(b"o" * 32)
NODE = NodeId(b"n" * 32)
NOW = 1_767_225_600.0


def clocks(*, absent: set[NodeId] | None = None) -> Clocks:
    """Those of a node in a network with one other."""
    members = SimpleNamespace(
        roster=SimpleNamespace(owner_of={NODE: OTHER}.get),
        others=lambda: [NODE],
        table=SimpleNamespace(absent=lambda: absent or set()),
    )
    context = stub_context(SimpleNamespace(owner=ME, timing=None), clock=SimpleNamespace(now=lambda: NOW))
    return Clocks(context, members, links=None, disks=None, greet=None, other_servers=set)


def session(clock: float, *, admitted: bool = True, node: NodeId = NODE) -> Session:
    peer = Peer(node, None, admitted=admitted)
    return cast(Session, SimpleNamespace(hello=Hello(1, clock, bytes(16)), peer=peer))


async def test_a_greeting_confirms_the_clock_and_shows_when_it_jumps() -> None:
    one = clocks()
    assert one.allowance(NOW) is Allowance.NOTHING
    one.on_connected(session(NOW + 60))
    assert one.allowance(NOW) is Allowance.ALL
    assert one.ahead() == [pytest.approx(60.0, abs=1.0)]
    for jump in (-7200.0, 7200.0, 365 * 86400.0):
        assert one.allowance(NOW + jump) is Allowance.NOTHING
    assert one.allowance(NOW) is Allowance.ALL


async def test_a_joiner_says_nothing_of_the_clock() -> None:
    one = clocks()
    one.on_connected(session(NOW, admitted=False))
    assert one.allowance(NOW) is Allowance.NOTHING


@pytest.mark.parametrize("clock", [math.nan, math.inf, -math.inf])
async def test_a_clock_that_is_no_number_is_passed_over(clock: float) -> None:
    """It would make of every comparison what its sender likes."""
    one = clocks()
    one.on_connected(session(clock))
    assert one.ahead() == []
    one.on_connected(session(NOW))
    one.on_connected(session(clock))
    assert one.allowance(NOW) is Allowance.ALL


async def test_an_owner_who_was_absent_for_long_is_not_waited_for() -> None:
    assert clocks(absent={NODE}).allowance(NOW) is Allowance.UNRETAINED


@pytest.mark.parametrize(
    ("ahead", "is_confirmed"),
    [
        ([], False),
        ([60], True),
        ([None], False),
        ([60, None], True),
        ([60, -86400], True),
        ([-86400, -86400], False),
        ([86400, None], False),
        ([0, None, None], False),
        ([0, 0, None], True),
        ([0, 0, 86400, 86400], True),
    ],
)
async def test_a_majority_of_the_servers_confirms_the_clock(ahead: list[int | None], is_confirmed: bool) -> None:
    """The list has the seconds by which each other server is ahead, or None if it is silent. A laptop has no vote."""
    servers = {NodeId(bytes([number]) * 32): seconds for number, seconds in enumerate(ahead)}
    members = SimpleNamespace(roster=SimpleNamespace(owner_of=lambda node: ME))
    context = stub_context(SimpleNamespace(owner=ME, timing=None), clock=SimpleNamespace(now=lambda: NOW))
    one = Clocks(context, members, links=None, disks=None, greet=None, other_servers=lambda: set(servers))
    one.on_connected(session(NOW))
    for node, seconds in servers.items():
        if seconds is not None:
            one.on_connected(session(NOW + seconds, node=node))
    assert one.is_confirmed_by_servers(NOW) is is_confirmed
