"""Settings of the store that only `capsa.toml` has: they hold for every command that writes to it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.frontends.cli.inprocess import run, run_well

SMALL = 'segment_size = "64KiB"\npreallocation = 0\n'


@pytest.mark.gate
def test_a_command_without_a_running_node_writes_segments_of_the_size_that_was_set(tmp_path: Path) -> None:
    home, source = tmp_path / "ann", tmp_path / "source"
    run_well(home, "init", "--no-passphrase", "--copies", "0")
    (home / "capsa.toml").write_text(SMALL)
    source.mkdir()
    for number in range(4):
        (source / f"{number}.bin").write_bytes(os.urandom(60_000))
        run_well(home, "put", "-r", str(source))
    assert len(list((home / "store" / "segments").iterdir())) >= 4


def test_what_cannot_be_understood_stops_up_but_no_listing(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    run_well(home, "init", "--no-passphrase")
    (home / "capsa.toml").write_text('segment_size = "tiny"\n')
    done = run(home, "up")
    assert done.code == 2
    assert "segment_size" in done.stderr
    run_well(home, "ls")
