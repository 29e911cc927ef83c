"""The bytes that six simulated servers store a day after three changes: `python -m benchmarks.surplus`."""

from __future__ import annotations

import asyncio
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.api.files.put import write
from capsa.api.members.revoke import revoke
from capsa.client.scan.jobs import PutOptions, ignore_progress
from capsa.core.control.status import Status
from capsa.core.ids import format_id
from capsa.node.settings import Timing
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.servers.surplus import check_green
from capsa.testing.world.world import World, simulate

GOAL: Final = 3.1
"""The most bytes that the hosts may store in the end, for each byte of data."""
_HOSTS: Final = ("n1", "n2", "n3", "n4", "n5", "n6")
_REMOTE_COPIES: Final = 2
_SIZES: Final = (4_000_000, 300_000, 300_000, 20_000)
"""The objects that each host stores at the start."""
_HOUR_SECONDS: Final = 3600.0
_HOURLY_JOBS: Final = ("confirm", "collect", "surplus")


class Measurement(Struct, frozen=True):
    """The state of the cluster at one moment."""

    moment: str
    stored: float
    """The bytes of all blocks on all hosts, for each byte of data."""
    on_disk: float
    """The bytes of all segment files on all hosts, for each byte of data."""


class _Cluster:
    """Servers with three copies of everything, whose slow jobs have a real node's intervals."""

    def __init__(self, world: World, scratch: Path, hour_seconds: float) -> None:
        self._servers = Servers(world, _HOSTS, _REMOTE_COPIES, scratch)
        self._hour_seconds = hour_seconds
        self._data_size = 0
        real, scale = Timing(), hour_seconds / _HOUR_SECONDS
        intervals = {name: scale * getattr(real, name) for name in ("repair_after", *_HOURLY_JOBS)}
        for home in _HOSTS:
            self._servers.grid.change(home, is_server=True)
            self._servers.change_timing(home, **intervals)

    async def fill(self) -> None:
        servers, options = self._servers, PutOptions(needs_holder=True)
        await servers.gather()
        await servers.settle()
        for home in _HOSTS:
            for number, size in enumerate(_SIZES):
                path, data = f"{home}/{number}", servers.world.rng.randbytes(size)
                await servers.command(home, lambda to, p=path, d=data: write(to, p, d, options, ignore_progress))
                self._data_size += size

    async def wait(self, hours: float) -> None:
        await asyncio.sleep(hours * self._hour_seconds)

    async def suffer_outage(self, home: str, hours: float) -> None:
        await self._servers.cut_power(home)
        await self.wait(hours)
        self._servers.start(home)
        await self._servers.settle()

    async def add_host(self) -> None:
        self._servers.add_host(via=_HOSTS[0])
        await self._servers.settle()

    async def replace(self, home: str) -> None:
        await self._servers.cut_power(home)
        await self._servers.settle()
        node = format_id(self._servers.grid.members[home].device.node)
        await self._servers.command(_HOSTS[0], partial(revoke, name=node, now=True))
        await self.add_host()

    async def measure(self, moment: str) -> Measurement:
        servers, stored, on_disk = self._servers, 0, 0
        for home in servers.groups[0]:
            stored += (await servers.grid.run(home, lambda client: client.link.ask(Status()))).size_bytes
            files = servers.host(home).disk.contents()
            on_disk += sum(len(data) for name, data in files.items() if name.startswith("store/segments/"))
        return Measurement(moment, stored / self._data_size, on_disk / self._data_size)

    async def check_health(self) -> None:
        """Raise a `ViolationError` if `status` or `wait` finds anything wrong on any host."""
        await self._servers.catch_up()
        for home in self._servers.groups[0]:
            await self._servers.command(home, check_green)


def measure(
    scratch: Path, *, hour_seconds: float = _HOUR_SECONDS, report: Callable[[Measurement], None] = lambda found: None
) -> Measurement:
    """Take a cluster through an outage, an addition and a replacement, and return its state a day later.

    A smaller `hour_seconds` shortens the story and the nodes' slow jobs alike. `report` gets each state on the way.
    """

    async def main(world: World) -> Measurement:
        cluster = _Cluster(world, scratch, hour_seconds)
        await cluster.fill()
        report(await cluster.measure("at the start"))
        await cluster.suffer_outage("n2", hours=14)
        report(await cluster.measure("after an outage of 14 hours"))
        await cluster.add_host()
        report(await cluster.measure("after an addition"))
        await cluster.replace("n3")
        report(await cluster.measure("after a replacement"))
        await cluster.wait(hours=24)
        report(last := await cluster.measure("a day later"))
        await cluster.check_health()
        return last

    return simulate(main, 1)


def _print(found: Measurement) -> None:
    print(f"{found.moment}: {found.stored:.2f} times the data in blocks, {found.on_disk:.2f} on disk")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        result = measure(Path(folder), report=_print)
    sys.exit(0 if result.stored <= GOAL else 1)
