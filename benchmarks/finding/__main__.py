"""What it costs to find a name among all that a catalog ever had, and to add up what is stored.

    python -m benchmarks.finding [--files 1e4,1e6] [--folder DIR]

For each number of files, a JSON line for each step, made by a process of its own: processor time, time, the largest
memory, and the pages of the catalog that were read. The reference is reading the whole catalog, as one had to without
an index: `of_scan` is the share of its processor time. The start of a command (0.2 s) and its node are left out.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from typing import Any

from benchmarks.finding.filling import fill
from benchmarks.finding.searching import STEPS, run_step
from benchmarks.telling import tell


def measure(folder: Path, files: int, told: Callable[[dict[str, Any]], None]) -> None:
    """Fill a catalog, and search it in each way."""
    scanned = 0.0
    with ProcessPoolExecutor(1, get_context("spawn"), max_tasks_per_child=1) as pool:
        pool.submit(fill, folder, files).result()
        for step in STEPS:
            figures = pool.submit(run_step, folder, step).result()
            scanned = scanned or figures["cpu_seconds"]
            told({"files": files, "measured": step, **figures, "of_scan": round(figures["cpu_seconds"] / scanned, 3)})


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.finding", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--files", default="1e4,1e6", help="how many, several catalogs (1e4,1e6)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="takes 350 bytes a file (/var/tmp)")
    options = parser.parse_args()
    for files in (int(float(word)) for word in options.files.split(",")):
        with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
            measure(Path(folder), files, tell)


if __name__ == "__main__":
    main()
