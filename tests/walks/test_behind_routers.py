"""The manual's walk of somebody whom nobody can dial: behind a router that lets nothing in."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.node.network import noise
from tests.walks.households import with_values
from tests.walks.lan import lan
from tests.walks.pages import Line, walk
from tests.walks.walking import walking

FILM, SONG = noise(5_000_000), noise(300_000)
FOUNDING = {
    "ann": (
        "capsa init --name Ann --copies 2 --no-passphrase",
        "capsa up",
        "capsa invite > ben.txt",
        "capsa invite > cleo.txt",
        "capsa invite > eve.txt",
    ),
    "ben": ("capsa join --name Ben --no-passphrase --invite-file ben.txt", "capsa up"),
    "cleo": ("capsa join --name Cleo --no-passphrase --invite-file cleo.txt", "capsa up"),
}
SECRET = "eve keeps every scroll"


@pytest.mark.big
def test_who_cannot_be_dialled_puts_gets_and_keeps(tmp_path: Path) -> None:
    asked = {"New passphrase: ": SECRET, "New passphrase again: ": SECRET, "Passphrase of [^\n]*: ": SECRET}
    with lan(tmp_path) as street:
        machines = {name: street.machine(name, {}) for name in ("ann", "ben")}
        machines |= {name: street.machine_behind_router(name, asked) for name in ("cleo", "eve")}
        with walking(machines) as walker:
            walker.set_up(*machines)
            for name, commands in FOUNDING.items():
                if name != "ann":
                    walker.carry(f"{name}.txt", "ann", name)
                for command in commands:
                    walker.type(name, Line(command, ""))
            walker.type("ann", Line("capsa peers", "until Ben and Cleo are alive"))
            (machines["ann"].folder / "film").write_bytes(FILM)
            walker.type("ann", Line("capsa put film", ""))  # Cleo keeps one of the two copies
            walker.type("ann", Line("capsa share film > cap.txt", ""))

            walker.walk(walk("behind a router"))
            walker.carry("cap.txt", "ann", "eve")
            walker.type("eve", Line("capsa unlock", ""))
            walker.type("eve", Line("capsa peers", "until Ann and Ben are alive"))
            walker.type("eve", Line("capsa get --cap-file cap.txt -o film", ""))
            assert (machines["eve"].folder / "film").read_bytes() == FILM
            (machines["eve"].folder / "song").write_bytes(SONG)
            walker.type("eve", Line("capsa put song", ""))

            (machines["ann"].folder / "song").write_bytes(SONG)
            walker.type("ann", Line("capsa peers", "until Ben, Cleo and Eve are alive"))
            walker.type("ann", Line("capsa put song --copies 3", ""))  # all the others keep one


@pytest.mark.big
def test_two_nodes_behind_two_routers_keep_each_others_files(tmp_path: Path) -> None:
    """With nothing but a member whom both can dial, and who keeps none of the copies."""
    files = {"cleo": ("film", FILM), "eve": ("song", SONG)}
    with lan(tmp_path) as street:
        machines = {"server": street.machine("server", {})}
        machines |= {name: street.machine_behind_router(name, {}) for name in files}
        with walking(machines) as walker:
            walker.set_up(*machines)
            walker.walk(walk("relay"))
            for name in files:
                walker.type("server", Line(f"capsa invite > {name}.txt", ""))
                walker.carry(f"{name}.txt", "server", name)
                join = f"capsa join --name {name.capitalize()} --no-passphrase --invite-file {name}.txt"
                walker.type(name, Line(join, ""))
            walker.type("cleo", Line("capsa up", ""))
            walker.type("eve", Line("capsa up --listen none", ""))
            walker.type("cleo", Line("capsa peers", "until Server and Eve are alive"))
            walker.type("eve", Line("capsa peers", "until Server and Cleo are alive"))
            for name, (file, content) in files.items():
                (machines[name].folder / file).write_bytes(content)
                walker.type(name, Line(f"capsa put {file}", ""))
                walker.type(name, Line(f"capsa share {file} > {file}.txt", ""))
            for name, other in (("cleo", "eve"), ("eve", "cleo")):
                file, content = files[name]
                walker.carry(f"{file}.txt", name, other)
                walker.lose(name)
                walker.type(other, Line(f"capsa get --cap-file {file}.txt -o {file}", ""))
                assert (machines[other].folder / file).read_bytes() == content
                walker.type(name, Line("capsa up", ""))
                walker.type(name, Line("capsa peers", f"until Server and {other.capitalize()} are alive"))


@pytest.mark.big
def test_a_network_begun_behind_a_router_gets_a_computer_that_accepts_connections_later(tmp_path: Path) -> None:
    """It can connect to neither of the two that it then connects with each other."""
    with lan(tmp_path) as street:
        machines = {"cleo": street.machine("cleo", {})}
        machines |= {name: street.machine_behind_router(name, {}) for name in ("ann", "eve")}
        with walking(machines) as walker:
            walker.set_up(*machines)
            walker.type("ann", Line("capsa init --name Ann --copies 1 --no-passphrase", ""))
            walker.type("ann", Line("capsa up", ""))
            for name, start in (("cleo", "capsa up --capacity 0"), ("eve", "capsa up")):
                walker.type("ann", Line(f"capsa invite > {name}.txt", ""))
                walker.carry(f"{name}.txt", "ann", name)
                join = f"capsa join --name {name.capitalize()} --no-passphrase --invite-file {name}.txt"
                walker.type(name, Line(join, ""))
                walker.type(name, Line(start, ""))
                if name == "cleo":
                    walker.interrupt("ann")
                    walker.walk(with_values(walk("later relay"), {"server.example.net": "192.168.1.2"}))
                    walker.type("ann", Line("capsa peers", "until Cleo is alive"))
            walker.type("eve", Line("capsa peers", "until Ann and Cleo are alive"))
            (machines["ann"].folder / "film").write_bytes(FILM)
            walker.type("ann", Line("capsa put film", ""))
            walker.type("ann", Line("capsa share film > cap.txt", ""))
            walker.carry("cap.txt", "ann", "eve")
            walker.lose("ann")
            walker.type("eve", Line("capsa get --cap-file cap.txt -o film", ""))
            assert (machines["eve"].folder / "film").read_bytes() == FILM


@pytest.mark.big
def test_nobody_gets_in_through_a_router(tmp_path: Path) -> None:
    with lan(tmp_path) as street:
        machines = {"ann": street.machine("ann", {}), "eve": street.machine_behind_router("eve", {})}
        with walking(machines) as walker:
            assert "refused" in walker.run("eve", "timeout 60 bash -c 'exec 3<>/dev/tcp/192.168.1.2/4747'").shown
            way = "ip route add 10.0.0.0/24 via 192.168.1.3"
            dialled = walker.run("ann", f"{way} && timeout 1 bash -c 'exec 3<>/dev/tcp/10.0.0.2/4747'")
            assert (dialled.code, dialled.shown) == (124, "")
