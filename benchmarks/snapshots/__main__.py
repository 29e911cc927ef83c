"""What snapshots of many files cost: the first, one more, looking back, comparing, and forgetting.

    python -m benchmarks.snapshots [--files 1e5,1e6] [--folder DIR]

For each number of files, a JSON line for each step, made by a process of its own beside a real node: processor time and
the largest memory of both, and time. The reference is reading the whole catalog: `of_scan` is the share of its
processor time. The start of a command (0.2 s) is left out.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from typing import Any

import capsa
from benchmarks.processes import Home, node, telling_failures
from benchmarks.snapshots.steps import STEPS, run_step
from benchmarks.telling import mb, tell


def measure(folder: Path, files: int, told: Callable[[dict[str, Any]], None]) -> None:
    """Fill a catalog, and make, read and forget snapshots of it."""
    capsa.create_home(folder / "home", copies=0)
    scanned = 0.0
    with (
        node(Home("home", folder / "home")) as home,
        ProcessPoolExecutor(1, get_context("spawn"), max_tasks_per_child=1) as pool,
    ):
        for step in STEPS:
            home.forget_peak()
            before = home.cpu
            figures = pool.submit(run_step, folder / "home", step, files).result()
            cpu = figures["cpu_seconds"] + (home.cpu - before).total
            scanned = cpu if step == "scan" else scanned
            share = {"of_scan": round(cpu / scanned, 3)} if scanned else {}
            memory = {"node_mb": mb(home.peak_bytes)}
            told({"files": files, "measured": step, **figures, "cpu_seconds": round(cpu, 2), **memory, **share})


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.snapshots", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--files", default="1e5,1e6", help="how many, several catalogs (1e5,1e6)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="takes 1 KB a file (/var/tmp)")
    options = parser.parse_args()
    for files in (int(float(word)) for word in options.files.split(",")):
        with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
            measure(Path(folder), files, tell)


if __name__ == "__main__":
    with telling_failures():
        main()
