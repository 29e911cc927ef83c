"""The nodes of a cluster of one owner, and what the commands report on each."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Sequence
from itertools import combinations
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.catalog.listing import LIMIT_MAX, browse, list_files
from capsa.api.copies.holders import describe
from capsa.api.copies.verification import verify_copies
from capsa.api.copies.wait import wait_for_copies
from capsa.api.health.assessment import assess
from capsa.api.health.status import status_of
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_unfinished
from capsa.api.results import File, file_of
from capsa.client.copies.replication import ask_summary
from capsa.core.copies.grades import ShortLine
from capsa.core.health.files import Safety
from capsa.core.health.totals import total_short
from capsa.errors import CapsaError
from capsa.runtime import Lane, concurrently, loop_time
from capsa.testing.swarm.violations import bound_seconds
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.homes import connect, create_data_directory
from capsa.testing.world.machines import Machines
from capsa.testing.world.members import TIMING, Grid, SimulatedClient
from capsa.testing.world.wires import Link
from capsa.testing.world.world import World

TICK_SECONDS: Final = 4.0
COLLECTING_SECONDS: Final = 20.0
SEGMENT_SIZE: Final = 128 * 1024
_QUICK: Final = replace(
    TIMING, tick=TICK_SECONDS, sync=60.0, replicate=8.0, dial_retry=4.0, dial_retry_max=8.0, confirm_returned=3.0
)
_HASTY: Final = replace(_QUICK, repair_after=1.0)
_SHARED_SETTINGS: Final = ("timing", "segment_size", "preallocation", "is_server", "offload_when_full", "capacity")
_SMALL_DISK_SIZE: Final = 20_000_000
SMALL_CAPACITY: Final = _SMALL_DISK_SIZE // 2
"""A capacity that suits the disks of `set_free_space`, because a node announces its free space in steps of this."""
_SETTLING_SECONDS: Final = 25.0
_BYTES_PER_SECOND: Final = 12.5e6
_REMOTE_BYTES_PER_SECOND: Final = 125_000.0
_BETWEEN_SITES: Final = Link(latency_s=0.02)
_LOCAL_NETWORK: Final = Link(latency_s=0.0005, bandwidth_bytes_per_s=_BYTES_PER_SECOND)
_DISK_DETECTION_SECONDS: Final = _QUICK.slow_disk + 2 * _QUICK.hung_disk
"""How long a write may wait for a bad disk that its node does not know of yet."""
_SILENCE_DETECTION_SECONDS: Final = _SETTLING_SECONDS + 2 * _QUICK.ask
"""How long after a power failure a write may still wait for the silent node: until it is gone, and a dial has ended."""
_DISK_LANES: Final = (Lane.DISK, Lane.READ, Lane.CARE)
_CRAWLING_SECONDS: Final = (1.2, 4.0)
"""The range of the time for one job of a crawling disk."""


class Answers(Struct, frozen=True):
    """What the commands report on one node."""

    listed: tuple[File, ...]
    described: tuple[File, ...]
    """The listed files, as `info` describes each of them."""
    browsed: tuple[File, ...]
    """The files as the web UI lists them."""
    safety: Safety
    grades: tuple[int, ...]
    """The number of files at each level of replication health."""
    underreplicated: int
    short: tuple[ShortLine, ...]
    """The missing copies, as `top` shows them."""
    offline: frozenset[str]
    """The nodes that `status` lists as offline holders."""
    conflicts: int
    lacking: tuple[str, ...]
    """The files that `verify` reports as lacking copies."""
    is_verified: bool
    must_wait: bool
    silent: frozenset[str]


async def ask_everything(connection: CommandContext) -> Answers:
    """Do what `status`, `top`, `ls`, `info`, `verify` and `wait` do."""
    assessment = await assess(connection, None)
    summary = assessment.facts.summary
    listed = tuple([file_of(one.version, one) async for one in list_files(connection, ("",))])
    verified = await verify_copies(connection)
    return Answers(
        listed,
        described=tuple([await describe(connection, file.key) for file in listed]),
        browsed=(await browse(connection, "", delimiter="", after="", limit=LIMIT_MAX)).files,
        safety=assessment.health_status.safety,
        grades=summary.count.files if summary.count else (),
        underreplicated=status_of(assessment, connection.home, connection.clock.now()).underreplicated,
        short=total_short((await ask_unfinished(connection.link)).short, summary),
        offline=frozenset(line.name for line in assessment.facts.status.away),
        conflicts=summary.conflicts,
        lacking=tuple(verified.lacking),
        is_verified=not verified.missing,
        must_wait=await wait_for_copies(connection, [], 0) > 0,
        silent=frozenset(one.called for one in connection.link.gaps.silent),
    )


class Servers(Machines):
    """Computers of one owner that all store blocks. Commands keep their small files in a real `scratch` folder."""

    def __init__(
        self, world: World, homes: Sequence[str], copies: int, scratch: Path, *, repairs_soon: bool = False
    ) -> None:
        super().__init__(world, Grid(world, homes[:1], copies=copies))
        for home in homes[1:]:
            self.grid.add(self.grid.new_device(home, of=homes[0], via=homes[0]))
        for home in homes:
            self.grid.change(
                home, timing=_HASTY if repairs_soon else _QUICK, segment_size=SEGMENT_SIZE, preallocation=0
            )
            self.host(home).disk.has_journals = False
        for pair in combinations(homes, 2):
            world.network.set_link(*pair, _LOCAL_NETWORK)
        self.bytes_per_second = _BYTES_PER_SECOND
        """The bandwidth of the slowest connection."""
        self.backlog_size = 0
        """The bytes of all copies that the writes have left to be made later."""
        self._folders = {home: create_data_directory(self.grid, home, scratch / home) for home in homes}
        self._scratch = scratch
        self.cut_off = frozenset[str]()
        self.sick: dict[str, set[str]] = {}
        """The nodes whose disks hang or crawl, each with the nodes that have since waited for it in a write."""
        self._silenced_at = -math.inf

    @property
    def running(self) -> list[str]:
        """Return the nodes that are switched on."""
        return [home for home in self.homes if self.host(home).running]

    @property
    def groups(self) -> list[list[str]]:
        """Return the running nodes on each side of the partition."""
        sides = ([home for home in self.running if (home in self.cut_off) == side] for side in (False, True))
        return [side for side in sides if side]

    def add_host(self, *, via: str) -> str:
        """Start a further node with the settings of the node `via`, whose address it knows; return its name."""
        home, model = f"n{len(self.homes) + 1}", self.grid.members[via].config
        self.grid.add(self.grid.new_device(home, of=via, via=via))
        self.grid.change(home, **{name: getattr(model, name) for name in _SHARED_SETTINGS})
        self.host(home).disk.has_journals = False
        self._folders[home] = create_data_directory(self.grid, home, self._scratch / home)
        self.start(home)
        return home

    def change_timing(self, home: str, **intervals: float) -> None:
        """Change fields of a node's `Timing`, from its next start on."""
        self.grid.change(home, timing=replace(self.grid.members[home].config.timing, **intervals))

    async def require_quorum(self) -> None:
        """Make each node a server, in a rolling restart."""
        await self._restart_with(is_server=True)

    async def offload_when_full(self) -> None:
        """Give each node the setting `offload_when_full`, in a rolling restart."""
        await self._restart_with(offload_when_full=True, capacity=SMALL_CAPACITY)

    async def collect_often(self) -> None:
        """Let each node collect garbage every `COLLECTING_SECONDS`, in a rolling restart."""
        await self._restart_with(
            timing=replace(self.grid.members[self.homes[0]].config.timing, collect=COLLECTING_SECONDS)
        )

    async def give_up_bin(self, home: str) -> None:
        """Restart a node with `bin_days` 0."""
        await self.stop(home)
        timing = replace(self.grid.members[home].config.timing, bin=86400.0, own_bin=COLLECTING_SECONDS)
        self.grid.change(home, timing=timing)
        self.start(home)
        await self.settle()

    async def restore_image(self, home: str, image: SimDisk) -> None:
        """Restart a node with the data directory that it had when `image` was copied from its disk."""
        await self.cut_power(home)
        self.host(home).disk = image
        image.has_journals = False
        self.grid.change(home, identify_files=lambda: b"restored")
        self.start(home)

    def set_free_space(self, home: str, share: float) -> None:
        """Give a node a small disk, of which the given fraction is free."""
        self.host(home).disk.fill(free=round(share * _SMALL_DISK_SIZE), size=_SMALL_DISK_SIZE)

    async def _restart_with(self, **settings: object) -> None:
        for home in self.homes:
            await self.stop(home)
            self.grid.change(home, **settings)
            self.start(home)
        await self.settle()

    def move_to_remote_site(self, home: str) -> None:
        """Put a node behind a slow connection, which its sessions with all other nodes share."""
        others = [other for other in self.homes if other != home]
        for other in others:
            self.world.network.set_link(home, other, _BETWEEN_SITES)
        self.world.network.slow_down(home, others, _REMOTE_BYTES_PER_SECOND)
        self.bytes_per_second = _REMOTE_BYTES_PER_SECOND

    def split(self, *cut_off: str) -> None:
        """Let these nodes reach only each other; without any, heal the network."""
        self.cut_off = frozenset(cut_off)
        self.world.network.heal()
        self.world.network.partition(cut_off, [home for home in self.homes if home not in cut_off])

    def reached_by(self, home: str) -> list[str]:
        """Return the other running nodes on a running node's side of the partition."""
        return [other for group in self.groups if home in group for other in group if other != home]

    def hang_disk(self, home: str) -> None:
        """Let a running node's disk hang: either only its writes, or its reads too."""
        self.sick.setdefault(home, set())
        self.host(home).workers.hang(*self.world.rng.choice([(Lane.DISK,), _DISK_LANES]))

    def slow_disk_down(self, home: str) -> None:
        """Let a running node's disk crawl."""
        self.sick.setdefault(home, set())
        self.host(home).disk.faults.lag_seconds = self.world.rng.uniform(*_CRAWLING_SECONDS)

    def end_disk_fault(self, home: str) -> None:
        """Let a node's disk work at its usual speed from now on."""
        self.host(home).disk.faults.lag_seconds = 0.0
        self.host(home).workers.resume()

    async def cure_disks(self, *homes: str) -> None:
        """Let these nodes' disks work again, and wait until they have caught up and the others have noticed."""
        if not (sick := [home for home in homes if self.sick.pop(home, None) is not None]):
            return
        for home in sick:
            self.end_disk_fault(home)
            for lane in _DISK_LANES:
                await self.host(home).workers.run(lane, lambda: None)
        await self.settle()

    async def cut_power(self, home: str) -> None:
        """Switch a node off, so that it falls silent without closing its connections."""
        self._forget(home)
        self._silenced_at = loop_time()
        await self.grid.cut_power(home)

    async def stop(self, home: str) -> None:
        """Stop a node cleanly, as in a rolling restart."""
        await self.cure_disks(home)
        self._forget(home)
        await self.host(home).stop()

    def _forget(self, home: str) -> None:
        self.sick.pop(home, None)
        for knowing in self.sick.values():
            knowing.discard(home)

    def detection_seconds(self, home: str) -> float:
        """Return how long a write that begins now on a node may wait for faults that this node cannot know of yet."""
        unknown = [other for other in self.reached_by(home) if home not in self.sick.get(other, {home})]
        silence = max(0.0, self._silenced_at + _SILENCE_DETECTION_SECONDS - loop_time())
        return len(unknown) * _DISK_DETECTION_SECONDS + silence

    async def settle(self) -> None:
        """Wait until the nodes know who answers, and have made the copies that they can."""
        await asyncio.sleep(_SETTLING_SECONDS)

    async def catch_up(self) -> None:
        """Wait until replication has settled, and then make all running nodes read the catalog and the claims.

        When a node fetches the catalog pages of an offline computer, they become further copies, which the other nodes
        find a little later.
        """

        async def look(connection: CommandContext) -> None:
            await connection.contents()
            await ask_summary(connection.link)

        await asyncio.sleep(max(_SETTLING_SECONDS, bound_seconds(self.backlog_size, self.bytes_per_second)))
        if self.groups == [list(self.homes)]:
            self.backlog_size = 0
        await concurrently(self.command(home, look) for group in self.groups for home in group)
        await asyncio.sleep(_QUICK.confirm_returned)

    async def command[T](self, home: str, work: Callable[[CommandContext], Awaitable[T]]) -> T:
        """Run a function of `capsa.api` at a node, and raise its error."""

        async def main(client: SimulatedClient) -> T | CapsaError:
            keys, clock = self.grid.members[home].keys, self.host(home).clock
            try:
                return await work(await connect(client, self._folders[home], keys, clock))
            except CapsaError as error:
                return error

        if isinstance(outcome := await self.grid.run(home, main), CapsaError):
            raise outcome
        return outcome

    async def try_command[T](self, home: str, work: Callable[[CommandContext], Awaitable[T]]) -> T | CapsaError | None:
        """Run a function of `capsa.api` at a node that may fail; return its error, or None if it did not finish."""

        async def main(client: SimulatedClient) -> T:
            keys, clock = self.grid.members[home].keys, self.host(home).clock
            return await work(await connect(client, self._folders[home], keys, clock))

        return await self.run(home, main)
