"""A stolen laptop in a network of six machines, one with capsa 0.1.0, whose lines fail, slow down and move."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.core.ids import to_base32
from capsa.core.members.cards import parse_card
from tests.big.hosts import Host, hosts
from tests.node.network import noise, write
from tests.releases.capsas import FIRST, install

pytestmark = pytest.mark.big

FEWER_COPIES, REFUSED = 4, 7
EARLY, LATE = noise(3_000_000, "early"), noise(3_000_000, "late")


def test_a_stolen_laptop_gets_nothing_and_the_network_goes_on(room: Path) -> None:
    with hosts(room) as street:
        ann, ben, cat, dan, laptop = (street.add(name) for name in ("ann", "ben", "cat", "dan", "laptop"))
        eve = street.add("eve", install(FIRST, room / "first release").environment)
        eve.options = ("--capacity", "1GB")
        phrase = ann.ask("init", "--name", "ann", "--copies", "2")["phrase"]
        ann.up()
        used = ""
        for host in (ben, cat, dan, eve):
            used = ann.ask("invite")["invite"]
            host.ask("join", "--name", host.home.name, stdin=used)
            host.up()
        card = ann.ask("card")["card"]
        words = write(room / "phrase", str(phrase).encode())
        laptop.ask("recover", "--phrase-file", words, "--name", "laptop", stdin=card)
        laptop.up()
        everybody = ("ann", "ben", "cat", "dan", "eve", "laptop")
        for host in street.all:
            host.sees(*everybody)
        laptop.ask("put", write(room / "early", EARLY), "--as", "early")

        dan.cut()  # he does not hear of the theft
        told = ann.ask("revoke", "laptop", "--stolen", "--yes")
        assert told["changed"]
        left = ("ann", "ben", "cat", "eve")
        for host in (ann, ben, cat, eve):
            host.sees(*left)
        held = laptop.ask("status")["blocks"]

        ben.renumber(77)
        cat.throttle("2mbit")
        dan.mend()
        members = (*left, "dan")
        for host in (ann, ben, cat, dan, eve):
            host.sees(*members)

        _try_each_way_in(laptop, used, [*_addresses(ann), *_addresses(dan), *_addresses(eve)])
        stored = ben.ask("put", write(room / "late", LATE), "--as", "late")
        assert stored["copies"]["durable"] == stored["copies"]["wanted"]
        eve.ask("put", write(room / "late too", LATE[::-1]), "--as", "late")
        assert laptop.ask("status")["blocks"] == held
        assert laptop.alive() <= {"laptop"}
        secret = parse_card(ann.ask("card")["card"]).secret
        assert secret != parse_card(card).secret
        assert not _has(laptop.home, secret)
        assert _has(ben.home, secret)

        code, said = ann.run("rotate", "--finish")
        assert code == REFUSED
        assert "eve" in said[-1]["error"]["message"]
        ann.ask("rotate", "--finish", "--yes")
        _try_each_direction(eve, room)
        for host in (ann, ben, cat, dan):
            host.sees("ann", "ben", "cat", "dan")
        ann.ask("get", "early", "-o", room / "again")
        assert (room / "again").read_bytes() == EARLY


def _try_each_way_in(laptop: Host, invite: str, addresses: list[str]) -> None:
    """Use all that the laptop knows: its home as it is, at addresses of members, and an invite that was used."""
    laptop.down()
    laptop.up(*(word for address in addresses for word in ("--peer", address)))
    assert laptop.alive() <= {"laptop"}
    other = laptop.home.with_name("thief")
    code, _ = laptop.run("join", "--name", "thief", stdin=invite, home=other)
    assert code == REFUSED


def _try_each_direction(eve: Host, room: Path) -> None:
    """Let the old node dial, and then be dialled too.

    A member that dials it must greet it to learn that it is still old, and looks alive to it for that moment.
    """
    eve.down()
    eve.up("--listen", "none")
    assert eve.alive() <= {"eve"}
    eve.down()
    eve.up()
    code, said = eve.run("put", write(room / "too late", noise(1000, "too late")), "--as", "too late")
    assert (code, said[-1]["copies"]["durable"]) == (FEWER_COPIES, 1)


def _addresses(host: Host) -> list[str]:
    own = host.ask("peers")["nodes"][0]
    return [str(address) for address in own["addresses"]]


def _has(home: Path, secret: bytes) -> bool:
    """Whether any file of a home holds a secret, as bytes or as text."""
    forms = (secret, to_base32(secret).encode())
    return any(form in path.read_bytes() for path in home.rglob("*") if path.is_file() for form in forms)
