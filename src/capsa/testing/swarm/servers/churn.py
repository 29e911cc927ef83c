"""The last phase of some runs: for a year, programs replace and delete objects, and the space must keep returning."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from capsa.api.files.bin import restore
from capsa.api.files.put_run import StoredDetails
from capsa.api.files.remove import remove
from capsa.api.lifecycle.passes import apply_rules
from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import make_top_folder
from capsa.client.snapshots.rewind import ThinnedOutError, read_past
from capsa.core.catalog.labels import NO_LABELS, FolderRules, Labels
from capsa.core.control.commands import EmptyBin
from capsa.core.copies.cutoff import CUT_OFF_SECONDS, MEMBERS_MIN
from capsa.errors import CapsaError
from capsa.testing.swarm.servers.calendar import Calendar
from capsa.testing.swarm.servers.cluster import COLLECTING_SECONDS, Servers
from capsa.testing.swarm.servers.expiries import DAY_SECONDS, PLAIN, PREFIX, TEMPORARY, VERSIONED
from capsa.testing.swarm.servers.lifecycle import KEY
from capsa.testing.swarm.servers.plans import ChurnEvent
from capsa.testing.swarm.servers.programs import Programs, in_one_piece
from capsa.testing.swarm.servers.space import SpaceOracle
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copy_disk

_BUCKET: Final = "churn"
_STATE: Final = f"{_BUCKET}/state"
_OBJECT_SIZE: Final = 60_000
_BURST_WRITES: Final = 30
_BURST_THINNED_SECONDS: Final = 250.0
_HALF_MONTH_SECONDS: Final = 16 * DAY_SECONDS
_RETENTION_SECONDS: Final = 10 * DAY_SECONDS
_CLOCK_ERRORS_SECONDS: Final = (-400 * DAY_SECONDS, 40 * DAY_SECONDS, 400 * DAY_SECONDS)
_IDLE_MONTHS: Final = 3


class ChurnTrial:
    """Checks each month that the objects are right, that the bin restores, and that each host's space is bounded."""

    def __init__(self, servers: Servers, calendar: Calendar, done: Counter[str]) -> None:
        self._servers = servers
        self._calendar = calendar
        self._done = done
        self._rng = servers.world.rng
        self._programs = Programs(servers, done, KEY)
        self._space = SpaceOracle(servers)
        self._objects: dict[str, bytes] = {}
        self._has_all_bins = True
        self._in_drawer: str | None = None
        self._image: tuple[str, SimDisk] | None = None

    async def run(self, months: Sequence[ChurnEvent]) -> None:
        """Let the months pass; raise a `ViolationError` if data is lost, returns, or keeps its space."""
        servers = self._servers
        await self._heal()
        await servers.collect_often()
        await self._demand(lambda view: make_top_folder(view, _BUCKET, FolderRules()))
        await self._demand(_remove_loose_files)
        await self._churn(month=0)
        for month, event in enumerate(months, 1):
            servers.world.trace.note("act", event)
            await self._let_happen(event)
            await self._churn(month)
            await self._pass_month()
            await self._heal()
            await self._check_objects()
            self._done[event] += 1
        if self._image:
            await servers.restore_image(*self._image)
            self._space.note_absence(self._image[0])
            await servers.settle()
        self._in_drawer = None
        await self._heal()
        await self._check_objects()
        for _ in range(_IDLE_MONTHS):
            # A write merges the catalog of the restored image, and lets the writer release what it has kept back.
            for home in servers.homes:
                await self._write(_STATE, 100, home=home)
            await self._pass_month()
        await self._check_objects()
        await self._space.check(servers.homes)

    async def _let_happen(self, event: ChurnEvent) -> None:
        servers, home = self._servers, self._any_host()
        match event:
            case ChurnEvent.BURST:
                await self._burst()
            case ChurnEvent.POWER if self._in_drawer is None:
                await servers.cut_power(home)
                self._space.note_absence(*(servers.homes if self._feel_cut_off else [home]))
                await servers.settle()
            case ChurnEvent.CLOCK if self._in_drawer is None:
                self._calendar.set_errors({home: self._rng.choice(_CLOCK_ERRORS_SECONDS)})
                self._space.note_absence(home)
            case ChurnEvent.EMPTY:
                await servers.command(home, lambda connection: connection.link.ask(EmptyBin()))
            case ChurnEvent.NO_BIN if self._has_all_bins:
                self._has_all_bins = False
                await servers.give_up_bin(home)
            case ChurnEvent.DRAWER:
                self._in_drawer = home
                await servers.cut_power(home)
                await asyncio.sleep(CUT_OFF_SECONDS if self._feel_cut_off else 0)
                await servers.settle()
            case ChurnEvent.IMAGE:
                self._image = home, copy_disk(servers.world, servers.host(home).disk)

    @property
    def _feel_cut_off(self) -> bool:
        """Whether the loss of one host makes the others stop deleting for a while, because they may be cut off."""
        return len(self._servers.homes) > MEMBERS_MIN

    async def _heal(self) -> None:
        servers = self._servers
        self._calendar.set_errors({})
        if off := [home for home in servers.homes if home not in servers.running and home != self._in_drawer]:
            servers.start(off[0])
            await servers.settle()

    async def _pass_month(self) -> None:
        for _ in range(2):
            self._calendar.skip(_HALF_MONTH_SECONDS)
            await self._programs.ask(self._any_host(), lambda view: apply_rules(view.sight.connection))
            await asyncio.sleep(2 * COLLECTING_SECONDS)
        await self._space.end_month()

    def _any_host(self) -> str:
        return self._rng.choice([home for home in self._servers.running if home not in self._calendar.errors])

    # --- what programs do

    async def _demand[T](self, request: Callable[[ObjectView], Awaitable[T]], home: str | None = None) -> T:
        async def answer(view: ObjectView) -> tuple[T]:
            return (await request(view),)

        if not isinstance(outcome := await self._programs.ask(home := home or self._any_host(), answer), tuple):
            violated(Invariant.CAN_PUT, f"{home} does not serve a program: {outcome!r}")
        return outcome[0]

    async def _write(self, name: str, size: int, *, retention_seconds: int = 0, home: str | None = None) -> None:
        data = self._rng.randbytes(size)
        labels = Labels(md5=self._rng.randbytes(16), tags=TEMPORARY) if name.startswith(PLAIN) else NO_LABELS
        until = int(self._calendar.true_time()) + retention_seconds if retention_seconds else 0
        await self._demand(
            lambda view: view.write(name, in_one_piece(data), len, lambda: labels, retain_until=until), home
        )
        self._space.note_write(size)
        if name.startswith(_BUCKET):
            self._objects[name] = data

    async def _delete(self, name: str) -> None:
        await self._demand(lambda view: view.delete(name, None, None))
        del self._objects[name]

    async def _churn(self, month: int) -> None:
        """Store this month's objects, and delete those of the last month. The rules expire the log."""
        await self._write(f"{PLAIN}/{PREFIX}{month}", _OBJECT_SIZE)
        await self._write(f"{_BUCKET}/retained {month}", _OBJECT_SIZE, retention_seconds=_RETENTION_SECONDS)
        await self._write(brief := f"{_BUCKET}/brief {month}", _OBJECT_SIZE)
        await self._write(_STATE, _OBJECT_SIZE)
        if month:
            await self._delete(f"{_BUCKET}/retained {month - 1}")
        data = self._objects[brief]
        await self._delete(brief)
        if self._has_all_bins and self._rng.random() < 0.5:
            await asyncio.sleep(2 * COLLECTING_SECONDS)
            if not await self._demand(partial(_restore, brief)):
                violated(Invariant.BIN_RESTORES, f"{brief} cannot be restored")
            self._objects[brief] = data
            await self._check_objects()
            await self._delete(brief)

    async def _burst(self) -> None:
        """Replace many catalog pages quickly, and check that each time which can still be asked for has its pages."""
        home, times = self._any_host(), list[float]()
        for size in range(1, _BURST_WRITES + 1):
            await self._write(_STATE, size, home=home)
            await asyncio.sleep(1)
            times.append(self._calendar.true_time())
        await asyncio.sleep(_BURST_THINNED_SECONDS)
        for time in times if self._has_all_bins else ():
            if not await self._demand(partial(_is_whole_or_refused, time)):
                violated(Invariant.BIN_RESTORES, "an earlier state is offered, but its catalog pages are gone")

    async def _check_objects(self) -> None:
        servers = self._servers
        for home in servers.running:
            found = await self._demand(_read_all, home)
            if returned := found.keys() - self._objects.keys():
                violated(Invariant.NOTHING_OLD, f"{home} lists {sorted(returned)} again")
            if wrong := [name for name, data in self._objects.items() if found.get(name) != data]:
                violated(Invariant.READS_BACK, f"{home} does not read {wrong}")


async def _remove_loose_files(view: ObjectView) -> None:
    """Remove the large files of the run's first phase, which would leave the bound on the space too much slack."""
    for path in [one.path async for one in view.sight.contents.scan() if "/" not in one.path and one.current]:
        if path not in (PLAIN, VERSIONED, _BUCKET):
            await remove(view.sight.connection, path, version=None, recursive=False, expected=None)


async def _read_all(view: ObjectView) -> dict[str, bytes]:
    found = dict[str, bytes]()
    async for path in view.sight.contents.scan(f"{_BUCKET}/"):
        if path.current is not None and not path.path.endswith("/"):
            found[path.path] = await (await view.open(path.current)).read()
    return found


async def _restore(path: str, view: ObjectView) -> bool:
    return all([isinstance(one, StoredDetails) async for one in restore(view.sight.connection, [(path,)])])


async def _is_whole_or_refused(time: float, view: ObjectView) -> bool:
    connection = view.sight.connection
    try:
        past, lacking = await read_past(connection.link, connection.owner(), time)
        return not lacking and (await past.look_up(_STATE)).current is not None
    except CapsaError as error:
        return isinstance(error, ThinnedOutError)
