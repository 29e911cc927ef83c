"""`capsa cluster start` beside the start of one node: `python -m benchmarks.cluster [--turns 7]`.

The cluster starts from nothing, and counts until the command has ended. The single node has its data directory already,
and counts until it says that it is ready. The exit status is 1 if the goal is missed.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import capsa
from capsa.api.cluster.processes import NodeProcess

RATIO_MAX = 10


def time_node(home: Path) -> float:
    """Return the seconds that the first `capsa up` of a data directory takes."""
    capsa.create_home(home)
    began = time.perf_counter()
    with NodeProcess.started(home, "--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0"):
        return time.perf_counter() - began


def time_cluster(folder: Path) -> float:
    """Return the seconds until four new nodes are connected."""
    command = [sys.executable, "-m", "capsa", "--quiet", "cluster", "--dir", str(folder)]
    began = time.perf_counter()
    try:
        subprocess.run([*command, "start"], check=True)
        return time.perf_counter() - began
    finally:
        subprocess.run([*command, "remove", "--yes"], check=True)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.cluster", description="Time the start of a cluster.")
    parser.add_argument("--turns", type=int, default=7, help="of which the median counts (7)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args()
    nodes, clusters = [], []
    for _ in range(options.turns):
        with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
            nodes.append(time_node(Path(folder, "node")))
            clusters.append(time_cluster(Path(folder, "cluster")))
    for name, seconds in (("one node", nodes), ("four connected nodes", clusters)):
        print(f"{name}: {statistics.median(seconds):.2f} s ({min(seconds):.2f} to {max(seconds):.2f})")
    ratio = statistics.median(clusters) / statistics.median(nodes)
    print(f"ratio: {ratio:.1f} (goal: at most {RATIO_MAX})")
    return int(ratio > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
