"""A drive that the owner carries between the computers, and recovers from in the end.

The other rules compare with the members' disks alone. So the computers give up the target when the faults end, and take
it again only once these rules were checked.
"""

from __future__ import annotations

import io
import random
from functools import partial
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.api.backup.targets import sync_targets
from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.tasks import remove_target
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.targets import TargetWork
from capsa.core.ids import format_id
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import Cast, Command, desk_of
from capsa.testing.swarm.years.plans import Does, Seen
from capsa.testing.swarm.years.restores import Restores
from capsa.testing.world.places import SimDrive
from capsa.testing.world.targets import add_drive, recover_from_drive

_MOUNTS: Final = ("/media/usb", "/media/usb1")
_REQUESTS_MAX: Final = 40


class _Promise(Struct, frozen=True):
    """A copy of the drive, and what a new computer must get from it. `files` are None if they are not known."""

    drive: SimDrive
    snapshots: set[str]
    files: dict[str, bytes] | None = None
    may_have_more: bool = False


class Targets:
    """Plugs in, pulls and updates the drive. Each act returns whether it took effect."""

    def __init__(self, cast: Cast, book: Book, restores: Restores) -> None:
        self._cast = cast
        self._book = book
        self._restores = restores
        self._drive = book.drive
        self._copied: dict[str, Snapshot] = {}
        """The snapshots that a computer had made when it was told that the drive has everything, by their ids."""
        self._promises = list[_Promise]()

    async def plug(self, how: Command, chance: random.Random) -> bool:
        """Carry the drive to a computer, and run `target add`."""
        self._pull()
        self._cast.circle.places(how.home).plug(self._drive, mount := chance.choice(_MOUNTS))
        return isinstance(await self._cast.command(how, partial(add_drive, mount=mount, bin_days=1)), str)

    async def unplug(self, how: Command, chance: random.Random) -> bool:
        """Pull the drive at one of a computer's next requests to it."""
        places, left = self._cast.circle.places(how.home), chance.randrange(_REQUESTS_MAX)

        def count(method: str, name: str) -> None:
            nonlocal left
            if (left := left - 1) < 0:
                self._pull()

        places.on_request = count
        return bool(places.mounted)

    def _pull(self) -> None:
        for places in map(self._cast.circle.places, self._cast.computers):
            places.pull(self._drive)
            places.on_request = lambda method, name: None

    async def sync(self, how: Command, chance: random.Random) -> bool:
        """Run `target sync`, and note which snapshots the drive has then."""
        node = format_id(self._cast.node(how.home))

        async def work(connection: HomeConnection) -> bool:
            own = {one.id: one for one in await list_snapshots(connection) if one.device == node and not one.damaged}
            done = await sync_targets(connection, check=chance.random() < 0.2)
            self._cast.tell(f"  {[(one.state, one.failure) for one in done]}")
            if is_current := [one.state for one in done] == ["current"]:
                self._copied |= own
            if any(one.freed for one in done):
                self._cast.reached.note(Seen.TARGET_COLLECTED)
            return is_current

        return await self._cast.command(how, work) is True

    def expect(self, files: list[VersionEntry], snapshots: set[str]) -> None:
        """Keep a copy of the drive. The status has just said that these files and snapshots are on it."""
        digests = {one.key: one.digest for one in files}
        promise = _Promise(self._drive.copy(), snapshots, digests, may_have_more=True)
        same_drives = (one for one in self._promises if one.drive.objects == promise.drive.objects)
        if not any((one.files, one.snapshots) == (digests, snapshots) for one in same_drives):
            self._promises.append(promise)

    async def put_away(self) -> None:
        """Keep a copy of the drive as the faults have left it, and run `target remove` at each computer."""
        cast, book = self._cast, self._book

        async def remove(connection: HomeConnection) -> None:
            for line in await ask_targets(connection):
                await remove_target(connection, line.id, force=True)

        self._pull()
        if self._copied:
            kept = {one.id for one in self._copied.values() if one.prefix not in book.ruled} - book.forgotten
            self._promises.append(_Promise(self._drive.copy(), set() if cast.plan.has(Does.STEAL) else kept))
        for home in cast.living:
            cast.switch_on(home)
            cast.circle.places(home).plug(self._drive, _MOUNTS[0])
            await cast.command(Command(home), remove)
            self._pull()

    async def fill(self, chance: random.Random) -> None:
        """Update the drive at each computer once all is healed: it must then have all files and snapshots."""
        cast = self._cast
        for home in cast.living:
            if not await self.plug(Command(home), chance) or not await self.sync(Command(home), chance):
                violated(Invariant.TARGET_RECOVERS, f"{home} cannot update the target")
        self._pull()
        look = cast.look(cast.members)
        listed = await cast.command(Command(cast.living[-1]), list_snapshots)
        assert isinstance(listed, list)
        files = {one.key: one.digest for one in look.files}
        self._promises.append(_Promise(self._drive.copy(), {one.id for one in listed if not one.damaged}, files))

    async def check(self) -> None:
        """Raise a `ViolationError` unless a computer without network recovers what each copy of the drive must have."""
        for promise in self._promises:
            cast = self._cast
            home = cast.add_computer(desk_of(cast.homes[0]))
            cast.tell(f"{home} recovers from the target")
            cast.set_offline(home, offline=True)
            cast.circle.places(home).plug(promise.drive, _MOUNTS[0])
            cast.start(home)
            done = await cast.command(Command(home), partial(recover_from_drive, mount=_MOUNTS[0]))
            listed = await cast.command(Command(home), list_snapshots)
            if not isinstance(done, TargetWork) or not isinstance(listed, list):
                violated(Invariant.TARGET_RECOVERS, f"{home} cannot recover: {done!r}, {listed!r}")
            if missing := promise.snapshots - {one.id for one in listed}:
                violated(Invariant.TARGET_RECOVERS, f"{home} does not list snapshot {min(missing)[:8]}")
            for snapshot in (one for one in listed if one.id in promise.snapshots):
                await self._restores.check(home, snapshot, Invariant.TARGET_RECOVERS)
            if promise.files is not None:
                found = await cast.command(Command(home), _digests)
                if promise.may_have_more and isinstance(found, dict):
                    found = {key: digest for key, digest in found.items() if key in promise.files}
                if found != promise.files:
                    violated(Invariant.TARGET_RECOVERS, f"{home} has {found!r}, not {promise.files!r}")
            cast.reached.note(Seen.TARGET_RECOVERED)
            await cast.cut_power(home)


async def _digests(connection: HomeConnection) -> dict[str, bytes]:
    """Read all current files; return the digests of their bytes, by key."""
    digests, reader = {}, connection.reader(listed=True)
    async for view in (await connection.contents()).scan(""):
        if view.current is not None:
            await reader.read(await reader.open(view.current.cap), out := io.BytesIO())
            digests[view.key] = blake3(out.getvalue()).digest()
    return digests
