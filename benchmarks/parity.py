"""What parity adds to the CPU time and the size of a first backup to a disk.

    python -m benchmarks.parity [--size 1GB] [--repeat 5] [--folder DIR]

Exits with status 1 if the median ratio of the CPU times exceeds the goal.
"""

from __future__ import annotations

import argparse
import statistics
import tempfile
from pathlib import Path
from typing import Final

from benchmarks import ground
from benchmarks.processes import FailedError, Finished, run, telling_failures
from benchmarks.telling import load, mb, tell
from capsa.core.text.quantities import parse_size
from capsa.frontends.cli.demo.processes import command
from capsa.frontends.cli.exits import Exit

RATIO_MAX: Final = 1.15
_FILE_SIZE: Final = 4_000_000


def back_up(source: Path, parity: str, local_copy: str) -> tuple[Finished, int]:
    """Back up to a new target from a new data directory; return the process, and the bytes of objects and sidecars."""
    with ground.room(source.parent / "run") as folder:
        home, disk = folder / "home", folder / "disk"
        disk.mkdir()
        run(command(home, "init", "--no-passphrase"))
        run(command(home, "target", "add", str(disk), "--parity", parity))
        backup = command(home, "backup", str(source), "--to", str(disk), "--local-copy", local_copy)
        done = run(backup, accepted=(Exit.DONE, Exit.FEWER_COPIES))  # the target shares its disk with the files
        objects, sidecars = (list(disk.glob(f"*/*/*/{name}/*")) for name in ("segments", "parity"))
        if len(sidecars) != (len(objects) if parity == "on" else 0):
            raise FailedError(f"With parity {parity}, {len(objects)} objects have {len(sidecars)} sidecars.")
        return done, sum(path.stat().st_size for path in (*objects, *sidecars))


def compare(source: Path, local_copy: str, repeat: int) -> float:
    """Print the figures of pairs of backups, and return the median ratio of their CPU times."""
    ratios = []
    for turn in range(repeat):
        order = ("on", "off") if turn % 2 else ("off", "on")  # so that neither always finds the caches warm
        results = {parity: back_up(source, parity, local_copy) for parity in order}
        (on, size_on), (off, size_off) = results["on"], results["off"]
        ratios.append(on.cpu.total / off.cpu.total)
        tell(
            {
                "local_copy": local_copy,
                "cpu_seconds": {name: round(done.cpu.total, 2) for name, (done, _) in results.items()},
                "peak_mb": {name: mb(done.peak_bytes) for name, (done, _) in results.items()},
                "cpu_ratio": round(ratios[-1], 3),
                "size_ratio": round(size_on / size_off, 4),
                "load": load(),
            }
        )
    return statistics.median(ratios)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--size", type=parse_size, default="1GB")
    parser.add_argument("--repeat", type=int, default=5)
    parser.add_argument("--folder", type=Path, default=tempfile.gettempdir())
    options = parser.parse_args()
    with telling_failures():
        ground.check(options.folder, 4 * options.size)
        with tempfile.TemporaryDirectory(dir=options.folder) as folder:
            ground.make_files(source := Path(folder, "files"), max(1, options.size // _FILE_SIZE), _FILE_SIZE)
            ratios = {local_copy: compare(source, local_copy, options.repeat) for local_copy in ("yes", "no")}
        tell({"median_cpu_ratio_by_local_copy": {name: round(ratio, 3) for name, ratio in ratios.items()}})
        if max(ratios.values()) > RATIO_MAX:
            raise FailedError(f"A backup with parity takes more than {RATIO_MAX} times the CPU time.")


if __name__ == "__main__":
    main()
