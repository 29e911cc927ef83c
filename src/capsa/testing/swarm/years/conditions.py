"""Lasting faults of the years workload: wrong clocks, offline or full holders, bit rot, and rollbacks to disk
images.
"""

from __future__ import annotations

import asyncio
import random
import shutil
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.api.home.adjustments import adjust_node
from capsa.core.backup.settings import DAY
from capsa.node.store.collector import GATHER_SECONDS
from capsa.testing.swarm.years.cluster import GOSSIP_SECONDS, QUICK, Cluster, Command
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.oracle import NodeData
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copy_disk
from capsa.testing.world.members import CAPACITY

_CLOCK_ERRORS: Final = (-40 * DAY, -3 * DAY, -7200, 7200, 3 * DAY, 40 * DAY)


class _Image(Struct, frozen=True):
    """A disk image of a computer's data directory."""

    disk: SimDisk
    folder: Path
    others: list[NodeData]
    """The data that the other computers stored when the disk image was taken, as the image's receipts describe it."""


class Conditions:
    """Injects and ends lasting faults. Each action returns whether it took effect."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model
        self._images: dict[str, _Image] = {}
        self._full = set[str]()

    # --- time

    async def pass_days(self, how: Command, rng: random.Random) -> bool:
        """Let a day or over a week pass, in which the bins expire."""
        await self.expire_bins(rng.choice((1, 8, 31)))
        return True

    async def expire_bins(self, days: int) -> None:
        """Let the nodes bin what was released, move all clocks on, and wait for the next garbage collection."""
        await asyncio.sleep(GATHER_SECONDS + 1)
        self._cluster.sleep(days * DAY)
        await asyncio.sleep(QUICK.collect + 1)

    async def set_clock_wrong(self, how: Command, rng: random.Random) -> bool:
        """Set a computer's clock hours or weeks off."""
        self._cluster.set_clock_errors({how.home: rng.choice(_CLOCK_ERRORS)})
        return True

    async def correct_clocks(self, how: Command, rng: random.Random) -> bool:
        """Set all clocks right."""
        was_wrong = bool(self._cluster.clock_errors)
        self._cluster.set_clock_errors({})
        return was_wrong

    # --- who is online, and has space

    async def take_turn(self, how: Command, rng: random.Random) -> bool:
        """Switch one friend's computer on, and those of the other friends off."""
        cluster = self._cluster
        others = [friend for friend in cluster.friends if friend != how.home and cluster.host(friend).running]
        for friend in others:
            await cluster.cut_power(friend)
        cluster.switch_on(how.home)
        await asyncio.sleep(QUICK.replicate)
        return bool(others)

    async def isolate(self, how: Command, rng: random.Random) -> bool:
        """Disconnect a computer from the network until a later action reconnects it."""
        self._cluster.set_offline(how.home, offline=True)
        return True

    async def reunite(self, how: Command, rng: random.Random) -> bool:
        """Bring all members online, and wait until they know each other's newest catalogs; return whether any was
        off.
        """
        cluster = self._cluster
        away = [home for home in cluster.members if home in cluster.offline or not cluster.host(home).running]
        for home in away:
            cluster.set_offline(home, offline=False)
            cluster.switch_on(home)
        await cluster.wait_until_heard()
        return bool(away)

    async def limit_space(self, how: Command, rng: random.Random) -> bool:
        """Have all friends offer little more space than they use."""
        cluster = self._cluster
        for friend in cluster.friends:
            await self._offer(friend, cluster.stored_size(friend) + rng.choice((1, 15_000, 40_000)))
        self._full.update(cluster.friends)
        return bool(cluster.friends)

    async def make_space(self, how: Command, rng: random.Random) -> bool:
        """Have the full friends offer enough space again."""
        full, self._full = sorted(self._full), set()
        for friend in full:
            await self._offer(friend, CAPACITY)
        return bool(full)

    async def _offer(self, friend: str, capacity: int) -> None:
        self._cluster.grid.change(friend, capacity=capacity)
        await self._cluster.command(Command(friend), partial(adjust_node, capacity=capacity))

    def forget_images_and_friends(self) -> None:
        """Forget the disk images and the full friends of a network that the owner has left."""
        self._images.clear()
        self._full.clear()

    async def end_all(self, rng: random.Random) -> None:
        """End all lasting faults."""
        for end in (self.correct_clocks, self.make_space, self.reunite):
            await end(Command(self._cluster.homes[0]), rng)

    # --- disks

    async def rot(self, how: Command, rng: random.Random) -> bool:
        """Flip a bit in every copy of a block of a version, or of a snapshot's listing."""
        cluster = self._cluster
        data_view = cluster.data_view(cluster.members)
        shown = [one for record in data_view.snapshots() for one in data_view.shown_by(record) or ()]
        stored = [one for view in data_view.views.values() for one in view.versions]
        versions = rng.choice((data_view.files, shown + stored))
        blocks = {block for one in versions if data_view.has(one) for block in cluster.oracle.blocks_of(one)}
        if rng.random() < 0.15:
            blocks = {record.listing.id for record in data_view.snapshots() if record.listing}
        if not (blocks := blocks & cluster.disk_records.payloads.keys()):
            return False
        block = rng.choice(sorted(blocks))
        holders = cluster.disk_records.holders(block, cluster.hosts())
        paths = sorted(
            {one.key for one in shown + stored if data_view.has(one) and block in cluster.oracle.blocks_of(one)}
        )
        cluster.log(f"  at {', '.join(holders)}, it belongs to {', '.join(paths) or 'the listing of a snapshot'}")
        with self._model.losing(*holders):
            for home in holders:
                cluster.rot(home, block)
        return bool(holders)

    async def take_image(self, how: Command, rng: random.Random) -> bool:
        """Copy a computer's data directory, as a snapshot of its file system does."""
        cluster, home = self._cluster, how.home
        folder = cluster.scratch / home / "image"
        _copy_folder(cluster.folder_of(home).root, folder)
        others = [cluster.data_of(one) for one in cluster.members if one != home]
        self._images[home] = _Image(copy_disk(cluster.world, cluster.host(home).disk), folder, others)
        return True

    async def restore_image(self, how: Command, rng: random.Random) -> bool:
        """Start a computer from its disk image. The folder that it backs up stays as it is."""
        cluster, home = self._cluster, how.home
        if (image := self._images.pop(home, None)) is None:
            return False
        await cluster.cut_power(home)
        with self._model.losing(home):
            cluster.replace_disk(home, image.disk)
        _copy_folder(image.folder, cluster.folder_of(home).root)
        self._model.begin_fork(home, image.others)
        cluster.start(home)
        await asyncio.sleep(rng.choice((1, GOSSIP_SECONDS)))
        return True


def _copy_folder(source: Path, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target)
