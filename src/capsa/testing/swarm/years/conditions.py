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
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import HEARD_SECONDS, QUICK, Cast, Command
from capsa.testing.swarm.years.oracle import Knowledge
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copy_disk
from capsa.testing.world.members import CAPACITY

_CLOCK_ERRORS: Final = (-40 * DAY, -3 * DAY, -7200, 7200, 3 * DAY, 40 * DAY)


class _Image(Struct, frozen=True):
    """A disk image of a computer's data directory."""

    disk: SimDisk
    folder: Path
    others: list[Knowledge]
    """What the other computers had then, which the receipts in the image describe."""


class Conditions:
    """Injects and ends lasting faults. Each action returns whether it took effect."""

    def __init__(self, cast: Cast, book: Book) -> None:
        self._cast = cast
        self._book = book
        self._images: dict[str, _Image] = {}
        self._full = set[str]()

    # --- time

    async def pass_days(self, how: Command, chance: random.Random) -> bool:
        """Let a day or over a week pass, in which the bins expire."""
        await self.expire_bins(chance.choice((1, 8, 31)))
        return True

    async def expire_bins(self, days: int) -> None:
        """Let the nodes bin what was released, move all clocks on, and wait for the next garbage collection."""
        await asyncio.sleep(GATHER_SECONDS + 1)
        self._cast.sleep(days * DAY)
        await asyncio.sleep(QUICK.collect + 1)

    async def set_clock_wrong(self, how: Command, chance: random.Random) -> bool:
        """Set a computer's clock hours or weeks off."""
        self._cast.set_clock_errors({how.home: chance.choice(_CLOCK_ERRORS)})
        return True

    async def correct_clocks(self, how: Command, chance: random.Random) -> bool:
        """Set all clocks right."""
        was_wrong = bool(self._cast.clock_errors)
        self._cast.set_clock_errors({})
        return was_wrong

    # --- who is online, and has space

    async def take_turn(self, how: Command, chance: random.Random) -> bool:
        """Switch one friend's computer on, and those of the other friends off."""
        cast = self._cast
        others = [friend for friend in cast.friends if friend != how.home and cast.host(friend).running]
        for friend in others:
            await cast.cut_power(friend)
        cast.switch_on(how.home)
        await asyncio.sleep(QUICK.replicate)
        return bool(others)

    async def isolate(self, how: Command, chance: random.Random) -> bool:
        """Disconnect a computer from the network until a later action reconnects it."""
        self._cast.set_offline(how.home, offline=True)
        return True

    async def reunite(self, how: Command, chance: random.Random) -> bool:
        """Bring all members online, and wait until they have exchanged their heads."""
        cast = self._cast
        away = [home for home in cast.members if home in cast.offline or not cast.host(home).running]
        for home in away:
            cast.set_offline(home, offline=False)
            cast.switch_on(home)
        await cast.wait_until_heard()
        return bool(away)

    async def limit_space(self, how: Command, chance: random.Random) -> bool:
        """Have all friends offer little more space than they use."""
        cast = self._cast
        for friend in cast.friends:
            await self._offer(friend, cast.stored_size(friend) + chance.choice((1, 15_000, 40_000)))
        self._full.update(cast.friends)
        return bool(cast.friends)

    async def make_space(self, how: Command, chance: random.Random) -> bool:
        """Have the full friends offer enough space again."""
        full, self._full = sorted(self._full), set()
        for friend in full:
            await self._offer(friend, CAPACITY)
        return bool(full)

    async def _offer(self, friend: str, capacity: int) -> None:
        self._cast.circle.change(friend, capacity=capacity)
        await self._cast.command(Command(friend), partial(adjust_node, capacity=capacity))

    async def end_all(self, chance: random.Random) -> None:
        """End all lasting faults."""
        for end in (self.correct_clocks, self.make_space, self.reunite):
            await end(Command(self._cast.homes[0]), chance)

    # --- disks

    async def rot(self, how: Command, chance: random.Random) -> bool:
        """Flip a bit in every copy of a block of a version, or of a snapshot's listing."""
        cast = self._cast
        look = cast.look(cast.members)
        shown = [one for record in look.snapshots() for one in look.shown_by(record) or ()]
        stored = [one for view in look.views.values() for one in view.versions]
        versions = chance.choice((look.files, shown + stored))
        blocks = {block for one in versions if look.has(one) for block in cast.oracle.blocks_of(one)}
        if chance.random() < 0.15:
            blocks = {record.listing.id for record in look.snapshots() if record.listing}
        if not (blocks := blocks & cast.platters.payloads.keys()):
            return False
        block = chance.choice(sorted(blocks))
        holders = cast.platters.holders(block, cast.hosts())
        paths = sorted({one.key for one in shown + stored if look.has(one) and block in cast.oracle.blocks_of(one)})
        cast.tell(f"  at {', '.join(holders)}, it belongs to {', '.join(paths) or 'the listing of a snapshot'}")
        with self._book.losing(*holders):
            for home in holders:
                cast.rot(home, block)
        return bool(holders)

    async def take_image(self, how: Command, chance: random.Random) -> bool:
        """Copy a computer's data directory, as a snapshot of its file system does."""
        cast, home = self._cast, how.home
        folder = cast.scratch / home / "image"
        _copy_folder(cast.folder_of(home).root, folder)
        others = [cast.knowledge(one) for one in cast.members if one != home]
        self._images[home] = _Image(copy_disk(cast.world, cast.host(home).disk), folder, others)
        return True

    async def restore_image(self, how: Command, chance: random.Random) -> bool:
        """Start a computer from its disk image. The folder that it backs up stays as it is."""
        cast, home = self._cast, how.home
        if (image := self._images.pop(home, None)) is None:
            return False
        await cast.cut_power(home)
        with self._book.losing(home):
            cast.replace_disk(home, image.disk)
        _copy_folder(image.folder, cast.folder_of(home).root)
        self._book.begin_fork(home, image.others)
        cast.start(home)
        await asyncio.sleep(chance.choice((1, HEARD_SECONDS)))
        return True


def _copy_folder(source: Path, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target)
