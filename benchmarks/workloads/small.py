"""Many files of 16 KiB: put as a folder, durable on four nodes; fetched by a new device, from peers, and at home."""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from benchmarks import ground
from benchmarks.figures import Line, Unit
from benchmarks.measuring import measured
from benchmarks.network import check_durable, network

FILE_SIZE = 16 * 1024
FILES_A_FOLDER = 1000


def measure(folder: Path, files: int) -> Iterator[Line]:
    """All files at once, each way by one command."""
    amount = f"{files} x 16 KiB"
    tree = make_tree(folder / "small", files, FILE_SIZE)
    with network(folder / "homes") as net:
        putting = measured(net, lambda: net.home.home.run("put", "-r", tree, check=check_durable))
        yield Line("put small", amount, putting.of_files(files))

        for what, owner in (("get small", net.fetcher), ("get small at home", net.home)):
            back = folder / owner.home.name
            getting = measured(net, partial(owner.home.run_quietly, "get", "-r", tree.name, "-o", back))
            for path in tree.rglob("*.bin"):
                ground.check_whole(path, back / path.relative_to(folder))
            yield Line(what, amount, getting.of_files(files))
        net.check_fetcher_keeps_nothing(pages=files // 10)

        bare = make_tree(folder / "bare", files, FILE_SIZE, extension="")
        by_content = measured(net, lambda: net.home.home.run("put", "-r", bare, check=check_durable))
        share = putting.done.seconds / by_content.done.seconds
        yield Line("put small without extensions", amount, {Unit.SHARE: share, **by_content.of_files(files)})


def make_tree(root: Path, files: int, size: int, extension: str = ".bin") -> Path:
    """Make a folder of so many files with random bytes, a thousand in each folder below it."""
    for number in range(files):
        folder = root / f"{number // FILES_A_FOLDER:05}"
        if number % FILES_A_FOLDER == 0:
            folder.mkdir(parents=True)
        (folder / f"{number:06}{extension}").write_bytes(os.urandom(size))
    return root
