"""Nodes that systemd runs: a Debian of its own is booted, and what `capsa service` installed outlives what happens."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from tests.big.debian import PATIENCE_SECONDS, SYSTEMD, Machine, make_debian

pytestmark = pytest.mark.long  # not every machine may boot another
INIT = "init --no-passphrase --copies 0"


def test_nodes_outlive_a_reboot_and_a_kill(room: Path) -> None:
    """One belongs to a user, who is logged out; the other to the system."""
    make_debian(room / "debian", (*SYSTEMD, "python3"))
    with Machine(room / "debian") as machine:
        machine.run("useradd --create-home ann; useradd --create-home ben; install --directory --owner=ben /srv/capsa")
        commands = {"ann": "capsa", "ben": "capsa --home /srv/capsa"}
        for user, command in commands.items():
            machine.run(f"{command} {INIT}; echo {user} > file; {command} put file", user)
        assert "sudo loginctl enable-linger" in machine.run("capsa service install", "ann")
        machine.run("loginctl enable-linger ann")
        machine.run(f"{commands['ben']} service install --system -- --listen 4750")
        machine.reboot()

        def check() -> None:
            for user, command in commands.items():
                assert '"running": true' in machine.run(f"{command} --json status", user)
                assert machine.run(f"{command} get file -o -", user) == f"{user}\n"

        check()
        managers = {"ann": "systemctl --user", "root": "systemctl"}
        for user, manager in managers.items():
            machine.run(f"{manager} kill --signal=KILL 'capsa*'", user)
        for user, manager in managers.items():
            _wait_for_restart(machine, manager, user)
        check()


def _wait_for_restart(machine: Machine, manager: str, user: str) -> None:
    give_up = time.monotonic() + PATIENCE_SECONDS
    question = f"{manager} show --property=NRestarts,ActiveState 'capsa*'"
    while (said := machine.run(question, user)) != "NRestarts=1\nActiveState=active\n":
        assert time.monotonic() < give_up, said
