"""A simulated owner whose target is on a cloud drive."""

from __future__ import annotations

from capsa.stores.targets.directory import OutOfReachError
from capsa.testing.world.bucket import SimRemote, SimService
from capsa.testing.world.places import SimDrive
from capsa.testing.world.targets import add_drive, recover_from_drive
from tests.scenarios.household import BIN_DAYS, LARGE, Household, take_inventory

PLACE = "rclone:drive:backups"


class CloudHousehold(Household):
    """Ann has a remote, whose files are in `usb`. Her node does nothing unasked, like one without a daemon."""

    def __init__(self, world, folder):
        super().__init__(world, folder)
        self.grid.change("ann", serving=False)
        self.service = SimService(world.rng)
        self.remote = self.connect("ann")

    def connect(self, name):
        remote = self.grid.places(name).buckets[PLACE] = SimRemote(self.service, self.usb)
        return remote

    def delay(self, part="", *, reads=0.0, listings=0.0):
        """Hide the further changes of the files with this `part` in their names for so many seconds."""
        self.service.lag = lambda name: (reads, listings) if part in name else (0.0, 0.0)

    def drop_connection_at(self, method, part):
        """Let all requests fail from the first one of this kind, until `reconnect`."""
        has_dropped = False

        def drop(its_method, name):
            nonlocal has_dropped
            if has_dropped := has_dropped or (its_method == method and part in name):
                raise OutOfReachError

        self.remote.on_request = drop

    async def reconnect(self):
        await self.restart()
        self.remote.on_request = lambda method, name: None

    async def add_remote(self, at="ann"):
        return await self.at(at, add_drive, PLACE, bin_days=BIN_DAYS)

    async def back_up(self, **options):
        await self.add_remote()
        await self.put("kept", size=LARGE // 3, **options)
        await self.put("old", size=LARGE, **options)
        await self.snapshot()
        await self.update()

    async def update_without_alarm(self):
        done = await self.update()
        assert (done.repaired, list(done.warnings)) == (0, [])

    def shown(self):
        """A drive with the files that the service shows at this moment."""
        drive = SimDrive()
        drive.objects = self.service.shown(self.usb.objects)
        return drive

    async def recovered(self, drive=None):
        name = f"new-{len(self._homes)}"
        self.add_computer(name, bootstrap=(), listen=(), serving=False)
        self.grid.places(name).buckets[PLACE] = SimRemote(SimService(self.world.rng), drive or self.shown())
        assert not (await self.at(name, recover_from_drive, PLACE)).lacking
        found = await self.at(name, take_inventory)
        await self.grid.cut_power(name)
        return found
