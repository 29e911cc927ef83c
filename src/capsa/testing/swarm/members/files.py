"""Store test files during a membership run, and check that their owners can read them at the end."""

from __future__ import annotations

from collections import defaultdict
from itertools import count
from typing import Final

from msgspec import Struct

from capsa.client.scan.jobs import PutOptions
from capsa.core.ids import OwnerId
from capsa.errors import CapsaError
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.members.cluster import Cluster
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient

_OPTIONS: Final = PutOptions(wait=False)


class File(Struct, frozen=True):
    """A test file whose put was acknowledged."""

    home: str
    data: bytes
    sequence: int
    """The sequence number of the writing computer's newest catalog head after the put."""


class Files:
    """The model of all owners' acknowledged files."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._numbers = count(1000)
        self.stored: defaultdict[OwnerId, dict[str, File]] = defaultdict(dict)

    async def put(self, home: str, size: int) -> bool:
        """Store a new file from a computer, and return whether the put was acknowledged."""
        cluster, number = self._cluster, next(self._numbers)
        if not cluster.runs(home):
            return False
        path, data, done = f"{home} kanarie {number}", content(number, size), False

        async def work(client: SimulatedClient) -> None:
            nonlocal done
            [stored] = await client.put({path: data}, _OPTIONS)
            if stored.error is None:
                done = True
                sequence = cluster.promises.newest_of(cluster.device(home))
                self.stored[cluster.owner(home)][path] = File(home, data, sequence)

        await cluster.grid.attempt(home, work)
        return done

    async def check(self, home: str, seen_by_all: dict[str, int]) -> None:
        """Check that a computer can read all of its owner's files that it can know of.

        `seen_by_all` maps each excluded or rolled-back computer to its newest catalog head that all others received.
        Later files of such a computer may be missing.
        """
        files = self.stored[self._cluster.owner(home)]

        async def work(client: SimulatedClient) -> None:
            views = await (await client.files.catalog.contents()).look_up_all(sorted(files))
            for path, file in files.items():
                if file.sequence > seen_by_all.get(file.home, file.sequence):
                    continue
                current = views[path].current if path in views else None
                if current is None:
                    violated(Invariant.READS_BACK, f"{home} does not find {path}")
                if await client.get(current.cap) != file.data:
                    violated(Invariant.RIGHT_BYTES, f"{path} at {home}")

        outcome = await self._cluster.grid.attempt(home, work)
        if isinstance(outcome, CapsaError):
            violated(Invariant.READS_BACK, f"{home} cannot read what it has: {outcome!r}")
