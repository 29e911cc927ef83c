"""An owner who backs up a folder to friends."""

from __future__ import annotations

import asyncio
import shutil
from dataclasses import replace

import msgspec
import pytest

from capsa.api.backup.request import MANUAL, SCHEDULED, BackupRequest, SnapshotRule
from capsa.api.backup.run import run_with_hooks
from capsa.api.health.assessment import ask_health
from capsa.api.home.node_status import ask_status
from capsa.api.restore.run import restore_folder
from capsa.api.snapshots.listing import list_snapshots
from capsa.client.scan.sources import Fingerprint
from capsa.core.backup.settings import BackupSettings
from capsa.core.catalog.pages import NewPage
from capsa.core.control.commands import EmptyBin
from capsa.core.files.mirror import NO_MIRROR_LIMIT
from capsa.core.ids import block_id
from capsa.core.snapshots.rules import KeepRules
from capsa.testing.world.world import simulate
from tests.scenarios.friends import Friends

DAY = 86400
INTERIM = msgspec.structs.replace(MANUAL, snapshot=SnapshotRule.INTERIM)
LAST = KeepRules(last=1)


class Backups(Friends):
    """Ann backs up the folder `docs`."""

    def write(self, **sizes):
        self.docs.mkdir(exist_ok=True)
        for name, size in sizes.items():
            (self.docs / name).write_text(self.world.rng.randbytes(size // 2).hex())

    async def back_up(self, *, by_hand=True, **rule):
        order = BackupRequest(
            BackupSettings(str(self.docs), "docs", mirror=NO_MIRROR_LIMIT, movable=True, **rule),
            MANUAL if by_hand else SCHEDULED,
            acknowledged=True,
        )
        done = await self.at("ann", run_with_hooks, order)
        if done.snapshot:
            self.shown[done.snapshot.id] = read_tree(self.docs)
        return done

    async def snapshots(self, name="ann"):
        return {one.id: one for one in await self.at(name, list_snapshots)}

    async def damaged(self, name="ann"):
        return [one.id for one in (await self.snapshots(name)).values() if one.damaged]

    async def check_restores(self):
        """Every listed snapshot gives back the folder as it was, with times and permissions."""
        listed = await self.snapshots()
        assert listed
        for snapshot in listed:
            shutil.rmtree(target := self.folder / "back", ignore_errors=True)
            await self.at("ann", restore_folder, "docs", target, {"at": snapshot})
            assert read_tree(target / "docs") == self.shown[snapshot]

    async def version(self, name):
        async def look_up(home):
            return (await (await home.contents()).look_up(f"docs/{name}")).current

        return await self.at("ann", look_up)

    async def rot(self, block, *names):
        """Flip a bit in the copies of a block, by default in all."""
        self.flip_bit(bytes(await self.at("ann", lambda home: home.link.fetch(block))), *names)

    def flip_bit(self, data, *names):
        for name in names or self.grid.members:
            disk = self.grid.host(name).disk
            for file, content in disk.contents().items():
                if "segments" in file and (start := content.find(data)) >= 0:
                    disk.rot(file, start + len(data) // 2)
            disk.drop_caches()

    async def health(self, name="ann"):
        await self.at(name, ask_health)  # the node begins to ask the members
        await asyncio.sleep(20)
        return await self.at(name, ask_health)

    async def held_by_ben(self):
        """The bytes that Ben keeps once all bins are emptied."""
        await asyncio.sleep(20)
        for name in ("ann", "ben"):
            await self.at(name, lambda home: home.link.ask(EmptyBin()))
        return (await self.at("ben", lambda home: ask_status(home.link))).size_bytes

    async def switch_on(self, name):
        self.grid.start(name)
        await self.grid.wait_connected()
        await asyncio.sleep(60)

    def pass_days(self, days):
        for name in self.grid.members:
            self.grid.host(name).clock.offset += days * DAY

    async def at(self, name, work, *arguments, **options):
        def on_time(home, *arguments, **options):
            return work(replace(home, clock=self.grid.host(name).clock), *arguments, **options)

        return await super().at(name, on_time, *arguments, **options)

    async def leave_claim(self, size=50_000):
        """Claim a block that nothing names, as a command does that dies."""
        data = self.world.rng.randbytes(size)

        async def store(home):
            recorder = home.files().recorder
            await recorder.store_pages([NewPage(block_id(data), data, recorder.new_claim())])

        await self.at("ann", store)


def read_tree(folder):
    return {one.name: (one.read_bytes(), one.stat().st_mtime_ns, one.stat().st_mode) for one in folder.iterdir()}


@pytest.fixture
def among(tmp_path, monkeypatch):
    # The files are old by the simulated clock, whatever the real one says: new ones are always read again.
    monkeypatch.setattr(Fingerprint, "is_racy", lambda *_: False)

    def run(names="ann ben", *, copies=1, **of_ben):
        def decorate(story):
            async def main(world):
                net = Backups(world, tmp_path / "homes", names, copies, "")
                net.docs, net.shown = tmp_path / "docs", {}
                net.grid.change("ben", **of_ben)
                await net.grid.gather()
                await story(net)

            simulate(main, 0)

        return decorate

    return run
