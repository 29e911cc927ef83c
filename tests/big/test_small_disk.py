"""A disk of 64 MiB that is filled to the brim by puts, and given back by `rm` and `bin empty`, again and again."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, run, run_well
from tests.big.conftest import SMALL_DISK_SIZE

FILE_SIZE = 5_000_000
ROUNDS = 3
SMALL_SEGMENTS = 'segment_size = "4MiB"\npreallocation = "1MiB"\n'
WELL_FILLED = 45_000_000
"""What of the disk holds files, at the least, when it is full: beside them lie the last hundredths, the index, and what
came of puts that did not fit."""


def fill(home: Path, folder: Path, name: str) -> list[str]:
    """Put files until the disk is full; their keys."""
    paths: list[str] = []
    while True:
        path = f"{name}/{len(paths)}"
        (folder / "file").write_bytes(os.urandom(FILE_SIZE))
        outcome = run(home, "put", str(folder / "file"), "--as", path)
        if outcome.code == 8:
            assert outcome.last["error"]["kind"] == "no_space"
            return paths
        assert outcome.code == 0, outcome
        paths.append(path)
        assert len(paths) * FILE_SIZE < SMALL_DISK_SIZE, "more was stored than the disk has"


@pytest.mark.big
@pytest.mark.parametrize("settings", ["", SMALL_SEGMENTS], ids=["as it is", "small segments"])
@pytest.mark.parametrize("served", [True, False], ids=["with a node", "without a node"])
def test_a_full_disk_is_given_back(small_disk: Path, tmp_path: Path, settings: str, served: bool) -> None:
    home = small_disk / "home"
    run_well(home, "init", "--copies", "0", "--no-passphrase")
    if settings:
        (home / "capsa.toml").write_text(settings)
    node = NodeProcess.started(home, "--listen", "none", "--capacity", "0") if served else None
    try:
        for number in range(ROUNDS):
            paths = fill(home, tmp_path, str(number))
            assert len(paths) * FILE_SIZE >= WELL_FILLED
            run_well(home, "get", paths[-1], "-o", str(tmp_path / f"got {number}"))
            [again] = run_well(home, "rm", paths[0]).documents[:1]
            assert again["key"] == paths[0]
            run_well(home, "bin", "restore", paths[0])  # it takes no room, and so goes on a full disk
            run_well(home, "rm", "-r", str(number))
            emptied = run_well(home, "bin", "empty", "--yes").last
            assert emptied["bytes"] >= len(paths) * FILE_SIZE
            assert emptied["freed"] >= len(paths) * FILE_SIZE
            assert run_well(home, "ls").documents == []
    finally:
        if node is not None:
            node.stop()


@pytest.mark.big
@pytest.mark.parametrize("served", [True, False], ids=["with a node", "without a node"])
def test_a_put_that_finds_no_room_leaves_none_taken(small_disk: Path, tmp_path: Path, served: bool) -> None:
    home = small_disk / "home"
    run_well(home, "init", "--copies", "0", "--no-passphrase")
    node = NodeProcess.started(home, "--listen", "none", "--capacity", "0") if served else None
    try:
        (tmp_path / "large").write_bytes(os.urandom(100_000_000))
        (tmp_path / "fits").write_bytes(os.urandom(40_000_000))
        assert run(home, "put", str(tmp_path / "large"), "--as", "large").code == 8
        assert run_well(home, "bin", "empty", "--yes").last["blocks"] == 0, "nothing of it came into the bin"
        run_well(home, "put", str(tmp_path / "fits"), "--as", "fits")
    finally:
        if node is not None:
            node.stop()
