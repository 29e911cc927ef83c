"""What repair, audits and verification cost a `put` while nothing is wrong.

    python -m benchmarks.upkeep [--size 1GiB] [--files 5000] [--repeat 4] [--folder DIR]

Two networks of five nodes run side by side, one of them without these tasks. They take turns at storing the same files.
Prints the medians of the ratios, with the tasks to without: of CPU seconds, and of time, which says little on a busy
machine.
"""

from __future__ import annotations

import argparse
import statistics
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from benchmarks import ground
from benchmarks.measuring import Measured, measured
from benchmarks.network import HOLDERS, Network, check_durable, network
from benchmarks.processes import telling_failures
from benchmarks.telling import load, tell
from benchmarks.workloads.small import FILE_SIZE, make_tree
from capsa.core.text.quantities import parse_size
from capsa.node.store.scrubber import FIRST_SECONDS

_WITHOUT: Final = "benchmarks.upkeep.without"


def _sources(folder: Path, size: int, files: int) -> Iterator[tuple[str, Path]]:
    """Make new content, as what is stored already costs less."""
    ground.make_file(folder / "large", size)
    yield "large", folder / "large"
    yield "small", make_tree(folder / "small", files, FILE_SIZE)


def _put(net: Network, source: Path) -> Measured:
    return measured(net, lambda: net.home.home.run("put", "-r", "--new-version", source, check=check_durable))


def compare(
    folder: Path, size: int, files: int, repeat: int, *, idle_seconds: float = FIRST_SECONDS
) -> dict[str, list[tuple[float, float]]]:
    """Return, for the large file and the small ones, the ratios of CPU seconds and of time of each turn.

    The nodes do nothing for `idle_seconds` first: by default until scrubbing has begun.
    """
    ratios: dict[str, list[tuple[float, float]]] = {"large": [], "small": []}
    with ExitStack() as stack:
        usual = stack.enter_context(network(folder / "usual", HOLDERS))
        without = stack.enter_context(network(folder / "without", HOLDERS, module=_WITHOUT))
        with ground.room(folder / "sources") as room:  # the first put finds nothing warm
            for net in (usual, without):
                _put(net, make_tree(room / net.home.home.root.parent.name, files, FILE_SIZE))
        time.sleep(idle_seconds)
        for turn in range(repeat):
            with ground.room(folder / "sources") as room:
                for name, source in _sources(room, size, files):
                    order = (usual, without) if turn % 2 else (without, usual)  # the second has an easier start
                    done = {id(net): _put(net, source) for net in order}
                    one, other = done[id(usual)], done[id(without)]
                    ratio = one.cpu.total / other.cpu.total, one.done.seconds / other.done.seconds
                    ratios[name].append(ratio)
                    tell({"put": name, "cpu": round(ratio[0], 3), "time": round(ratio[1], 3), "load": load()})
    return ratios


def main(arguments: Sequence[str] | None = None) -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.upkeep", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--size", type=parse_size, default="1GiB", help="of the large file (1GiB)")
    parser.add_argument("--files", type=int, default=5000, help="number of small files (5000)")
    parser.add_argument("--repeat", type=int, default=4, help="turns of each network, an even number (4)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args(arguments)
    content = options.size + options.files * FILE_SIZE
    ground.check(options.folder, (2 * (HOLDERS + 1) * options.repeat + 1) * content)
    with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as room:
        ratios = compare(Path(room), options.size, options.files, options.repeat)
    for name, of_turns in ratios.items():
        cpu, seconds = (statistics.median(ratio) for ratio in zip(*of_turns, strict=True))
        print(f"put, {name}: {cpu:.2f} times the CPU seconds, {seconds:.2f} times the time")


if __name__ == "__main__":
    with telling_failures():
        main()
