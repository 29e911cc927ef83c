"""A backup drive that the owner carries between the computers, and recovers from at the end of the run.

In some runs, the drive is the storage of an eventually consistent remote, which one computer at a time can reach.

The other invariants consider only the members' disks. The computers therefore remove the target when the faults end,
and add it again after those invariants were checked.
"""

from __future__ import annotations

import io
import random
from functools import partial
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.api.backup.targets import sync_targets
from capsa.api.copies.reconciliation import repair_copies
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.tasks import remove_target
from capsa.core.bucket.objects import OBJECTS
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.heads import newest
from capsa.core.control.targets import TargetWork
from capsa.core.ids import format_id
from capsa.core.targets.layout import DESCRIPTOR, STATES, Descriptor
from capsa.core.targets.state import state_key
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import Subfolder
from capsa.stores.targets.directory import OutOfReachError
from capsa.stores.targets.states import StateListing, list_states
from capsa.testing.swarm.violations import Invariant, bound_seconds, checking_duration, violated
from capsa.testing.swarm.years.cluster import Cluster, Command, slot_of
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.oracle import DataView, NodeData
from capsa.testing.swarm.years.plans import ActionKind, Feature, RareEvent
from capsa.testing.swarm.years.restores import Restores
from capsa.testing.world.bucket import SimRemote, SimService
from capsa.testing.world.machines import REMOTE_FAULT_SECONDS, REMOTE_PATIENCE_SECONDS
from capsa.testing.world.places import SimDrive
from capsa.testing.world.sources import SeededEntropy, seeded_rng
from capsa.testing.world.targets import add_drive, parity_file_of, recover_from_drive

_MOUNTS: Final = ("/media/usb", "/media/usb1")
_REMOTE: Final = "rclone:drive:usb"
_LAG_SECONDS: Final = 2.0
_REQUESTS_MAX: Final = 40


class _Promise(Struct, frozen=True):
    """A copy of the backup drive, with the snapshots and files that a new computer must recover from it."""

    drive: SimDrive
    snapshots: set[str]
    files: dict[str, bytes] | None = None
    """The expected content digests by path; None if they are not known."""
    may_have_more: bool = False


class Targets:
    """Plugs in, unplugs and updates the backup drive. Each action returns whether it took effect."""

    def __init__(self, cluster: Cluster, model: Model, restores: Restores) -> None:
        self._cluster = cluster
        self._model = model
        self._restores = restores
        self._drive = model.drive
        self._service = SimService(seeded_rng(cluster.plan.seed, "remote of years"))
        self._service.misbehave(_LAG_SECONDS)
        self._service.draw_bandwidth(seeded_rng(cluster.plan.seed, "bandwidth of the remote"))
        if Feature.REMOTE in cluster.plan.features:
            cluster.patience_s = REMOTE_PATIENCE_SECONDS
        self._copied: dict[str, Snapshot] = {}
        """The snapshots that a computer had made when it was told that the drive has everything, by their ids."""
        self._promises = list[_Promise]()
        self._last_advice = ""

    async def plug(self, how: Command, rng: random.Random) -> bool:
        """Carry the drive to a computer, and run `target add`."""
        self._pull()
        mount = self._connect(how.home, rng.choice(_MOUNTS))
        return isinstance(await self._cluster.command(how, partial(add_drive, mount=mount, bin_days=1)), str)

    def _connect(self, home: str, mount: str, copy: SimDrive | None = None) -> str:
        """Let a computer reach the target or a `copy` of it, and return its location."""
        places, drive = self._cluster.grid.places(home), copy or self._drive
        places.plug(drive, mount)
        if Feature.REMOTE not in self._cluster.plan.features:
            return mount

        def check_connection(method: str, name: str) -> None:
            places.on_request(method, name)
            if not places.mounted:
                raise OutOfReachError

        remote = places.buckets[_REMOTE] = SimRemote(SimService(self._service.rng) if copy else self._service, drive)
        remote.on_request = check_connection
        return _REMOTE

    def _copy(self) -> SimDrive:
        """Return a drive with the files that a new computer would find on the target now."""
        copy = SimDrive()
        copy.objects = self._service.shown(self._drive.objects)
        return copy

    async def unplug(self, how: Command, rng: random.Random) -> bool:
        """Pull the drive at one of a computer's next requests to it."""
        places, left = self._cluster.grid.places(how.home), rng.randrange(_REQUESTS_MAX)

        def count(method: str, name: str) -> None:
            nonlocal left
            if (left := left - 1) < 0:
                self._pull()

        places.on_request = count
        return bool(places.mounted)

    def _pull(self) -> None:
        for places in map(self._cluster.grid.places, self._cluster.computers):
            places.pull(self._drive)
            places.on_request = lambda method, name: None

    async def sync(self, how: Command, rng: random.Random) -> bool:
        """Run `target sync`, and note which snapshots the drive has then."""
        node = format_id(self._cluster.node(how.home))

        async def work(connection: CommandContext) -> bool:
            own = {one.id: one for one in await list_snapshots(connection) if one.device == node and not one.damaged}
            with checking_duration(self._bound_seconds, f"target sync at {how.home}"):
                done = await sync_targets(connection, check=rng.random() < 0.2)
            self._cluster.log(f"  {[(one.state, one.failure) for one in done]}")
            self._last_advice = " ".join(one.advice for one in done)
            if is_current := [one.state for one in done] == ["current"]:
                self._copied |= own
            if any(one.freed for one in done):
                self._cluster.coverage.note(RareEvent.TARGET_COLLECTED)
            return is_current

        return await self._cluster.command(how, work) is True

    def _bound_seconds(self) -> float:
        """Return how long an update may take that reads and writes everything that is on the drive now."""
        return bound_seconds(2 * self._drive.size, self._service.uplink.rate, detection_seconds=REMOTE_FAULT_SECONDS)

    def expect(self, files: list[VersionEntry], snapshots: set[str]) -> None:
        """Keep a copy of the drive. The status has just said that these files and snapshots are on it."""
        digests = {one.key: one.digest for one in files}
        promise = _Promise(self._copy(), snapshots, digests, may_have_more=True)
        same_drives = (one for one in self._promises if one.drive.objects == promise.drive.objects)
        if not any((one.files, one.snapshots) == (digests, snapshots) for one in same_drives):
            self._promises.append(promise)

    async def put_away(self) -> None:
        """Keep a copy of the drive as the faults have left it, and run `target remove` at each computer."""
        cluster, model = self._cluster, self._model

        async def remove(connection: CommandContext) -> None:
            for line in await ask_targets(connection):
                await remove_target(connection, line.id, force=True)

        self._pull()
        self._service.fault_share = 0.0
        if self._copied:
            kept = {one.id for one in self._copied.values() if one.prefix not in model.ruled} - model.forgotten
            self._promises.append(_Promise(self._copy(), set() if cluster.plan.has(ActionKind.STEAL) else kept))
        for home in cluster.in_use:
            cluster.switch_on(home)
            self._connect(home, _MOUNTS[0])
            await cluster.command(Command(home), remove)
            self._pull()

    async def fill(self, rng: random.Random) -> None:
        """Update the drive at each computer once all is healed: it must then have all files and snapshots."""
        cluster = self._cluster
        for home in cluster.in_use:
            if not await self.plug(Command(home), rng) or not await self._sync_as_advised(Command(home), rng):
                violated(Invariant.TARGET_RECOVERS, f"{home} cannot update the target")
        self._pull()
        data_view = await self._view_of_recovery()
        listed = await cluster.command(Command(cluster.in_use[-1]), list_snapshots)
        assert isinstance(listed, list)
        files = {one.key: one.digest for one in data_view.files}
        self._promises.append(_Promise(self._copy(), {one.id for one in listed if not one.damaged}, files))

    async def _view_of_recovery(self) -> DataView:
        """Return the members' files, merged with the catalogs that lost computers have written only to the drive.

        A recovery reads the last update of every computer, which may have been offline when it wrote it.
        """
        cluster, drive = self._cluster, self._copy()
        members = [cluster.data_of(home) for home in cluster.members]
        known = newest(head for one in members for head in one.heads)
        heads = (await self._list_states(drive)).heads_in(cluster.card.network)
        unheard = tuple(one for one in heads if one.chain not in known or one.sequence > known[one.chain].sequence)
        only_there = NodeData(frozenset(cluster.disk_records.in_objects(drive.objects)), unheard)
        return cluster.oracle.data_view([*members, only_there] if unheard else members)

    async def _list_states(self, drive: SimDrive) -> StateListing:
        cluster = self._cluster
        target = Subfolder(drive, Descriptor.parse(drive.objects[DESCRIPTOR]).folder)
        clock, entropy = cluster.host(cluster.in_use[-1]).clock, SeededEntropy(cluster.plan.seed, "listing of states")
        return await list_states(Requests(target, clock, entropy), state_key(cluster.keys))

    async def _choose_network(self, home: str, drive: SimDrive) -> None:
        """Put a new computer into the former network if a copy of the drive has no update from after the move."""
        cluster = self._cluster
        if not cluster.has_moved:
            return
        if any(state.network == cluster.card.network for _, state in (await self._list_states(drive)).newest):
            cluster.coverage.note(RareEvent.MOVED_RECOVERED_FROM_TARGET)
        else:
            cluster.certify_in(home, cluster.first_card)
            cluster.coverage.note(RareEvent.MOVED_RECOVERED_FROM_DRAWER)
        cluster.promises.change_network(cluster.grid.members[home].config.network)

    async def _sync_as_advised(self, how: Command, rng: random.Random) -> bool:
        """Run `target sync`. If it fails and advises a repair, run that, and then `target sync` again."""
        if await self.sync(how, rng):
            return True
        if "capsa repair" not in self._last_advice:
            return False
        await self._cluster.command(how, repair_copies)
        return await self.sync(how, rng)

    async def check(self) -> None:
        """Raise a `ViolationError` unless a computer without network recovers what each copy of the drive must have."""
        rng = seeded_rng(self._cluster.plan.seed, "wear of disks")
        for promise in self._promises:
            cluster = self._cluster
            home = cluster.add_computer(slot_of(cluster.homes[0]))
            await self._choose_network(home, promise.drive)
            _wear(promise.drive, rng)
            cluster.log(f"{home} recovers from the target")
            cluster.set_offline(home, offline=True)
            mount = self._connect(home, _MOUNTS[0], promise.drive)
            cluster.start(home)
            done = await cluster.command(Command(home), partial(recover_from_drive, mount=mount))
            listed = await cluster.command(Command(home), list_snapshots)
            if not isinstance(done, TargetWork) or not isinstance(listed, list):
                violated(Invariant.TARGET_RECOVERS, f"{home} cannot recover: {done!r}, {listed!r}")
            if missing := promise.snapshots - {one.id for one in listed}:
                violated(Invariant.TARGET_RECOVERS, f"{home} does not list snapshot {min(missing)[:8]}")
            for snapshot in (one for one in listed if one.id in promise.snapshots):
                await self._restores.check(home, snapshot, Invariant.TARGET_RECOVERS)
            if promise.files is not None:
                found = await cluster.command(Command(home), _digests)
                if promise.may_have_more and isinstance(found, dict):
                    found = {path: digest for path, digest in found.items() if path in promise.files}
                if found != promise.files:
                    violated(Invariant.TARGET_RECOVERS, f"{home} has {found!r}, not {promise.files!r}")
            cluster.coverage.note(RareEvent.TARGET_RECOVERED)
            await cluster.cut_power(home)


def _wear(drive: SimDrive, rng: random.Random) -> None:
    """Flip a bit in some of the files that have parity. That must cost a recovery nothing."""
    for name, data in sorted(drive.objects.items()):
        if name.split("/")[-2] in (OBJECTS, STATES) and parity_file_of(name) in drive.objects and rng.random() < 0.3:
            at = rng.randrange(len(data))
            drive.objects[name] = data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


async def _digests(connection: CommandContext) -> dict[str, bytes]:
    """Read all current files, and return the digests of their contents by path."""
    digests, reader = {}, connection.reader(listed=True)
    async for view in (await connection.contents()).scan(""):
        if view.current is not None:
            await reader.read(await reader.open(view.current.cap), out := io.BytesIO())
            digests[view.path] = blake3(out.getvalue()).digest()
    return digests
