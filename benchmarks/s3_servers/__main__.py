"""Measure one system after the other, and print a line for each figure."""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import re
import shutil
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from functools import partial
from itertools import count
from pathlib import Path

from benchmarks import ground
from benchmarks.processes import FailedError, telling_failures
from benchmarks.s3_servers import systems
from benchmarks.s3_servers.client import BUCKET, S3, Line, connect, spread
from benchmarks.s3_servers.systems import System
from capsa.api import Client, NewFile
from capsa.core.batches import batched

SECTIONS = ("large", "removed", "crowd", "million")
_SMALL = 4000
_PART = 8 * 1024 * 1024
_PARTS_AT_ONCE = 10
"""As the AWS command and boto3 have them."""
_CHANCE = random.Random(1)


def _names(folder: str) -> Iterator[str]:
    """Yield keys in no order, as restic and DVC have them: each new one changes another page of the catalog."""
    return (f"{folder}/{_CHANCE.getrandbits(64):016x}" for _ in count())


def _for[T](seconds: float, items: Iterator[T]) -> Iterator[T]:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield next(items)


async def _put_small(line: Line, key: str) -> None:
    await line.ask("PUT", key, os.urandom(_SMALL))


async def _rate[T](
    system: System, what: str, lines: int, items: Iterator[T], do: Callable[[Line, T], Awaitable[object]]
) -> None:
    cpu, began = system.cpu_seconds(), time.perf_counter()
    done = await spread(system.endpoint, lines, items, do)
    seconds, used = time.perf_counter() - began, system.cpu_seconds() - cpu
    _tell(system, f"{what}, {lines} at once", f"{done / seconds:,.1f} a second, {1000 * used / done:.2f} CPU-ms")


def _tell(system: System, what: str, figure: str) -> None:
    print(f"{system.name:12} {what:46} {figure}", flush=True)


async def _fill(system: System, keys: Sequence[str], size: int = _SMALL) -> None:
    if isinstance(system.endpoint, S3):
        await spread(system.endpoint, 128, sorted(keys), lambda line, key: line.ask("PUT", key, os.urandom(size)))
        return
    assert system.node is not None
    with Client(system.node.home.root) as client:
        for some in batched(sorted(keys), 1000):
            client.write_several([NewFile(f"{BUCKET}/{key}", os.urandom(size)) for key in some])


async def _read(system: System, keys: Sequence[str], seconds: float, among: str) -> None:
    drawn = (_CHANCE.choice(keys) for _ in count())
    await spread(system.endpoint, 16, _for(seconds / 2, drawn), lambda line, key: line.ask("HEAD", key))
    for method in ("GET", "HEAD"):
        for lines in (1, 16):
            await _rate(
                system,
                f"{method} among {among}",
                lines,
                _for(seconds, drawn),
                lambda line, key, m=method: line.ask(m, key),
            )
    listings = _for(seconds, (keys[0].partition("/")[0] for _ in count()))
    await _rate(system, f"a listing of 1,000 among {among}", 1, listings, _list)


async def _list(line: Line, folder: str) -> bytes:
    return await line.ask("GET", "", query={"list-type": "2", "prefix": f"{folder}/"})


async def million(servers: Sequence[System], options: argparse.Namespace) -> None:
    """Reads among many keys, which are stored in their order."""
    names = _names("many")
    keys = sorted(next(names) for _ in range(options.many))
    await _fill(servers[-1], keys, 16)
    await _fill(servers[0], read := _CHANCE.sample([f"{key}.4k" for key in keys], options.keys))
    for system in servers:
        await _read(system, read, options.seconds, f"{len(keys):,}")


async def removed(servers: Sequence[System], options: argparse.Namespace) -> None:
    """A listing of a folder whose keys were all removed, while a program goes on to make and remove one."""
    system, names = servers[0], _names("locks")
    keys = sorted(next(names) for _ in range(options.removed))
    await _fill(system, keys, 16)
    async with connect(system.endpoint) as line:
        for some in batched(keys, 1000):
            objects = "".join(f"<Object><Key>{key}</Key></Object>" for key in some)
            await line.ask("POST", "", f"<Delete>{objects}</Delete>".encode(), {"delete": ""})
    await _settle(system)
    what = f"a listing after {len(keys):,} removals"
    await _rate(system, f"the first {what[2:]}", 1, iter(["locks"]), _list)
    await _rate(system, what, 1, _for(options.seconds, ("locks" for _ in count())), _list)

    async def as_restic(line: Line, key: str, listings: int) -> None:
        await _put_small(line, key)
        await line.ask("DELETE", key)
        for _ in range(listings):
            await _list(line, "locks")

    for listings, words in ((0, "a lock made and removed there"), (1, "the same with a listing")):
        await _rate(system, words, 1, _for(options.seconds, names), partial(as_restic, listings=listings))


async def _settle(system: System) -> None:
    """Wait until the nodes have done what was left to do."""
    while True:
        before = system.cpu_seconds()
        await asyncio.sleep(1)
        if system.cpu_seconds() - before < 0.05:
            return


async def large(servers: Sequence[System], options: argparse.Namespace) -> None:
    """One large object in parts, and back in ranges, with a file on either side; for capsa, also by its commands."""
    system, source, target = servers[0], options.room / "source", options.room / "target"
    numbers, size = range(1, options.size // _PART + 1), options.size // _PART * _PART

    async def put(key: str) -> None:
        async with connect(system.endpoint) as line:
            found = re.search(
                "<UploadId>(.*)</UploadId>", (await line.ask("POST", key, query={"uploads": ""})).decode()
            )
        upload, etags = {"uploadId": found[1] if found else ""}, {}

        async def send(line: Line, number: int) -> None:
            data = os.pread(file.fileno(), _PART, (number - 1) * _PART)
            await line.ask("PUT", key, data, {**upload, "partNumber": str(number)})
            etags[number] = line.etag

        with source.open("rb") as file:
            await spread(system.endpoint, _PARTS_AT_ONCE, numbers, send)
        parts = "".join(f"<Part><PartNumber>{one}</PartNumber><ETag>{etags[one]}</ETag></Part>" for one in numbers)
        async with connect(system.endpoint) as line:
            end = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
            if b"<Error>" in (answer := await line.ask("POST", key, end.encode(), upload)):
                raise FailedError(answer.decode())

    async def get(key: str) -> None:
        async def fetch(line: Line, number: int) -> None:
            start = (number - 1) * _PART
            data = await line.ask("GET", key, headers=f"range:bytes={start}-{start + _PART - 1}\r\n")
            await asyncio.to_thread(write, data, start)

        def write(data: bytes, start: int) -> None:
            os.pwrite(file.fileno(), data, start)
            os.posix_fadvise(file.fileno(), start, _PART, os.POSIX_FADV_DONTNEED)  # the disk begins, as in `capsa get`

        with target.open("wb") as file:
            await spread(system.endpoint, _PARTS_AT_ONCE, numbers, fetch)
            os.fsync(file.fileno())

    ways: dict[str, Callable[[], Awaitable[object]]] = {
        "in parts": partial(put, "large"),
        "back": partial(get, "large"),
    }
    if system.node is not None:
        ways["by capsa put"] = partial(asyncio.to_thread, system.node.home.run, "put", source)
        ways["back by capsa get"] = partial(asyncio.to_thread, system.node.home.run, "get", "source", "-o", target)
    for name, do in ways.items():
        if not name.startswith("back"):
            ground.make_file(source, size)
        os.sync()
        await _settle(system)
        cpu, began = system.cpu_seconds(), time.perf_counter()
        await do()
        seconds, used = time.perf_counter() - began, system.cpu_seconds() - cpu
        _tell(system, f"{size / 2**30:g} GiB {name}", f"{size / seconds / 1e6:.0f} MB/s, {used:.1f} CPU-s in the nodes")
        if name.startswith("back"):
            ground.check_whole(source, target)
            target.unlink()
            source.unlink()


async def crowd(servers: Sequence[System], options: argparse.Namespace) -> None:
    """The memory of the node while 128 objects of 8 MiB come at once."""
    system, names = servers[0], _names("crowd")
    assert system.node is not None
    system.node.forget_peak()
    await spread(
        system.endpoint,
        128,
        [next(names) for _ in range(128)],
        lambda line, key: line.ask("PUT", key, os.urandom(_PART)),
    )
    _tell(system, "128 uploads of 8 MiB at once", f"{system.node.peak_bytes / 1e6:.0f} MB in the node")


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.s3_servers", description="Compare S3 with other systems."
    )
    parser.add_argument("sections", nargs="*", metavar="SECTION", help=f"of {', '.join(SECTIONS)} (all but the last)")
    parser.add_argument("--only", action="append", help="a system: capsa, Garage or SeaweedFS")
    parser.add_argument("--keys", type=int, default=10_000, help="keys that the section million reads")
    parser.add_argument("--many", type=int, default=1_000_000, help="keys of the section million")
    parser.add_argument("--removed", type=int, default=100_000, help="keys of the section removed")
    parser.add_argument("--size", type=int, default=2**30, help="bytes of the large object")
    parser.add_argument("--seconds", type=float, default=3.0, help="for each rate of requests (3)")
    parser.add_argument("--tools", type=Path, default=Path("/var/tmp/capsa-peers"), help="where others are installed")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args()
    starts: dict[str, tuple[Callable[[Path], AbstractContextManager[Sequence[System]]], Sequence[str]]] = {
        "capsa": (systems.capsa, SECTIONS),
        "Garage": (partial(systems.of_garage, tools=options.tools), ("large",)),
        "SeaweedFS": (partial(systems.of_seaweedfs, tools=options.tools), ("large",)),
    }
    sections = {"large": large, "removed": removed, "crowd": crowd, "million": million}
    with telling_failures(), tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as room:
        ground.check(options.folder, 12 * options.size)
        options.room = Path(room)
        for section in options.sections or SECTIONS[:-1]:
            for name, (start, offered) in starts.items():
                if section in offered and name in (options.only or starts):
                    with start(options.room / name) as servers:
                        asyncio.run(sections[section](servers, options))
                    shutil.rmtree(options.room / name)


if __name__ == "__main__":
    main()
