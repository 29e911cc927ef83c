"""The last phase of some runs: writes never pause while hosts run full, hand their data over, and are added."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from typing import Final

from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.servers.deletions import DeletionWatch
from capsa.testing.swarm.servers.plans import GrowthEvent
from capsa.testing.swarm.servers.steady_client import SteadyClient
from capsa.testing.world.disk import DISK_SIZE

_FIRST_WRITES: Final = 2
"""The number of files that each host stores before the first host runs full."""
_EVENT_SECONDS: Final = (0.0, 1.0, 8.0, 20.0)
"""The choices for the time between two events. Hosts that run full at the same time move the same blocks at once."""


class GrowthTrial:
    """Checks that no block loses a copy while hosts with `offload_when_full` run full, whatever happens to them."""

    def __init__(self, servers: Servers, copies: int, done: Counter[str]) -> None:
        self._servers = servers
        self._done = done
        self._rng = servers.world.rng
        self._watch = DeletionWatch(servers.grid, copies=1 + copies)
        self._client = SteadyClient(servers, "growth")

    async def run(self, events: Sequence[GrowthEvent]) -> None:
        """Turn the setting on, and keep writing through the events; raise a `ViolationError` if a copy is lost."""
        servers = self._servers
        for home in servers.homes:
            self._watch.watch(home)
        await servers.offload_when_full()
        for home in servers.homes * _FIRST_WRITES:
            await self._client.write(home)
        async with self._client.writing():
            for event in events:
                servers.world.trace.note("act", event)
                await self._let_happen(event)
                self._done[event] += 1
                await asyncio.sleep(self._rng.choice(_EVENT_SECONDS))
        servers.split()
        for home in servers.homes:
            servers.host(home).disk.capacity = DISK_SIZE
            if not servers.host(home).running:
                servers.start(home)
        await servers.settle()
        await servers.catch_up()
        await self._client.check_files(self._rng.choice(servers.homes))
        self._done["copy deleted by a full host"] += self._watch.deleted.total()

    async def _let_happen(self, event: GrowthEvent) -> None:
        servers, home = self._servers, self._rng.choice(self._servers.homes)
        match event:
            case GrowthEvent.CROWD:
                for full in self._rng.sample(servers.homes, self._rng.randint(1, len(servers.homes) - 1)):
                    servers.set_free_space(full, self._rng.uniform(0.12, 0.18))
            case GrowthEvent.ADD:
                added = servers.add_host(via=home)
                # The node has not been created yet, because its task has not run.
                self._watch.watch(added)
                servers.split(*servers.cut_off)
            case GrowthEvent.SPLIT:
                servers.split(*self._rng.sample(servers.homes, self._rng.randrange(2)))
            case GrowthEvent.POWER if servers.host(home).running:
                await servers.cut_power(home)
            case GrowthEvent.POWER:
                servers.start(home)
