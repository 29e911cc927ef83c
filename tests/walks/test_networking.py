"""The guide to networking, typed as it stands. Its other examples are in the tests of routers and local networks."""

from __future__ import annotations

import pytest

from tests.walks.households import join, type_lines, wait_for_peers, with_values
from tests.walks.pages import Line, walk
from tests.walks.routers import internet
from tests.walks.walking import walking

pytestmark = pytest.mark.big
INIT = "capsa init --name Ann --copies 1 --no-passphrase"


def test_one_router_that_opens_its_port_is_enough_for_two_households(tmp_path):
    with internet(tmp_path) as world:
        machines = {"ann": world.house().computer("ann"), "ben": world.house(refuses=True).computer("ben")}
        with walking(machines) as walker:
            walker.set_up(*machines)
            type_lines(walker, "ann", INIT)
            walker.walk(walk("port mapping"))
            walker.type("ann", Line("capsa status | grep -o tcp://11.0.0.2 | uniq", "repeat", "tcp://11.0.0.2"))
            join(walker, "ben", "ann")
            type_lines(walker, "ben", "capsa up")
            wait_for_peers(walker, "ann", "ben")


def test_an_invite_leads_to_the_advertised_address(tmp_path):
    with internet(tmp_path) as world:
        house = world.house(refuses=True)
        machines = {"ann": house.computer("ann"), "ben": world.house(refuses=True).computer("ben")}
        house.forward(4747, "192.168.1.2")
        with walking(machines) as walker:
            walker.set_up(*machines)
            type_lines(walker, "ann", INIT)
            walker.walk(with_values(walk("forwarded port"), {"home.example.net": house.address}))
            join(walker, "ben", "ann")
            type_lines(walker, "ben", "capsa up")
            wait_for_peers(walker, "ann", "ben")
