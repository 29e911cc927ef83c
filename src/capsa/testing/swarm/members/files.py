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
from capsa.testing.swarm.members.cast import Cast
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

    def __init__(self, cast: Cast) -> None:
        self._cast = cast
        self._numbers = count(1000)
        self.stored: defaultdict[OwnerId, dict[str, File]] = defaultdict(dict)

    async def put(self, home: str, size: int) -> bool:
        """Store a new file from a computer, and return whether the put was acknowledged."""
        cast, number = self._cast, next(self._numbers)
        if not cast.runs(home):
            return False
        path, data, done = f"{home} kanarie {number}", content(number, size), False

        async def work(client: SimulatedClient) -> None:
            nonlocal done
            [stored] = await client.put({path: data}, _OPTIONS)
            if stored.error is None:
                done = True
                sequence = cast.promises.newest_of(cast.device(home))
                self.stored[cast.owner(home)][path] = File(home, data, sequence)

        await cast.circle.attempt(home, work)
        return done

    async def check(self, home: str, seen_by_all: dict[str, int]) -> None:
        """Check that a computer can read all of its owner's files that it can know of.

        `seen_by_all` maps each excluded or rolled-back computer to its newest catalog head that all others received.
        Later files of such a computer may be missing.
        """
        files = self.stored[self._cast.owner(home)]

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

        outcome = await self._cast.circle.attempt(home, work)
        if isinstance(outcome, CapsaError):
            violated(Invariant.READS_BACK, f"{home} cannot read what it has: {outcome!r}")
