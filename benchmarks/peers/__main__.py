"""capsa and other systems do the same work, one after the other, beside what the machine itself does.

    python -m benchmarks.peers [--only NAME …] [--repeat N] [--size 1GiB] [--files 1000] [--json] [--folder DIR]
        [--tools DIR]

Each runs as real processes that keep four copies. Prints one Markdown table, or one JSON document, of medians. Whatever
cannot be installed or started, is too slow, or gives back other bytes has a row that says so.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from benchmarks import ground
from benchmarks.peers.capsa import CAPSA
from benchmarks.peers.comparison import compare
from benchmarks.peers.garage import GARAGE
from benchmarks.peers.kubo import KUBO
from benchmarks.peers.seaweedfs import SEAWEEDFS
from benchmarks.peers.syncthing import SYNCTHING
from benchmarks.peers.table import document, markdown
from benchmarks.peers.tahoe import TAHOE
from benchmarks.peers.workload import Workload
from benchmarks.processes import telling_failures
from benchmarks.telling import load, tell
from capsa.core.text.quantities import parse_size

PEERS = {peer.facts.name.lower(): peer for peer in (CAPSA, TAHOE, KUBO, SEAWEEDFS, GARAGE, SYNCTHING)}
_SMALL_SIZE = 16 * 1024
_SIZES_OF_ROOM = 12
_ROOM_OF_TOOLS = 10**9


def _options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.peers", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--only", choices=PEERS, action="append", help="a system to measure; may be repeated (all)")
    parser.add_argument("--repeat", type=int, default=1, help="runs that medians are taken of (1)")
    parser.add_argument("--size", default="1GiB", help="of the large file (1GiB)")
    parser.add_argument("--files", type=int, default=1000, help="small files, of 16 KiB (1000)")
    parser.add_argument("--json", action="store_true", help="print a JSON document instead of a table")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    parser.add_argument(
        "--tools", type=Path, help="where the others are found or installed, and stay (a folder that is removed)"
    )
    return parser.parse_args(arguments)


def main() -> None:
    """Run the comparison; ends with 1 and a sentence if the ground is not as it must be."""
    options = _options(sys.argv[1:])
    with telling_failures():
        size = parse_size(options.size)
        ground.check(options.folder, _SIZES_OF_ROOM * size + _ROOM_OF_TOOLS)
        began = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        about = {"began": began, "cores": os.cpu_count(), "load": load(), "bytes": size, "files": options.files}
        peers = [PEERS[name] for name in options.only or PEERS]
        with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as name:
            folder = Path(name).absolute()
            workload = Workload(folder / "large", folder / "small")
            ground.make_file(workload.large, size)
            ground.make_files(workload.small, options.files, _SMALL_SIZE)
            rows = compare(peers, options.repeat, workload, folder, (options.tools or folder / "tools").absolute())
        if options.json:
            tell({**about, "runs": options.repeat, "rows": [document(row) for row in rows]})
        else:
            print(markdown(rows))


if __name__ == "__main__":
    main()
