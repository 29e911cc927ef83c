"""A node ends in time, whatever it waits for, and loses nothing."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, command
from capsa.frontends.cli.node_process import END_SECONDS
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import until

GIVES_UP = "exited immediately"


@pytest.mark.full
@pytest.mark.parametrize("way", ["SIGTERM", "stop", "restart"])
def test_a_node_whose_disk_hangs_ends_and_what_was_stored_is_there(tmp_path: Path, way: str) -> None:
    home, hang = tmp_path / "ann", tmp_path / "hang"
    run_well(home, "init", "--no-passphrase", "--copies", "0")
    first, second = tmp_path / "first", tmp_path / "second"
    for file in (first, second):
        file.write_bytes(os.urandom(300_000))
    with NodeProcess.started(
        home, "--listen", "none", "--capacity", "0", "--http", "off", module="tests.frontends.cli.hanging_disk"
    ) as node:
        run_well(home, "put", str(first))
        hang.touch()
        with subprocess.Popen(command(home, "put", str(second)), stdout=subprocess.DEVNULL) as put:
            until((tmp_path / "hangs").exists)
            if way == "SIGTERM":
                assert node.stop() == 0  # the disk never comes back
                hang.unlink()
            else:
                with subprocess.Popen(command(home, way), stdout=subprocess.PIPE) as asked:
                    until(lambda: GIVES_UP in node.log.read_text())
                    hang.unlink()
                    assert asked.wait() == 0
            assert GIVES_UP in node.log.read_text()
            if way != "restart":
                put.kill()
            else:
                assert put.wait() == 0  # it waited for the node
                run_well(home, "get", "second", "-o", str(tmp_path / "back"))
                assert (tmp_path / "back").read_bytes() == second.read_bytes()
                assert node.running
    run_well(home, "get", "first", "-o", str(tmp_path / "there"))
    assert (tmp_path / "there").read_bytes() == first.read_bytes()
    errors = {check["name"] for check in run(home, "doctor").last["checks"] if check["level"] == "error"}
    assert errors == {"copies"}  # its files are on this computer only
    assert END_SECONDS < 5
