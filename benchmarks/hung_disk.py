"""Writes through S3 while the disk of one of three hosts hangs: `python -m benchmarks.hung_disk [--seconds 30]`.

The exit status is 1 if the goal is missed.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benchmarks.processes import FailedError, Node, telling_failures
from benchmarks.s3_servers.client import S3, connect
from benchmarks.storage_cluster import cluster, make_bucket, s3_of

RATIO_MAX = 2
_ONSET_SECONDS = 15.0
"""The time after the start of the hang in which writes may still be slow."""
_PAUSE_SECONDS = 0.2
_SIZE = 9000


@contextmanager
def hanging_disk(host: Node) -> Iterator[None]:
    """Let every fsync of a node hang until the context is left."""
    calls = "fsync,fdatasync"
    options = ["-fqq", "-o", os.devnull, "-e", f"trace={calls}", "-e", f"inject={calls}:delay_enter=3600s"]
    with subprocess.Popen(["strace", *options, "-p", str(host.pid)]) as tracer:
        try:
            yield
        finally:
            tracer.kill()


async def time_writes(s3: S3, seconds: float) -> list[float]:
    """Write one object after another for the given time, and return the seconds that each took."""
    durations = []
    end = time.monotonic() + seconds
    async with connect(s3) as line:
        while (began := time.monotonic()) < end:
            await line.ask("PUT", os.urandom(8).hex(), os.urandom(_SIZE))
            durations.append(time.monotonic() - began)
            await asyncio.sleep(_PAUSE_SECONDS)
    return durations


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.hung_disk", description="Time writes past a hung disk.")
    parser.add_argument("--seconds", type=float, default=30.0, help="of writes, before and during the hang (30)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args()
    with (
        telling_failures(),
        tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder,
        cluster(Path(folder)) as (writer, _, sick),
    ):
        s3 = s3_of(writer)
        asyncio.run(make_bucket(s3))
        usual = asyncio.run(time_writes(s3, options.seconds))
        with hanging_disk(sick):
            onset = asyncio.run(time_writes(s3, _ONSET_SECONDS))
            later = asyncio.run(time_writes(s3, options.seconds))
            status = writer.home.ask("status")
        if [one["name"] for one in status["stalled"]] != [sick.home.name]:
            raise FailedError("The status does not name the hung host. Could strace attach to it?")
    for name, seconds in (("usual", usual), (f"first {_ONSET_SECONDS:g} s of the hang", onset), ("later", later)):
        median_ms, longest_ms = 1000 * statistics.median(seconds), 1000 * max(seconds)
        print(f"{name}: median {median_ms:.0f} ms, longest {longest_ms:.0f} ms, {len(seconds)} writes")
    ratio = statistics.median(later) / statistics.median(usual)
    print(f"ratio: {ratio:.2f} (goal: at most {RATIO_MAX})")
    return int(ratio > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
