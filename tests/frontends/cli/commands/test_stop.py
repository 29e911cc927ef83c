"""`stop` and `restart`: a node that ends, and one that comes back."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from capsa.api.home.folder import DataDirectory
from capsa.frontends.cli.demo.processes import NodeProcess, command
from tests.frontends.cli.inprocess import Capsa, run, run_well
from tests.frontends.cli.networks import until

UP = ("--listen", "none", "--capacity", "0")


@pytest.fixture
def home(tmp_path: Path) -> Path:
    run_well(tmp_path / "ann", "init", "--no-passphrase")
    return tmp_path / "ann"


def test_without_a_node_there_is_nothing_to_end(alone: Capsa) -> None:
    assert alone("stop") == (0, [{"stopped": False}])
    code, [said] = alone("restart")
    assert (code, said["error"]["kind"]) == (7, "refused")


def test_no_command_ends_a_home_that_is_not_there(tmp_path: Path) -> None:
    assert run(tmp_path / "none", "stop").code == run(tmp_path / "none", "restart").code == 10


@pytest.mark.full
def test_a_stopped_node_has_ended_well_and_left_its_home(home: Path) -> None:
    with NodeProcess.started(home, *UP) as node:
        assert run_well(home, "stop").last == {"stopped": True}
        assert not DataDirectory.open(home).is_held()
        assert node.stop() == 0


@pytest.mark.full
def test_a_node_is_stopped_while_it_starts(home: Path) -> None:
    with NodeProcess(home, *UP) as node:
        while not DataDirectory.open(home).is_held():
            assert node.running
        assert run_well(home, "stop").last == {"stopped": True}
        assert node.stop() == 0


@pytest.mark.full
def test_a_restarted_node_is_the_same_process_with_new_settings(home: Path) -> None:
    with NodeProcess.started(home, "--listen", "tcp://127.0.0.1:0", "--capacity", "0") as node:
        settings = home / "capsa.toml"
        settings.write_text(f'{settings.read_text()}\nadvertise = ["tcp://home.example.net:4747"]\n')
        assert run_well(home, "restart").last == {"restarted": True}
        assert int((home / "lock").read_text()) == node.pid
        # It answers before it has announced its new address.
        until(lambda: run_well(home, "peers").last["nodes"][0]["addresses"] == ["tcp://home.example.net:4747"])
        assert run_well(home, "stop").last == {"stopped": True}
        assert node.stop() == 0


@pytest.mark.full
def test_a_node_whose_settings_are_wrong_is_left_running(home: Path) -> None:
    with NodeProcess.started(home, *UP) as node:
        (home / "capsa.toml").write_text("nonsense = 1\n")
        assert run(home, "restart").code == run(home, "service", "install").code == 2
        assert run_well(home, "stop").last == {"stopped": True}
        assert node.stop() == 0


@pytest.mark.full
def test_what_is_stored_meanwhile_is_stored(home: Path, tmp_path: Path) -> None:
    """The put waits for the node that comes back."""
    film = tmp_path / "film"
    film.write_bytes(os.urandom(1024) * 64 * 1024)
    with NodeProcess.started(home, *UP), subprocess.Popen(command(home, "put", str(film))) as put:
        run_well(home, "restart")
        assert put.wait() in (0, 4)
        run_well(home, "get", "film", "-o", str(tmp_path / "back"))
    assert (tmp_path / "back").read_bytes() == film.read_bytes()
