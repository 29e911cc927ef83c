"""A node that may have 1,024 files open, and has more segments than that."""

from __future__ import annotations

import os
import resource
from collections.abc import Iterator
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, run_well

pytestmark = pytest.mark.big
FILES_OPEN_MAX = 1024
FILES = 1_200
FILE_SIZE = 60_000
"""One fills a segment of 64 KiB."""


@pytest.fixture
def few_descriptors() -> Iterator[None]:
    """What this process starts may have `FILES_OPEN_MAX` files open."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (FILES_OPEN_MAX, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.usefixtures("few_descriptors")
def test_more_segments_than_files_may_be_open(room: Path) -> None:
    home, files = room / "home", room / "files"
    files.mkdir()
    contents = {f"{number}.bin": os.urandom(FILE_SIZE) for number in range(FILES)}
    for name, data in contents.items():
        (files / name).write_bytes(data)
    run_well(home, "init", "--copies", "0", "--no-passphrase")
    (home / "capsa.toml").write_text('segment_size = "64KiB"\npacks = "no"\n')  # a pack would fill only one
    for turn in range(2):
        node = NodeProcess.started(home, "--listen", "none", "--capacity", "0")
        try:
            if turn == 0:
                run_well(home, "put", "-r", str(files), "--as", "files")
            assert len(list((home / "store" / "segments").iterdir())) > FILES_OPEN_MAX
            out = room / f"out {turn}"
            run_well(home, "get", "-r", "files", "-o", str(out))
            assert {path.name: path.read_bytes() for path in out.rglob("*.bin")} == contents
            assert run_well(home, "status").last["damaged"] == 0
        finally:
            node.kill()
        for file in (home / "store").glob("index.db*"):
            file.unlink()  # the next node reads all segments
