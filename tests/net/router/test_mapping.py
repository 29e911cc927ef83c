"""One mapping, at routers that misbehave."""

from __future__ import annotations

import pytest

from capsa.core.peers.port_mapping import Outcome
from capsa.net.router.base import Hop, Request
from capsa.net.router.mapping import PortMapping
from tests.net.router.fake import HOP, PROTOCOLS, FakeRouter

OURS, THEIRS = (HOP.local, 4747), ("127.0.0.9", 4747)
each_protocol = pytest.mark.parametrize("protocol", PROTOCOLS)


def pair(protocol, **quirks):
    router = FakeRouter(protocol)
    vars(router).update(quirks)
    return router, PortMapping(router)


async def refresh(mapping, hop=HOP, **more):
    await mapping.refresh(Request(hop, 4747, 4747, bytes(range(12)), **more), hop)
    return (mapping.lease.host, mapping.lease.port) if mapping.outcome is Outcome.OPEN else mapping.outcome


@each_protocol
async def test_a_port_that_is_taken_is_replaced_by_one_and_not_by_more(protocol):
    router, mapping = pair(protocol, table={4747: THEIRS})
    [(_, port)] = {await refresh(one) for one in (mapping, mapping, PortMapping(router))}
    assert router.table == {4747: THEIRS, port: OURS}
    await mapping.remove()
    assert router.table == {4747: THEIRS}


@each_protocol
async def test_a_router_restarts_with_an_empty_table_and_new_addresses(protocol):
    router, mapping = pair(protocol)
    await refresh(mapping)
    router.table, router.http_port, router.address = {}, 5001, "203.0.113.8"
    assert (await refresh(mapping), router.table) == (("203.0.113.8", 4747), {4747: OURS})


@each_protocol
async def test_the_second_silence_withdraws_the_address_until_the_router_is_back(protocol):
    router, mapping = pair(protocol)
    address = await refresh(mapping)
    router.protocols = ()
    assert [await refresh(mapping) for _ in range(3)] == [address, Outcome.SILENT, Outcome.SILENT]
    router.protocols = (protocol,)
    assert await refresh(mapping) == address


@each_protocol
async def test_the_mapping_follows_a_new_local_address(protocol):
    router, mapping = pair(protocol)
    await refresh(mapping)
    await refresh(mapping, Hop("127.0.0.5", HOP.router))
    assert router.table == {4747: ("127.0.0.5", 4747)}


@each_protocol
@pytest.mark.parametrize(
    ("quirk", "outcome"),
    [
        ({"address": "0.0.0.0"}, Outcome.NO_ADDRESS),
        ({"address": "100.64.0.1"}, Outcome.SHARED),
        ({"address": "10.1.1.1"}, Outcome.DOUBLE_NAT),
        ({"refuses": True}, Outcome.REFUSED),
        ({"garble": lambda answer: answer[:11]}, Outcome.SILENT),
    ],
)
async def test_a_failure_has_its_reason_and_leaves_nothing_open(protocol, quirk, outcome):
    router, mapping = pair(protocol, **quirk)
    assert await refresh(mapping) is outcome
    assert outcome is Outcome.SILENT or not router.table


@pytest.mark.parametrize("quirk", ["only_permanent", "hates_renewals"])
async def test_quirks_of_upnp(quirk):
    router, mapping = pair("upnp", **{quirk: True})
    assert await refresh(mapping) == await refresh(mapping) == (router.address, 4747)


async def test_a_port_that_went_to_another_computer_is_not_removed():
    router, mapping = pair("upnp")
    await refresh(mapping)
    router.table[4747] = THEIRS
    await mapping.remove()
    assert router.table == {4747: THEIRS}


async def test_an_answer_with_another_nonce_does_not_count():
    _, mapping = pair("pcp", garble=lambda answer: answer[:24] + bytes(12) + answer[36:])
    assert await refresh(mapping) is Outcome.SILENT


@each_protocol
async def test_a_private_outer_address_is_mapped_only_while_a_public_host_is_named(protocol):
    router, mapping = pair(protocol, address="192.168.0.2")
    for _ in range(2):
        assert (await refresh(mapping, has_public_host=True), router.table) == (("", 4747), {4747: OURS})
    assert (await refresh(mapping), router.table) == (Outcome.DOUBLE_NAT, {})
    router.address = "100.64.0.1"
    assert (await refresh(mapping, has_public_host=True), router.table) == (Outcome.SHARED, {})
