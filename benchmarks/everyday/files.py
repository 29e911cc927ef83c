"""Store, fetch, list, copy, move and remove files through each interface of a cluster, and through the peers' S3."""

from __future__ import annotations

import asyncio
import math
import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import fsspec

from benchmarks import ground
from benchmarks.everyday import inputs
from benchmarks.everyday.inputs import FOLDER, LARGE, SMALL, Input
from benchmarks.everyday.interface import Interface, NotOfferedError
from benchmarks.everyday.local_interfaces import COMMAND, Command, Fsspec, Python
from benchmarks.everyday.table import BEFORE, Cell, Cost, Goal, Table
from benchmarks.everyday.web_interfaces import ApiClient, S3Client, WebDavClient
from benchmarks.peers.peer import COPIES
from benchmarks.processes import FailedError
from benchmarks.s3_servers import systems
from benchmarks.s3_servers.client import Api, Dav
from benchmarks.storage_cluster import SERVER_SETTINGS, cluster, make_bucket, s3_of
from capsa.api import Client
from capsa.api.web.endpoint import read_token, saved_address

INPUTS = (SMALL, LARGE, FOLDER)
COLUMNS = (COMMAND, "Python", "fsspec", "S3", "WebDAV", "HTTP", BEFORE, "SeaweedFS", "Garage")
COLUMNS_WITH_BEFORE = ("S3", BEFORE, "SeaweedFS", "Garage")
"""The columns that compare two versions fairly. The other interfaces would fill the catalog of only one of them."""
GOALS = (
    Goal(Cell("store", FOLDER, "fsspec"), Cell("store", FOLDER, COMMAND), 4),
    Goal(Cell("fetch", FOLDER, "fsspec"), Cell("fetch", FOLDER, COMMAND), 4),
    Goal(Cell("store", SMALL, "S3"), Cell("store", SMALL, BEFORE), 0.8),
    Goal(Cell("remove", SMALL, "S3"), Cell("store", SMALL, "S3"), 1.2),
    Goal(Cell("copy", SMALL, "S3"), Cell("store", SMALL, "S3"), 1.2),
    Goal(Cell("store", FOLDER, "S3"), Cell("store", FOLDER, "SeaweedFS"), 1, "time"),
    Goal(Cell("read again", LARGE, "S3"), Cell("read again", LARGE, "SeaweedFS"), 1 / 1.2, "time"),
)

_SMALL_FILES = 50
_SMALL_FILES_BY_COMMAND = 5
_LARGE_SIZE = 256_000_000
_FOLDER_FILES = 2000
_LOOK_SECONDS = 0.6
_IDLE_SHARE = 0.05
"""A system counts as idle while it uses less than this share of a core."""
_LOOKS_MAX = 20
_PEERS = {"SeaweedFS": systems.of_seaweedfs, "Garage": systems.of_garage}


def measure(
    table: Table,
    room: Path,
    *,
    columns: Sequence[str],
    names: Sequence[str],
    scale: float,
    tools: Path,
    before: Path | None,
) -> None:
    """Take one turn on new servers. `columns` selects the interfaces, and `names` the inputs."""
    with ExitStack() as running:
        interfaces = list(running.enter_context(_capsa(room / "capsa")))
        if before is not None:
            interfaces.append(running.enter_context(_earlier_capsa(room / BEFORE, before)))
        for name in (one for one in _PEERS if one in columns):
            [peer] = running.enter_context(_PEERS[name](room / name, tools))
            interfaces.append(S3Client(name, peer.pids, peer.endpoint))
        interfaces = [one for one in interfaces if one.name in columns]
        # The first use of an interface also pays for its imports and connections.
        for interface in interfaces:
            with ground.room(room / "input") as folder:
                interface.prepare(path := f"first-{interface.name}")
                interface.store(inputs.small_files(folder / "files", 2), path)
        for name in names:
            for interface in interfaces:
                with ground.room(room / "input") as folder:
                    _measure_input(table, interface, _make_input(name, interface, folder / "files", scale))


@contextmanager
def _capsa(folder: Path) -> Iterator[Sequence[Interface]]:
    folder.mkdir()
    with cluster(folder, f'{SERVER_SETTINGS}dav = "127.0.0.1:0"\nhttp = "127.0.0.1:0"\n', hosts=COPIES) as hosts:
        home, pids, s3 = hosts[0].home, [host.pid for host in hosts].copy, s3_of(hosts[0])
        asyncio.run(make_bucket(s3))
        key = home.ask("access", "add", "drive", "--all-folders", "--can", "read,add,delete")
        files = fsspec.filesystem("capsa", home=home.root, skip_instance_cache=True)
        with Client(home.root) as client, closing(files):
            yield (
                Command(pids, home),
                Python(pids, client),
                Fsspec(pids, files),
                S3Client("S3", pids, s3),
                WebDavClient("WebDAV", pids, Dav(urlsplit(key["dav"]).netloc, key["id"], key["secret"])),
                ApiClient("HTTP", pids, Api(urlsplit(saved_address(home.root)).netloc, read_token(home.root))),
            )


@contextmanager
def _earlier_capsa(folder: Path, program: Path) -> Iterator[Interface]:
    folder.mkdir()
    with cluster(folder, SERVER_SETTINGS, (str(program),), hosts=COPIES) as hosts:
        asyncio.run(make_bucket(s3 := s3_of(hosts[0])))
        yield S3Client(BEFORE, [host.pid for host in hosts].copy, s3)


def _make_input(name: str, interface: Interface, folder: Path, scale: float) -> Input:
    if name == LARGE:
        return inputs.large_file(folder, math.ceil(_LARGE_SIZE * scale))
    if name == FOLDER:
        return inputs.source_folder(folder, math.ceil(_FOLDER_FILES * scale))
    count = _SMALL_FILES_BY_COMMAND if interface.name == COMMAND else _SMALL_FILES
    return inputs.small_files(folder, math.ceil(count * scale))


def _measure_input(table: Table, interface: Interface, given: Input) -> None:
    """Measure each operation once, and check its result."""
    path, copied, moved = (f"{interface.name}-{given.name.split()[0]}{ending}" for ending in ("", "-copied", "-moved"))
    (target := given.folder.with_name(path)).mkdir()
    for folder in () if given.is_folder else (path, copied, moved):
        interface.prepare(folder)

    def take(operation: str, do: Callable[[], object]) -> None:
        # A command that moves little data costs mostly its start, which the section `backups` compares with restic's.
        is_ranked = interface.name != COMMAND or (given.name != SMALL and operation in ("store", "fetch"))
        cost = _cost_of(do, interface, len(given.operands))
        table.add(Cell(operation, given.name, interface.name), cost, is_ranked=is_ranked)

    def fetch() -> None:
        interface.fetch(given, path, target)
        os.sync()

    def check_count(folder: str, expected: int) -> None:
        if (found := interface.count(folder)) != expected:
            raise FailedError(f"{interface.name} lists {found} files in {folder}, and not {expected}.")

    take("store", partial(interface.store, given, path))
    take("fetch", fetch)
    given.check_fetched(target)
    if given.is_folder:
        take("list", partial(check_count, path, len(given.files)))
    else:
        with suppress(NotOfferedError):
            take("read again", partial(interface.read, given, path))
    take("copy", partial(interface.copy, given, path, copied))
    with suppress(NotOfferedError):
        take("move", partial(interface.move, given, copied, moved))
        copied = moved
    check_count(copied, len(given.files))
    take("remove", partial(interface.remove, given, path))
    if not given.is_folder:
        check_count(path, 0)


def _cost_of(do: Callable[[], object], interface: Interface, count: int) -> Cost:
    """Return the cost of one of `count` operations. Its CPU time includes what the servers do until they are idle."""
    os.sync()
    cpu_before, began = interface.cpu_seconds(), time.perf_counter()
    do()
    seconds = time.perf_counter() - began
    cpu_after = interface.cpu_seconds()
    for _ in range(_LOOKS_MAX):
        time.sleep(_LOOK_SECONDS)
        if (cpu_now := interface.cpu_seconds()) - cpu_after < _IDLE_SHARE * _LOOK_SECONDS:
            break
        cpu_after = cpu_now
    return Cost(seconds / count, (cpu_after - cpu_before) / count)
