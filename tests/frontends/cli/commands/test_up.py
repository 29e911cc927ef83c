"""`up`: what it is told, what it tells others, and what it remembers."""

from __future__ import annotations

import os
import pty
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from capsa.api.home.settings import HomeSettings
from capsa.frontends.cli import node_process
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.platform.space import DiskSpace
from tests.frontends.cli.inprocess import Capsa, run, run_well

PUBLIC = "tcp://home.example.net:4747"


def addresses(home: Path) -> list[str]:
    """What the home's node tells others."""
    return list(run_well(home, "peers").last["nodes"][0]["addresses"])


@pytest.mark.full
def test_advertised_addresses_are_told_and_remembered_until_others_are_given(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    run_well(home, "init", "--no-passphrase")
    with NodeProcess.started(home, "--listen", "tcp://127.0.0.1:0", "--capacity", "0", "--advertise", PUBLIC):
        assert addresses(home) == [PUBLIC]
    settings = home / "capsa.toml"
    settings.write_text(f"# mine\n{settings.read_text()}")
    with NodeProcess.started(home):
        assert addresses(home) == [PUBLIC]
    with NodeProcess.started(home, "--advertise", "none"):
        assert addresses(home) == []
        assert run_well(home, "status").last["reachable"] == "no"
    assert settings.read_text().startswith("# mine\n")
    assert "\nadvertise = []\n" in settings.read_text()


@pytest.mark.parametrize(
    ("options", "says"),
    [
        (("--advertise", "none", "--advertise", PUBLIC), "cannot be combined"),
        (("--advertise", "tcp://0.0.0.0:4747"), "0.0.0.0"),
        (("--advertise", "tcp://a:0"), "tcp://a:0"),
        (("--advertise", "24747"), "no host"),
        (sum((("--advertise", f"tcp://h{number}:1") for number in range(17)), ()), "16"),
    ],
)
def test_what_nobody_could_dial_is_a_usage_error(tmp_path: Path, options: tuple[str, ...], says: str) -> None:
    done = run(tmp_path / "ann", "up", *options)
    assert done.code == 2
    assert says in done.stderr


@pytest.mark.full
def test_a_node_that_cannot_remember_its_options_serves_all_the_same(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    run_well(home, "init", "--no-passphrase")
    (home / "capsa.toml.new").mkdir()  # where the new settings are to be written first
    with NodeProcess.started(home, "--listen", "none", "--capacity", "0") as node:
        assert "could not be saved" in node.log.read_text()
        assert run_well(home, "status").last["running"]
    assert not (home / "capsa.toml").exists()


@pytest.mark.full
@pytest.mark.parametrize("opened", [os.pipe, pty.openpty])
def test_a_node_that_nobody_can_hear_serves_all_the_same(tmp_path: Path, opened: Callable[[], tuple[int, int]]) -> None:
    home = tmp_path / "ann"
    run_well(home, "init", "--no-passphrase")
    ours, theirs = opened()
    os.close(ours)
    words = [sys.executable, "-m", "capsa", "--home", str(home), "up", "--listen", "none", "--capacity", "0"]
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=theirs, start_new_session=True) as node:
        os.close(theirs)
        try:
            while run(home, "top").code:  # it looks at a node that runs, and never becomes one
                assert node.poll() is None
        finally:
            node.send_signal(signal.SIGTERM)
        assert node.wait() == 0


@pytest.mark.full
def test_a_capacity_beyond_the_disk_is_taken_with_a_remark(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    run_well(home, "init", "--no-passphrase")
    with NodeProcess.started(home, "--listen", "none", "--capacity", "9000PB") as node:
        assert "more than the whole disk" in node.log.read_text()
    assert run(home, "up", "--capacity", "much").code == 2


def test_a_node_that_was_told_nothing_offers_half_of_the_free_space(
    alone: Capsa, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Of a disk that is made up: the free space of a real one changes meanwhile."""
    offered = []

    async def run_node(root: Path, settings: HomeSettings, *_: object, **__: object) -> None:
        offered.append(settings.capacity)

    monkeypatch.setattr("capsa.platform.space.disk_space", lambda _: DiskSpace(8 * 10**11, 10**12, read_only=False))
    monkeypatch.setattr(node_process, "run_node", run_node)
    assert alone("up", "--listen", "none") == (0, [])
    assert offered == [4 * 10**11]
    assert alone.stderr == ""
    assert alone("up", "--listen", "none", "--capacity", "200") == (0, [])
    assert "200GB" in alone.stderr, "a number that lacks its unit"
    assert alone("up", "--listen", "none", "--owner-limit", "25") == (0, [])
    assert "write 25% for a quarter" in alone.stderr
