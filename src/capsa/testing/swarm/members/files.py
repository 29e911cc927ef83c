"""What each owner stored, and must find again."""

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
    """A file that was acknowledged at a home, where this was the number of the newest head then."""

    home: str
    data: bytes
    sequence: int


class Files:
    """The files of all owners, by key."""

    def __init__(self, cast: Cast) -> None:
        self._cast = cast
        self._numbers = count(1000)
        self.stored: defaultdict[OwnerId, dict[str, File]] = defaultdict(dict)

    async def put(self, home: str, size: int) -> bool:
        """Store a new file at a home; whether it was acknowledged."""
        cast, number = self._cast, next(self._numbers)
        if not cast.runs(home):
            return False
        key, data, done = f"{home} kanarie {number}", content(number, size), False

        async def work(client: SimulatedClient) -> None:
            nonlocal done
            [stored] = await client.put({key: data}, _OPTIONS)
            if stored.error is None:
                done = True
                sequence = cast.promises.newest_of(cast.device(home))
                self.stored[cast.owner(home)][key] = File(home, data, sequence)

        await cast.circle.attempt(home, work)
        return done

    async def check(self, home: str, seen_by_all: dict[str, int]) -> None:
        """Check that a home reads all files of its owner, as far as others could know of them.

        `seen_by_all` has, for each home that is no member's any more, the newest of its heads that all others had.
        """
        files = self.stored[self._cast.owner(home)]

        async def work(client: SimulatedClient) -> None:
            views = await (await client.files.catalog.contents()).look_up_all(sorted(files))
            for key, file in files.items():
                if file.sequence > seen_by_all.get(file.home, file.sequence):
                    continue
                current = views[key].current if key in views else None
                if current is None:
                    violated(Invariant.READS_BACK, f"{home} does not find {key}")
                if await client.get(current.cap) != file.data:
                    violated(Invariant.RIGHT_BYTES, f"{key} at {home}")

        outcome = await self._cast.circle.attempt(home, work)
        if isinstance(outcome, CapsaError):
            violated(Invariant.READS_BACK, f"{home} cannot read what it has: {outcome!r}")
