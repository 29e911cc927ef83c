"""A client that keeps storing small files on any host while copies are moved and deleted."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from capsa.api.copies.verification import verify_copies
from capsa.runtime import TaskGroup
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.violations import Invariant, violated

_SIZE: Final = 3_000
_PAUSE_SECONDS_MAX: Final = 12.0
_REPEATED_SHARE: Final = 0.25
"""The share of the writes whose content an earlier write has stored, so that several hosts claim the same blocks."""


class SteadyClient:
    """Stores new files in a folder, and checks in the end that they are all there."""

    def __init__(self, servers: Servers, folder: str) -> None:
        self._servers = servers
        self._folder = folder
        self._rng = servers.world.rng
        self._acknowledged: dict[str, bytes] = {}
        self._repeated = set[bytes]()
        self._writes = 0
        self._is_over = False

    @asynccontextmanager
    async def writing(self) -> AsyncIterator[None]:
        """Keep writing for as long as the context lasts."""
        async with TaskGroup() as group:
            group.create_task(self._keep_writing())
            try:
                yield
            finally:
                self._is_over = True

    async def _keep_writing(self) -> None:
        while not self._is_over:
            await self.write(self._rng.choice(self._servers.homes))
            await asyncio.sleep(self._rng.uniform(0.0, _PAUSE_SECONDS_MAX))

    async def write(self, home: str) -> None:
        """Try to store a file on a host."""
        self._writes += 1
        is_repeated = self._acknowledged and self._rng.random() < _REPEATED_SHARE
        data = self._rng.choice([*self._acknowledged.values()]) if is_repeated else self._rng.randbytes(_SIZE)
        if is_repeated:
            self._repeated.add(data)
        path = f"{self._folder}/{self._writes}"
        outcome = await self._servers.run(home, lambda client: client.put({path: data}))
        if isinstance(outcome, list) and outcome[0].error is None:
            self._acknowledged[path] = data

    def unique_paths(self) -> list[str]:
        """Return the acknowledged files whose content was written only once."""
        return [path for path, data in self._acknowledged.items() if data not in self._repeated]

    async def check_files(self, home: str) -> None:
        """Raise a `ViolationError` unless a host reads every acknowledged file, and finds all its copies."""
        for path, data in self._acknowledged.items():
            if await self._servers.grid.get_path(home, path) != data:
                violated(Invariant.READS_BACK, f"{home} does not read {path}")
        if lacking := list((await self._servers.command(home, verify_copies)).lacking):
            violated(Invariant.REPLICATED, f"{home} misses copies of {lacking}")
