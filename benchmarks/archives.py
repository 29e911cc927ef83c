"""A folder as a ZIP archive beside `capsa get -r`: `python -m benchmarks.archives [--scale 1] [--turns 3]`.

One node backs up, one holds a copy, and a third, of the same owner, fetches all from these. `unzip` tests the archive.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sysconfig
import tempfile
import time
from pathlib import Path

from benchmarks import ground
from benchmarks.http import Site
from benchmarks.network import Network, network
from benchmarks.processes import telling_failures


def _sources(folder: Path, scale: int) -> None:
    for number in range(4 * scale):  # Python's own library
        unwanted = shutil.ignore_patterns("*-packages", "config-*")
        shutil.copytree(sysconfig.get_path("stdlib"), folder / str(number), ignore=unwanted)


def _photos(folder: Path, scale: int) -> None:
    for number in range(150 * scale):
        (folder / f"{number}.jpg").write_bytes(os.urandom(2_000_000 + number % 7 * 500_000))


def _film(folder: Path, scale: int) -> None:
    ground.make_file(folder / "film.mkv", scale * 512 * 1024**2)


KINDS = {"sources": _sources, "photos": _photos, "film": _film}


def measure(net: Network, source: Path, turns: int) -> None:
    """Print a line for a folder, which is deleted."""
    sizes = [path.stat().st_size for path in source.rglob("*") if path.is_file()]
    net.home.home.run("copies", "1")
    net.home.home.run("backup", source)
    shutil.rmtree(source)
    site, target, archive = Site(net.fetcher), source.with_name("got"), source.with_name("got.zip")

    def by_command() -> None:
        net.fetcher.home.run_quietly("get", "-r", source.name, "-o", target)

    def as_archive() -> None:
        site.connect()
        made = json.load(site.ask("POST", "/api/v1/archives", json.dumps({"keys": [source.name]})))
        site.save(f"/api/v1/archives/{made['id']}/zip", archive)

    rates: dict[object, list[float]] = {by_command: [], as_archive: []}
    net.fetcher.forget_peak()
    for _ in range(turns):
        for way in (by_command, as_archive):
            os.sync()
            began = time.perf_counter()
            way()
            rates[way].append(sum(sizes) / (time.perf_counter() - began) / 1e6)
        subprocess.run(["unzip", "-tqq", archive], check=True)
        shutil.rmtree(target)
        archive.unlink()
    command, zipped = map(statistics.median, rates.values())
    print(
        f"{source.name}, {len(sizes):,} files, {sum(sizes) / 1e6:,.0f} MB: get -r {command:.0f} MB/s, "
        f"ZIP {zipped:.0f} MB/s ({zipped / command:.2f}); the node's peak {net.fetcher.peak_bytes / 1e6:.0f} MB",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.archives", description="Time ZIP downloads.")
    parser.add_argument("--kind", action="append", choices=KINDS, help="of folder (all)")
    parser.add_argument("--scale", type=int, default=1, help="times the usual size (1)")
    parser.add_argument("--turns", type=int, default=3, help="of which the median counts (3)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args()
    with telling_failures():
        ground.check(options.folder, 3 * options.scale * 1024**3)
        for kind in options.kind or KINDS:
            with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
                (source := Path(folder, kind)).mkdir()
                KINDS[kind](source, options.scale)
                with network(Path(folder, "homes"), 1) as net:
                    measure(net, source, options.turns)


if __name__ == "__main__":
    main()
