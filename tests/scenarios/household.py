"""Ann's computers, drives and friends, and the one oracle for targets.

A new computer that recovers from a drive alone gets exactly the files and snapshots of the last finished update, or
those of a later moment.
"""

from __future__ import annotations

import asyncio
import dataclasses
import io
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from capsa.api.backup.targets import sync_targets
from capsa.api.files.remove import remove
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.api.snapshots.point_in_time import catalog_at
from capsa.api.targets.listing import ask_targets
from capsa.client.scan.jobs import Job, PutOptions
from capsa.core.backup.settings import DAY
from capsa.core.control.status import Status
from capsa.errors import CapsaError
from capsa.testing.world.homes import connect, create_data_directory
from capsa.testing.world.members import TIMING, Content, Grid
from capsa.testing.world.places import SimDrive
from capsa.testing.world.targets import add_drive, recover_from_drive

LARGE = 66_000
"""Bytes of a file with a chunk that can leave the computer."""
BIN_DAYS = 7
USB = "/media/usb"
_SETTINGS = {
    "timing": replace(TIMING, tick=4.0, sync=20.0),
    "segment_size": 128 * 1024,
    "page_size": 60_000,
    "preallocation": 0,
}


class Inventory(NamedTuple):
    """The current files, and the files of each snapshot by its id."""

    files: dict[str, bytes]
    snapshots: dict[str, dict[str, bytes]]

    def __repr__(self):
        return f"{sorted(self.files)} and snapshots of {[sorted(files) for files in self.snapshots.values()]}"


async def take_inventory(home):
    async def read(contents):
        files, reader = {}, home.reader(listed=True)
        async for view in contents.scan(""):
            if view.current is not None:
                await reader.read(await reader.open(view.current.cap), out := io.BytesIO())
                files[view.path] = out.getvalue()
        return files

    snapshots = {
        one.id: await read(await (await catalog_at(home, one, "")).shown()) for one in await list_snapshots(home)
    }
    return Inventory(await read(await home.contents()), snapshots)


class Household:
    """`history` has what Ann was told that she has, after each of her commands."""

    def __init__(self, world, folder, friends=()):
        self.world, self.folder = world, folder
        self.grid = Grid(world, ["ann", *friends], copies=1)
        self.history = [Inventory({}, {})]
        self.confirmed = set()
        """The keys that a put has reported, even if it was killed afterwards."""
        self.usb = SimDrive()
        self._homes, self._days = {}, 0
        for name in self.grid.members:
            self._set_up(name)
        self.places = self.grid.places("ann")

    def _set_up(self, name, **settings):
        self.grid.change(name, **_SETTINGS, **settings)
        self.grid.host(name).clock.offset = self._days * DAY

    @property
    def now(self):
        return self.history[-1]

    async def at(self, name, work, *arguments, **options):
        """What a function returns at a home, or the list of what it yields; None if the command was killed."""
        if name not in self._homes:
            self._homes[name] = create_data_directory(self.grid, name, self.folder / name)

        async def main(client):
            home = await connect(client, self._homes[name], self.grid.members[name].keys, self.grid.host(name).clock)
            running = work(home, *arguments, **options)
            return [one async for one in running] if hasattr(running, "__aiter__") else await running

        if isinstance(outcome := await self.grid.attempt(name, main), CapsaError):
            raise outcome
        return outcome

    # --- files

    async def put(self, *paths, at="ann", size=LARGE, **options):
        files = {path: self.world.rng.randbytes(size) for path in paths}
        return await self.store(files, at=at, **options)

    async def store(self, files, at="ann", **options):
        jobs = [Job(path, partial(Content, data), len(data)) for path, data in files.items()]
        self.history.append(Inventory(self.now.files | files, self.now.snapshots))
        how = PutOptions(**{"new_version": True, "wait": False, **options})

        async def put(home):
            async for one in home.files().put(jobs, how):
                self.confirmed.add(one.path)
                yield one

        stored = await self.at(at, put)
        assert not any(one.error for one in stored or ()), stored
        return stored

    async def remove(self, path, at="ann"):
        await self.at(at, remove, path, version=None, recursive=False, expected=None)
        self.history.append(Inventory({k: v for k, v in self.now.files.items() if k != path}, self.now.snapshots))

    async def snapshot(self, at="ann"):
        made = await self.at(at, make_snapshot)
        self.history.append(Inventory(self.now.files, self.now.snapshots | {made.id: self.now.files}))

    async def forget_snapshots(self, at="ann"):
        await self.at(at, forget_snapshots, SnapshotChoice(list(self.now.snapshots)))
        self.history.append(Inventory(self.now.files, {}))

    async def status(self, at="ann"):
        return await self.at(at, lambda home: home.link.ask(Status()))

    # --- targets

    async def add(self, drive, mount=USB, at="ann"):
        self.grid.places(at).plug(drive, mount)
        return await self.at(at, add_drive, mount, bin_days=BIN_DAYS)

    async def sync(self, at="ann", *, locked=False, **options):
        """Run `target sync`; what became of each target."""
        if locked:
            return await self.at(at, lambda home: sync_targets(dataclasses.replace(home, opened=None), **options))
        return await self.at(at, sync_targets, **options)

    async def update(self, at="ann", **options):
        """Run `target sync`, which must succeed for all drives that are plugged in."""
        done = [one for one in await self.sync(at, **options) if one.state != "absent"]
        places = self.grid.places(at)
        assert [(one.state, one.failure) for one in done] == [("current", "")] * len(places.mounted | places.buckets), (
            done
        )
        return done[0]

    async def lines(self, at="ann"):
        return await self.at(at, lambda home: ask_targets(home, look=True))

    def pass_days(self, days):
        self._days += days
        for name in self.grid.members:
            self.grid.host(name).clock.offset = self._days * DAY

    async def outlast_bin(self, at="ann"):
        """Update until the bin's period is over; the next update deletes what was removed before this call."""
        for days in (1, BIN_DAYS + 1):
            self.pass_days(days)
            await self.update(at)
        self.pass_days(1)

    # --- computers

    async def restart(self, name="ann"):
        await self.grid.cut_power(name)
        self.grid.start(name)

    def add_computer(self, name, *, via="ann", **settings):
        self.grid.add(self.grid.new_device(name, of="ann", via=via))
        self._set_up(name, **settings)
        self.grid.start(name)

    async def invite(self, name, via="ann", **settings):
        self.grid.add(self.grid.newcomer(name, self.grid.invite(), via=via))
        self._set_up(name, **settings)
        self.grid.start(name)
        await self.grid.wait_connected(via, name)

    async def recover(self, name, drive, **settings):
        """Recover on a new computer that reaches no other."""
        self.world.network.partition([name], self.grid.members)
        self.add_computer(name, bootstrap=(), **settings)
        self.grid.places(name).plug(drive, "/mnt/found")
        return await self.at(name, recover_from_drive, "/mnt/found")

    async def recovered(self, drive=None):
        """What a new computer gets from a read-only copy of a drive. No other computer ever hears of it."""
        name, copy = f"new-{len(self._homes)}", (drive or self.usb).copy()
        copy.is_read_only = True
        done = await self.recover(name, copy, listen=(), serving=False)
        found = await self.at(name, take_inventory)
        await self.grid.cut_power(name)
        assert (done.lacking, copy.requests["put"]) == (0, 0), done
        return found

    async def check(self, drive=None, *, since=None):
        """The oracle: a drive has what Ann has now, or what she had at some moment `since` an earlier one."""
        found = await self.recovered(drive)
        assert found in self.history[self.history.index(since or self.now) :], f"{found}, not {since or self.now}"

    async def until(self, holds, within=120):
        for _ in range(within // 5):
            if await holds():
                return
            await asyncio.sleep(5)
        raise AssertionError(f"not so within {within} seconds")
