"""Consent, and what a running node makes of it, with a router in memory; and cards with new addresses."""

from __future__ import annotations

import asyncio
from urllib.parse import urlsplit

import pytest

from capsa import AsyncClient
from capsa.api.home.router import allow_router, allowed_router, apply_option
from capsa.api.home.settings import read_settings
from capsa.core.members.cards import parse_invite
from capsa.errors import RefusedError, UsageError
from capsa.net.router.base import Gateway
from tests.net.router.fake import HOP, FakeRouter
from tests.node.network import live, until

CAFE = Gateway("cafe", HOP)


@pytest.fixture
def router(monkeypatch):
    made = FakeRouter("pcp")
    monkeypatch.setattr("capsa.net.router.gateway.find_gateway", lambda: made.gateway)
    return made


@pytest.mark.parametrize("first", [Gateway("home", HOP), None])
def test_a_repeated_option_is_no_consent_but_off_and_on_is(tmp_path, router, first):
    for router.gateway in (first, CAFE):
        apply_option(tmp_path, True)
        assert allowed_router(tmp_path) == ("home" if first else "")
    for on in (False, True):
        apply_option(tmp_path, on)
        assert read_settings(tmp_path).map_port is on
    assert allowed_router(tmp_path) == "cafe"


def test_the_first_steps_allow_the_router_that_is_there_then(tmp_path, router):
    allow_router(tmp_path)
    router.gateway = CAFE
    assert (read_settings(tmp_path).map_port, allowed_router(tmp_path)) == (True, "home")


async def test_nothing_is_asked_before_consent_and_all_is_remembered(tmp_path, router):
    root = tmp_path / "ann"
    async with live(tmp_path, "") as network:
        port = urlsplit((await network.up("ann", link=router)).listen[0]).port
        async with AsyncClient(root) as ann:
            found = await ann.set_router(host=" Ann.Example.net. ")
            assert (found.state, found.addresses, router.asked) == ("off", (f"tcp://ann.example.net:{port}",), 0)
            router.table[port] = None
            found = await ann.set_router(map_port=True)
            assert found.addresses == (f"tcp://203.0.113.7:{port + 1}", f"tcp://ann.example.net:{port + 1}")
            assert (read_settings(root).map_port, read_settings(root).public_host) == (True, "ann.example.net")
            found = await ann.set_router(map_port=False, host="")
            assert (found.map_port, found.addresses, router.table) == (False, (), {port: None})
            for host in ("tcp://a.net", "a.net:1", "a b.net", "<b>.net", "localhost", "a." * 121 + "net"):
                with pytest.raises(UsageError):
                    await ann.set_router(host=host)
    router.gateway = CAFE
    apply_option(root, True)
    assert allowed_router(root) == "home"


async def test_an_invite_waits_for_a_slow_router_and_follows_its_address(tmp_path, router):
    router.awake.clear()
    async with live(tmp_path, "") as network:
        await network.up("ann", link=router, router="home", public_host="ann.example.net")
        async with AsyncClient(tmp_path / "ann") as ann:

            async def names_the_router():
                addresses = parse_invite((await ann.invite()).invite).card.members[0].addresses
                return "example" in addresses[0] and router.address in str(addresses)

            await ann.replaceable()  # opens the keys
            inviting = asyncio.create_task(names_the_router())
            assert {(await ann.router()).state for _ in range(20)} == {"trying"}
            router.awake.set()
            assert await inviting
            router.address = "203.0.113.8"
            await until(names_the_router)


async def test_another_router_is_asked_nothing_not_even_to_remove(tmp_path, router):
    async with live(tmp_path, "") as network:
        await network.up("ann", link=router, router="home")
        async with AsyncClient(tmp_path / "ann") as ann:
            assert (await ann.set_router()).state == "open"
            router.gateway, router.asked = CAFE, 0
            found = await ann.set_router()
    assert (found.state, found.addresses, router.asked) == ("elsewhere", (), 0)


async def test_the_end_removes_the_mapping_and_the_next_start_asks_for_the_same(tmp_path, router):
    found = set()
    async with live(tmp_path, "") as network:
        for router.table in (dict.fromkeys(range(65535)), {}):
            await network.up("ann", link=router, router="home")
            async with AsyncClient(tmp_path / "ann") as ann:
                found.add((await ann.set_router()).addresses)
            await network.down("ann")
    assert (found, len(router.nonces), router.table) == ({("tcp://203.0.113.7:65535",)}, 1, {})


@pytest.mark.parametrize("settings", [{"listen": ()}, {"advertise": ()}, {"listen": ("http://127.0.0.1:0",)}])
async def test_only_a_tcp_port_that_nodes_are_to_dial_is_forwarded(tmp_path, router, settings):
    async with live(tmp_path, "") as network:
        await network.up("ann", link=router, router="home", **settings)
        async with AsyncClient(tmp_path / "ann") as ann:
            assert ((await ann.set_router()).state, router.asked) == ("failed", 0)


async def test_without_a_node_the_router_is_left_alone(tmp_path, router):
    async with live(tmp_path, "") as network:
        allow_router(network.home("ann").root)
    async with AsyncClient(tmp_path / "ann") as ann:
        assert "not running" in (await ann.router()).sentence
        with pytest.raises(RefusedError):
            await ann.set_router(map_port=True)


@pytest.mark.gate
@pytest.mark.parametrize("is_member", [True, False])
async def test_a_card_leads_to_the_network(tmp_path, is_member):
    async with live(tmp_path) as network:
        (network.home if is_member else network.newcomer)("bob")
        await network.up("bob", bootstrap=())
        async with AsyncClient(tmp_path / "ann") as ann, AsyncClient(tmp_path / "bob") as bob:
            assert await bob.use_card(f"Here: {(await ann.invite()).invite}") == ["ann"]
        await network.acquainted("ann", "bob")


@pytest.mark.gate
async def test_the_card_of_a_member_that_is_off_outlasts_a_restart(tmp_path):
    async with live(tmp_path) as network:
        async with AsyncClient(tmp_path / "ann") as ann:
            card = await ann.card()
        await network.down("ann")
        await network.up("bob", listen=())
        async with AsyncClient(tmp_path / "bob") as bob:
            assert await bob.use_card(card) == []
        await network.down("bob")
        await network.up("bob", listen=())
        await network.up("ann")
        await network.acquainted("ann", "bob")


@pytest.mark.gate
async def test_a_host_name_leads_to_a_member_whose_address_is_stale(tmp_path, router):
    async with live(tmp_path, "") as network:
        await network.up("ann", link=router, advertise=("tcp://127.0.0.1:0",), public_host="localhost")
        await network.up("bob", bootstrap=(), listen=())
        async with AsyncClient(tmp_path / "ann") as ann, AsyncClient(tmp_path / "bob") as bob:
            assert await bob.use_card(await ann.card()) == ["ann"]


async def test_the_card_of_another_network_is_refused(tmp_path):
    async with (
        live(tmp_path),
        live(tmp_path, "eve"),
        AsyncClient(tmp_path / "ann") as ann,
        AsyncClient(tmp_path / "eve") as eve,
    ):
        with pytest.raises(UsageError, match="another network"):
            await ann.use_card(await eve.card())


async def test_behind_a_second_router_only_the_public_host_is_announced(tmp_path, router):
    router.address = "192.168.0.2"
    async with live(tmp_path, "") as network:
        port = urlsplit((await network.up("ann", link=router)).listen[0]).port
        async with AsyncClient(tmp_path / "ann") as ann:
            assert ((await ann.set_router(map_port=True)).state, router.table) == ("failed", {})
            found = await ann.set_router(host="ann.example.net")
            assert (found.state, found.addresses) == ("open", (f"tcp://ann.example.net:{port}",))
            assert list(router.table) == [port]
            assert "only if the second router forwards" in found.advice
