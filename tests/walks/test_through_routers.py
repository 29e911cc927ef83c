"""Real nodes have miniupnpd forward their ports. `set_router()` without arguments spares the wait for the next look."""

from __future__ import annotations

import json

import pytest

from capsa import AsyncClient
from tests.node.network import noise, until
from tests.walks.pages import Line
from tests.walks.routers import PROTOCOLS, internet
from tests.walks.walking import walking

pytestmark = pytest.mark.big
UP = "up --map-port on"
FORWARDED = [(4747, "192.168.1.2:4747")]


class People:
    def __init__(self, walker):
        self.walker = walker

    def type(self, name, words, comment=""):
        self.walker.type(name, Line(f"capsa --home h {words}", comment))
        return self.walker.typed[-1][2].shown

    def settle(self, name, house, *, invited_by="", up=UP):
        self.walker.machines[name] = house.computer(name)
        self.walker.set_up(name)
        if invited_by:
            self.type(invited_by, "invite > invite.txt")
            self.walker.carry("invite.txt", invited_by, name)
        first = "join --invite-file invite.txt" if invited_by else "init --copies 1"
        self.type(name, f"{first} --name {name} --no-passphrase")
        self.type(name, up)

    def client(self, name):
        """It talks to the running node alone, which is in its namespace."""
        return AsyncClient(self.walker.machines[name].folder / "h")

    async def look(self, name, **changes):
        async with self.client(name) as client:
            await client.set_router(**changes)

            async def has_ended():
                return (await client.router()).state != "trying"

            await until(has_ended)
            return await client.router()


@pytest.fixture
def world(tmp_path):
    with internet(tmp_path) as made:
        yield made


@pytest.fixture
def people(world):
    with walking({}) as walker:
        yield People(walker)


@pytest.mark.parametrize("protocol", PROTOCOLS)
async def test_the_life_of_a_mapping(world, people, protocol):
    house = world.house([protocol])
    people.settle("Ann", house, up="up")
    assert ((await people.look("Ann")).state, house.forwarded()) == ("off", [])
    assert not world.reaches("tcp://11.0.0.2:4747")
    assert (await people.look("Ann", map_port=True)).addresses == ("tcp://11.0.0.2:4747",)
    assert world.reaches("tcp://11.0.0.2:4747")
    assert ((await people.look("Ann")).state, house.forwarded()) == ("open", FORWARDED)

    house.restart_router()
    assert ((await people.look("Ann")).state, house.forwarded()) == ("open", FORWARDED)
    house.change_address("11.0.0.77")
    assert (await people.look("Ann")).addresses == ("tcp://11.0.0.77:4747",)
    assert world.reaches("tcp://11.0.0.77:4747")
    assert "tcp://11.0.0.77:4747" in people.type("Ann", "status")

    people.walker.lose("Ann")
    people.type("Ann", "up")
    assert ((await people.look("Ann")).state, house.forwarded()) == ("open", FORWARDED)
    assert ((await people.look("Ann", map_port=False)).addresses, house.forwarded()) == ((), [])
    await people.look("Ann", map_port=True)
    people.walker.interrupt("Ann")
    assert house.forwarded() == []


async def test_a_short_lease_is_renewed_unasked(world, people):
    house = world.house(["pcp"], lease=8)
    people.settle("Ann", house)

    async def has_outlasted_it():
        return sum("replacing" in line for line in house.log) >= 3

    await until(has_outlasted_it)
    assert house.forwarded() == FORWARDED


@pytest.mark.parametrize("protocol", PROTOCOLS)
async def test_two_computers_of_a_house_get_a_port_each(world, people, protocol):
    house = world.house([protocol])
    people.settle("Ann", house)
    people.settle("Ben", house, invited_by="Ann")
    [address] = (await people.look("Ben")).addresses
    assert (await people.look("Ben")).addresses == (address,)
    assert house.forwarded() == [*FORWARDED, (int(address.rpartition(":")[2]), "192.168.1.3:4747")]
    people.type("Ben", "stop")
    assert house.forwarded() == FORWARDED


async def test_two_households_join_and_a_card_joins_them_again(world, people):
    houses = world.house(["upnp"]), world.house()
    people.settle("Ann", houses[0])
    people.settle("Ben", houses[1], invited_by="Ann")
    people.type("Ann", "peers", "until Ben is alive")
    (people.walker.machines["Ann"].folder / "film").write_bytes(noise(300_000))
    people.type("Ann", "put film")

    houses[0].change_address("11.0.0.70")
    houses[1].change_address("11.0.0.71")
    await people.look("Ann")
    async with people.client("Ann") as ann, people.client("Ben") as ben:
        assert await ben.use_card(await ann.card()) == ["Ann"]
    (people.walker.machines["Ben"].folder / "song").write_bytes(noise(200_000))
    people.type("Ben", "put song")


async def test_an_inviter_whose_router_refuses_calls_on_the_joiner(world, people):
    people.settle("Ann", world.house(["upnp"], refuses=True))
    people.settle("Ben", world.house(), invited_by="Ann")
    async with people.client("Ann") as ann, people.client("Ben") as ben:
        assert not (await ben.status()).admitted
        assert await ann.use_card(await ben.card()) == ["Ben"]
    (people.walker.machines["Ben"].folder / "song").write_bytes(noise(200_000))
    people.type("Ben", "put song")


async def test_the_same_command_in_a_cafe_is_no_consent(world, people):
    home, cafe = world.house(), world.house()
    people.settle("Ann", home)
    assert (await people.look("Ann")).state == "open"
    cafe.take_in("Ann")
    assert (await people.look("Ann")).state == "elsewhere"
    people.type("Ann", "restart")
    assert (await people.look("Ann")).state == "elsewhere"
    people.walker.interrupt("Ann")
    people.type("Ann", UP)
    assert (await people.look("Ann")).state == "elsewhere"
    assert not [line for line in cafe.log if "192.168.1.2:" in line]

    assert (await people.look("Ann", map_port=True)).addresses == (f"tcp://{cafe.address}:4747",)
    await people.look("Ann", map_port=False)
    people.type("Ann", "restart")
    assert ((await people.look("Ann")).state, cafe.forwarded()) == ("off", [])


@pytest.mark.parametrize(
    ("router", "reason"),
    [
        ({"address": "100.64.7.7"}, "Your provider shares"),
        ({"address": "100.64.7.7", "protocols": ["upnp"]}, "provider shares"),
        ({"address": "192.168.178.20"}, "The router is behind a second"),
        ({"refuses": True, "protocols": ["upnp"]}, "refuses"),
        ({"protocols": []}, "does not answer"),
    ],
)
async def test_a_failure_is_explained(world, people, router, reason):
    house = world.house(**router)
    people.settle("Ann", house)
    found = await people.look("Ann")
    assert (found.state, found.addresses, house.forwarded()) == ("failed", (), [])
    assert reason in found.sentence
    assert json.loads(people.type("Ann", "--json status"))["router"]["advice"] == found.advice
    assert found.sentence in people.type("Ann", "--json doctor", "exit code 0 or 1")


@pytest.mark.parametrize("protocol", ["pcp", "upnp"])
async def test_ipv6_gets_past_a_shared_address(world, people, protocol):
    people.settle("Ann", world.house([protocol], address="100.64.7.7", ipv6=True))
    found = await people.look("Ann")
    assert (found.state, found.addresses) == ("open", ("tcp://[2001:db8:1::2]:4747",))
    people.settle("Ben", world.house([], ipv6=True), invited_by="Ann", up="up")
    people.type("Ann", "peers", "until Ben is alive")
    assert await people.look("Ann") == await people.look("Ann") == found
    assert world.reaches(found.addresses[0])
    people.walker.interrupt("Ann")
    people.type("Ann", "up --map-port off --listen 'tcp://[::]:4747'")

    async def is_closed():
        return not world.reaches(found.addresses[0])

    await until(is_closed)
