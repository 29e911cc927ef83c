"""`invite`: it holds for as long as was asked, and says what keeps a friend from using it."""

from __future__ import annotations

from datetime import datetime

import pytest

from capsa.core.members.cards import parse_invite
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.commands.service_managers import managers
from tests.frontends.cli.inprocess import Capsa

__all__ = ["managers"]


@pytest.mark.parametrize(("options", "seconds"), [([], 48 * 3600), (["--expires", "1h"], 3600)])
def test_an_invite_ends_when_it_was_asked_to_and_as_it_says(alone: Capsa, options: list[str], seconds: int) -> None:
    code, [told] = alone("invite", *options)
    grant = parse_invite(told["invite"]).grant
    assert (code, grant.expires) == (0, grant.created + seconds)
    assert datetime.fromisoformat(told["expires"]).timestamp() == grant.expires


def test_without_a_node_both_people_learn_how_to_connect(alone, tmp_path, capsys):
    code, [told] = alone("invite")
    assert code == 0 and "contains no address" in told["warning"]
    assert told["warning"] in alone.stderr and "'capsa up --map-port on'" in alone.stderr
    ben = Capsa(tmp_path / "ben", capsys)
    ben("join", told["invite"], "--name", "Ben", "--no-passphrase")
    assert "'capsa up --map-port on'" in ben.stderr


def test_an_owner_who_wants_no_remote_copies_learns_how_to_get_them(tmp_path, capsys):
    ann = Capsa(tmp_path / "ann", capsys)
    ann("init", "--copies", "0", "--no-passphrase")
    ann("invite")
    assert "'capsa copies 1'" in ann.stderr
    assert ann("copies", "1")[0] == 0
    ann("invite")
    assert "'capsa copies 1'" not in ann.stderr


@pytest.mark.full
def test_with_a_running_node_the_advice_depends_on_its_address(alone, monkeypatch):
    with NodeProcess.started(alone.home, "--listen", "tcp://127.0.0.1:0", "--http", "off"):
        alone("invite")
        assert "works only on this computer" in alone.stderr and "'capsa up --listen 0.0.0.0'" in alone.stderr
        assert "'capsa stop'" in alone.stderr
        monkeypatch.setattr("capsa.api.members.network.widest_reach", lambda addresses: "local")
        alone("invite")
        assert "only in your local network" in alone.stderr and "'capsa up --map-port on'" in alone.stderr


@pytest.mark.full
@pytest.mark.usefixtures("managers")
def test_the_advice_keeps_a_service_a_service(alone, monkeypatch):
    assert alone("service", "install")[0] == 0
    alone("invite")
    assert "'capsa service start'" in alone.stderr and "capsa up" not in alone.stderr
    with NodeProcess.started(alone.home, "--listen", "tcp://127.0.0.1:0", "--http", "off"):
        alone("invite")
        assert "'capsa service install -- --listen 0.0.0.0'" in alone.stderr
        monkeypatch.setattr("capsa.api.members.network.widest_reach", lambda addresses: "local")
        alone("invite")
        assert "'capsa service install -- --map-port on'" in alone.stderr and "capsa up" not in alone.stderr
