"""Keep this computer's targets up to date, read blocks from them, and run the tasks that commands ask for."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Coroutine, Mapping, Set
from contextlib import suppress
from typing import Any, Final

from capsa.advice import Advice, advise
from capsa.core.backup.settings import DAY
from capsa.core.bucket.objects import short_id
from capsa.core.catalog.heads import Head
from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.control.targets import Condition, DeviceMark, HeldBack, ParityStatus, TargetAddress, TargetLine, Task
from capsa.core.copies.grades import TargetCoverage
from capsa.core.copies.locations import lacked_by_all
from capsa.core.health.space import SEE_USAGE
from capsa.core.ids import BlockId, Buffer, ClaimId, NodeId
from capsa.core.targets.deletion import reaches_back
from capsa.core.targets.layout import FOLDER, VERSION, Descriptor
from capsa.core.targets.pacing import REST_SECONDS_MAX, next_update_pause
from capsa.core.text.quantities import count_of, join
from capsa.errors import CapsaError, DiskError, NoSpaceError, NotFoundError, UnreachableError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.members.node_lists import name_nodes
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.claims import KeptOnTargets
from capsa.node.targets.borrowed import BorrowedBlocks
from capsa.node.targets.collection import TargetCollector
from capsa.node.targets.connection import EmptiedError, TargetConnection
from capsa.node.targets.eviction import LocalCopyEviction
from capsa.node.targets.locations import TargetLocations
from capsa.node.targets.observations import TargetObservations
from capsa.node.targets.other_servers import OtherServers
from capsa.node.targets.other_stores import OtherStoreRecovery
from capsa.node.targets.parity_records import ParityRecords
from capsa.node.targets.parity_upkeep import ParityUpkeep
from capsa.node.targets.progress import Progress
from capsa.node.targets.recovered import RecoveredComputers
from capsa.node.targets.recovery import TargetRecovery, marks_of
from capsa.node.targets.registry import TargetRecord, TargetRegistry
from capsa.node.targets.seeding import Seeder
from capsa.node.targets.stream import TargetStream
from capsa.node.targets.update import UPKEEP_SECONDS, TargetUpdater
from capsa.node.targets.writes import TargetWrites
from capsa.runtime import TaskOwner, concurrently, loop_time
from capsa.stores.bucket.base import BucketError, BucketRefusedError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import Places, create_target, read_descriptor, with_target_options
from capsa.stores.targets.directory import AbsentError, FolderFullError, OutOfReachError, RemoteAbsentError
from capsa.stores.targets.reserve import try_to_fill
from capsa.suppression import log_suppressed, suppress_and_log

LOOK_SECONDS: Final = 15.0
"""The interval between checks for target disks that have been plugged in."""
_CONNECTION_IDLE_SECONDS: Final = 300.0
"""After this long without a request, the connection to a server is closed, so that the server can go to sleep."""
_SCRUB_SIZE: Final = 1024**3
"""The bytes of each target disk that a running node verifies per day."""
_FULL_HINT: Final = "Free some space on it, or use a larger one." + SEE_USAGE

_log = logging.getLogger(__name__)


class TargetKeeper(Component, TaskOwner):
    """Manages this computer's backup targets: updates them, reads from them, and runs commands' tasks on them."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        places: Places,
    ) -> None:
        super().__init__(context)
        self.registry = registry = TargetRegistry(context)
        self.parity = ParityRecords(context)
        self.observations = observations = TargetObservations(context)
        self.places = places
        self._context = context
        self._members = peers.members
        self._liveness = peers.liveness
        self._pause = replication.pause
        self._inheritance_search = replication.inheritance_search
        self._last_count = replication.last_count
        self._recovered = RecoveredComputers(context, peers)
        self.other_servers = other_servers = OtherServers(context, peers, replication.releases, self._recovered)
        self.recovery = TargetRecovery(context, peers, replication, registry, other_servers)
        self._other_stores = OtherStoreRecovery(context, peers, self.recovery, places)
        self.locations = locations = TargetLocations(
            context, peers, replication.census, registry, self._recovered, observations
        )
        self.borrowed = BorrowedBlocks(context, peers, registry, locations)
        self._updater = TargetUpdater(
            context,
            peers,
            replication,
            registry,
            self.recovery,
            self._recovered,
            other_servers,
            locations,
            observations,
        )
        self.collector = TargetCollector(context, peers, maintenance.collector.bin_clock, registry, self._updater)
        maintenance.collector.longest_target_bin = self._longest_bin
        self._eviction = LocalCopyEviction(
            context, peers, replication.damage, replication.survey, registry, locations, self._updater
        )
        self.writes = TargetWrites(context, self, self._updater)
        self.stream = TargetStream(context, registry, self._updater, self.connection, self.spawn)
        self._seeder = Seeder(context, peers, replication, maintenance)
        self._connections: dict[str, TargetConnection] = {}
        self._catching_up: dict[str, asyncio.Task[None]] = {}
        self._worker = PeriodicWorker(
            self._poll_targets, pause=LOOK_SECONDS, log=_log, failure="updating targets postponed"
        )
        self._storage.tier.read = self._read_relied_on
        replication.fetcher.read_targets = self.read
        replication.offloader.targets = self
        replication.releases.find_kept_on_targets = self._find_kept

    async def open(self) -> None:
        """Load the saved targets, their parity records and observations, and the list of recovered computers."""
        await self.registry.open()
        await self.parity.open()
        await self.observations.open()
        await self._recovered.open()

    async def run(self) -> None:
        """Run the automatic updates and all other tasks on targets, until cancelled."""
        await concurrently([super().run(), self._worker.run()])

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task that ends with the node at the latest. It must not raise."""
        if self._tasks is None:
            work.close()
            raise UnreachableError("This node is stopping.")
        return self._tasks.create_task(work)

    def connection(self, target: str) -> TargetConnection:
        """Return the shared connection to a target by its id. Raises `NotFoundError` if the id is unknown."""
        record = self.registry.get(target)
        if target not in self._connections:
            self._connections[target] = self.make_connection(target, record.address)
        return self._connections[target]

    def is_own(self, descriptor: Descriptor) -> bool:
        """Whether a target was made by this owner, in this network or in one that the owner has left."""
        former = (one.network for one in self._members.roster.former_networks(self._config.owner))
        networks = {network.hex() for network in (self._config.network, *former)}
        return descriptor.owner == self._config.owner.hex() and descriptor.network in networks

    def expire_absences(self) -> None:
        """Make sure that a new command does not fail only because a target was absent for an earlier one."""
        for connection in self._connections.values():
            connection.expire_absence()

    def expire_listings(self) -> None:
        """Make sure that no later command relies on a listing that was made for an earlier one."""
        for connection in self._connections.values():
            connection.expire_listings()

    def make_connection(self, target: str, address: TargetAddress, suffix: str = "") -> TargetConnection:
        """Create a new connection to one of this computer's targets, which records any losses that its reads find."""
        connection = TargetConnection(
            self._context, self.places, self.spawn, target, address, self.registry.key, suffix
        )
        connection.losses, connection.parity = self.locations, self.parity
        return connection

    async def _locate(self, connection: TargetConnection) -> Descriptor:
        """Find a target for a task that holds its write lock, and record whether it was unreadable or unreachable."""
        await connection.return_to(self.registry.get(connection.id).address)
        try:
            descriptor = await connection.locate(is_in_task=bool(connection.copied_early))
        except CapsaError as error:
            await self._note_attempt(connection, error)
            raise
        await self._note_attempt(connection, None)
        return descriptor

    async def _note_attempt(self, connection: TargetConnection, error: CapsaError | None) -> None:
        """Record the outcome of an attempt to reach a target. A server that answers but lacks it causes a warning."""
        is_unreadable = isinstance(error, RemoteAbsentError) or not isinstance(error, AbsentError | EmptiedError | None)
        # While a server is unreachable, an earlier warning stays in place until the server answers again.
        if not isinstance(error, OutOfReachError):
            await self._note(connection.id, is_unreadable=is_unreadable)
        with suppress(DiskError, NoSpaceError):
            await self.registry.note_reach(connection.id, is_out_of_reach=isinstance(error, OutOfReachError))

    async def _note(self, target: str, **fields: object) -> None:
        """Update fields of a target's record, ignoring a full or failed local disk."""
        with suppress(DiskError, NoSpaceError):
            await self.registry.change(target, **fields)

    def _find_kept(self, sender: NodeId | None) -> KeptOnTargets:
        """Return which claims the targets must keep although another computer, `sender` if known, has released them."""
        if not self.registry.records or self.other_servers.explain_release(sender):
            return KeptOnTargets.NONE
        return KeptOnTargets.ALL_FILES if self.other_servers.nodes() else KeptOnTargets.OWN

    # --- the status of targets

    async def check_states(self, connection: TargetConnection, *, use_cache: bool = False) -> None:
        """Refresh the record of a target's contents from its state files, unless a task is writing to the target."""
        await self._return_if_idle(connection)
        # Unlike in `_locate`, finding the target ends no warning here, because its state files may still be unreadable.
        try:
            await connection.locate()
        except CapsaError as error:
            await self._note_attempt(connection, error)
            raise
        if not connection.write_lock.locked():
            await self._follow_states(connection, use_cache=use_cache)

    async def _return_if_idle(self, connection: TargetConnection) -> None:
        recorded = self.registry.get(connection.id).address
        if connection.address != recorded and not connection.write_lock.locked():
            async with connection.write_lock:
                await connection.return_to(recorded)

    async def _follow_states(self, connection: TargetConnection, *, use_cache: bool = False) -> None:
        """Refresh the record of a located target's contents, and record whether its state files could be read."""
        async with connection.write_lock:
            try:
                await self.locations.follow_states(connection, await connection.states(use_cache=use_cache))
            except BucketError as error:
                await self._note_attempt(connection, error)
                raise
            await self._note_attempt(connection, None)

    async def describe(self, record: TargetRecord, *, look: bool = False) -> TargetLine:
        connection = self.connection(record.id)
        if look and not connection.address.kind.uses_network:
            with suppress_and_log(CapsaError, TimeoutError, reason="The status shows a target that cannot be read."):
                async with asyncio.timeout(self._timing.hedge):
                    await self.check_states(connection, use_cache=True)
            record = self.registry.records.get(record.id, record)
        heads, listing = record.heads, record.listing
        if await self._misses_discovery(record):
            heads = tuple(
                mark for mark in heads if not self._members.is_revoked(self._config.owner, NodeId(mark.device))
            )
        return TargetLine(
            record.id,
            record.name,
            connection.address,
            record.added,
            min(record.updated, listing.time) if listing and listing.fault and listing.time else record.updated,
            heads,
            is_current=await self.is_current(record),
            is_present=connection.is_present,
            is_busy=connection.write_lock.locked(),
            shares_disk=record.shares_disk,
            size=record.size + self.parity.size(record.id),
            only_there=record.only_there,
            bin_days=record.bin_days,
            failure=record.failure,
            lacks=record.lacks,
            may_lack_inherited=bool(self._inheritance_search.unasked) or await self._last_count.may_lack_catalogs(),
            has_read_error=connection.has_read_error,
            fault=record.fault,
            listed=None if listing is None else listing.time,
            has_data=bool(listing and listing.states) and not record.is_catalog_damaged,
            lacks_other_computers=self.lacks_other_computers(record),
            is_out_of_reach=record.id in self.registry.out_of_reach and not connection.is_present,
            parity=self.parity.status(record.id) if connection.address.kind.has_parity else ParityStatus(),
            observed=self.observations.of(record.id),
            silent_servers=tuple(one.called for one in name_nodes(self._members, self._find_silent_servers(record))),
            is_of_cluster=bool(self.other_servers.nodes()),
        )

    def _find_silent_servers(self, record: TargetRecord) -> set[NodeId]:
        """Return the other servers that do not answer now, or did not answer a target's last update."""
        return self.other_servers.out_of_reach() | self.other_servers.nodes().intersection(record.unasked)

    def lacks_other_computers(self, record: TargetRecord) -> bool:
        """Whether a target may lack files or the current catalog of any of the owner's other computers."""
        if self._find_silent_servers(record):
            return True
        copied = {head.device for head in self._updater.heads()}
        others = [head for head in self._members.own_heads() if head.entries and head.device not in copied]
        return record.lacks_recovered or not all(record.listing and record.listing.has(one) for one in marks_of(others))

    async def is_current(self, record: TargetRecord) -> bool:
        """Whether a backup target is undamaged and up to date with the catalogs that this computer writes to it.

        It may also have other computers' catalogs, as after a recovery from it. It is outdated if, since its last
        update, a member has reported data of the owner's revoked computers, or has left and handed that data on, or if
        a silent server has returned.
        """
        if record.listing is None or record.listing.fault or record.is_damaged:
            return False
        if not record.updated or record.failure or await self._misses_discovery(record):
            return False
        has_answered = set(record.unasked).difference(
            self._inheritance_search.unasked, self.other_servers.out_of_reach()
        )
        marks = marks_of(self._updater.heads())
        return not has_answered and set(marks) <= set(record.heads) and all(map(record.listing.has, marks))

    async def _misses_discovery(self, record: TargetRecord) -> bool:
        """Whether a backup target is outdated because files of revoked computers were found after its last update.

        Comparing the catalogs' versions would not show this.
        """
        kept = await self._last_count.recall()
        return record.discoveries != kept.discoveries or await self._last_count.lacks_claims()

    async def find_coverage(self, lacking: Mapping[str, Set[bytes]], *, wants_copies: bool) -> TargetCoverage:
        """Summarise how completely the targets cover the owner's data.

        `lacking` has the claim parts that each target lacks. `wants_copies` says whether any claim lacks remote copies.
        """
        rule, records = self.locations.rule(), self.registry.records
        current = [target for target in lacking if target in records and await self.is_current(records[target])]
        complete = (one for one in current if not lacking[one] and not self.lacks_other_computers(records[one]))
        enough = [target for target in lacking if rule.is_enough([target], wants_copies)]
        has_catalog = any(target in enough for target in current)
        return TargetCoverage(
            rule.replace_members,
            has_catalog=bool(current),
            has_enough=rule.replace_members and has_catalog and lacked_by_all(lacking, enough) == set(),
            complete=tuple(complete),
        )

    # --- tasks

    async def work(self, task: Task, target: str, progress: Progress) -> None:
        """Carry out a task on one of this computer's targets. An error names the target."""
        connection, name = self.connection(target), self.registry.get(target).name
        try:
            async with connection.write_lock:
                if task in (Task.REMOVE, Task.ABANDON):
                    await self._remove(connection, progress, fetch_back=task is Task.REMOVE)
                elif task is Task.RECOVER:
                    await self._recover(connection, progress)
                else:
                    await self._update(connection, task, progress)
            await self._measure(even_if_unchanged=task.collects)
            if progress.read_error is not None:
                raise progress.read_error
        except CapsaError as error:
            raise _with_target_name(error, name) from None

    async def _recover(self, connection: TargetConnection, progress: Progress) -> None:
        await self._locate(connection)
        found = await connection.states(salvaging=True)
        await self._recovered.note(found.heads_in(self._config.network))
        await self.recovery.recover(connection, progress)
        await self.locations.note_recovery(connection, found, progress.lacking)
        self._inheritance_search.wake()

    async def recover_from_copy(self, target: str, address: TargetAddress, progress: Progress) -> None:
        """Take in what a target has lost or cannot deliver from a copy of it at another place, which is only read."""
        original = self.connection(target)
        copy = TargetConnection(self._context, self.places, self.spawn, target, address, self.registry.key, ".copy")
        async with original.write_lock:
            unreadable = await self._find_losses(original)
            try:
                # An index that an interrupted recovery has left may describe yet another copy.
                await copy.forget()
                found = await copy.states(salvaging=True)
                await self._recovered.note(found.heads_in(self._config.network))
                await self.recovery.recover(copy, progress, unreadable_in_original=unreadable)
            finally:
                await copy.forget()
        self._inheritance_search.wake()

    async def _find_losses(self, connection: TargetConnection) -> set[BlockId]:
        """Record the blocks of a target's missing and truncated objects, and return those of its unreadable objects."""
        unreadable = set[BlockId]()
        with suppress_and_log(CapsaError, reason="The losses that are known already can be repaired all the same."):
            for prefix in await connection.used_prefixes():
                async with connection.using(prefix, compare=True) as store:
                    for path in self.observations.of(connection.id).unreadable:
                        unreadable.update(await store.blocks_in(path.removeprefix(f"{prefix}/")))
            await connection.report_losses(own_prefix=short_id(self._config.node))
        return unreadable

    async def _locate_for_writing(self, connection: TargetConnection, progress: Progress) -> Descriptor:
        """Find a target. Create an emptied bucket's target again under its id, so that what is left still counts."""
        with suppress(EmptiedError):
            return await self._locate(connection)
        config, record, progress.found_fault = self._config, self.registry.get(connection.id), Condition.EMPTIED
        descriptor = Descriptor(
            VERSION, record.id, record.name, config.owner.hex(), config.network.hex(), record.bin_days
        )
        await create_target(Requests(self.places.open(connection.address), self._clock, self._entropy), descriptor)
        return await self._locate(connection)

    async def _update(self, connection: TargetConnection, task: Task, progress: Progress) -> None:
        name, offered = self.registry.get(connection.id).name, list[ReleaseNote]()
        if task.collects:
            offered, connection.offered = list(connection.offered.values()), {}
            progress.was_ahead = connection.was_ahead
        try:
            descriptor = await self._locate_for_writing(connection, progress)
            progress.copied, connection.copied_early = progress.copied + connection.copied_early, 0
            if is_elsewhere := connection.address.location != self.registry.get(connection.id).address.location:
                await self.registry.note_seen_at(connection.id, connection.address)
                await self.observations.note_place(connection.id, connection.address.location)
            # The descriptor is not authenticated, so it cannot shorten the period that this computer knows.
            bin_days = max(descriptor.bin_days, self.registry.get(connection.id).bin_days)
            await self.registry.change(connection.id, bin_days=bin_days)
            try:
                await self._updater.update(
                    connection, progress, upkeep=task is not Task.UPDATE, check=task is Task.CHECK
                )
            except (NoSpaceError, BucketError) as error:
                if not task.collects or progress.was_ahead:
                    raise
                if isinstance(error, BucketError):
                    if not (task.is_request_for_space and await self._refuses_writes(connection, error)):
                        raise
                    connection.failed_writes.mean_full = True
                await self.collector.make_room(connection, offered, progress)
                await self.collector.collect(connection, bin_days, progress, task)
                connection.reopen()
                await self._updater.update(connection, progress, upkeep=True)
            await self._eviction.rely_on_targets()
            await self._eviction.catch_up(connection)
            await connection.repair_descriptor()
            if task.collects:
                await self.collector.collect(connection, bin_days, progress, task)
            await self._updater.complete_parity(connection)
            await self._repair_late_damage(connection, progress)
        except AbsentError as error:
            connection.is_present = False
            await self._note_attempt(connection, error)
            await self.note_if_refused(connection.id, error)
            raise
        except CapsaError as error:
            await self._note_failure(connection.id, _with_target_name(error, name).message)
            if await self.note_if_refused(connection.id, error) and connection.failed_writes.names:
                error.advice += advise(
                    "If the target is full, `capsa bin empty --target={name}` deletes your removed data from it.",
                    web="If the target is full, empty its bin.",
                    name=name,
                )
            if isinstance(error, NoSpaceError):
                with suppress_and_log(CapsaError, reason="The full target has been recorded, and is reported."):
                    await self.collector.drop_unwritten(connection)
                    await self._updater.complete_parity(connection, only_count=True)
            with suppress_and_log(CapsaError, reason="The update's own failure has been recorded, and is reported."):
                await self.borrowed.fetch_claimed()
            raise
        finally:
            connection.failed_writes.reset()
            connection.was_ahead = progress.was_ahead
            connection.next_update_at = loop_time() + REST_SECONDS_MAX
        if not (connection.address.kind.uses_network or progress.lacking):
            connection.next_update_at = loop_time() + connection.update_delay_s
        connection.has_read_error = False
        if not is_elsewhere:
            await self.observations.note_place(connection.id, b"")
        await self.observations.note_written(connection.id, progress.copied + progress.freed)
        if not progress.copied:
            await self._repeat_refused_write(connection)
        await self.observations.note_updated(connection.id, is_complete=not progress.lacking)
        self.stream.note_updated(connection.id)
        progress.is_collection_due = self.collector.is_due(connection, progress)
        # Unknown claims are not recorded as a failure. The status would then say that files are missing from the
        # target, although they may be there.
        if progress.lacks_claims:
            await self._note_failure(connection.id, "")
        elif progress.lacking:
            await self._note_failure(connection.id, self._describe_lack(name, progress))

    async def _repeat_refused_write(self, connection: TargetConnection) -> None:
        """Find out whether a target would now accept a program's write that it has refused, by writing filler."""
        if size := self.observations.of(connection.id).refused_size:
            # This bypasses the parity layer, which would delete parity to make space.
            requests = Requests(
                self.places.open(connection.address, f"{FOLDER}/{connection.id}"), self._clock, self._entropy
            )
            with suppress_and_log(CapsaError, reason="The status goes on reporting the refused write."):
                await try_to_fill(requests, short_id(self._config.node), size)
                await self.observations.note_written(connection.id, size)

    async def note_if_refused(self, target: str, error: CapsaError, size: int = 0) -> bool:
        """Record a failed write if the target has refused it, rather than being unplugged, out of reach or slow.

        `size` is the bytes of a write that no update repeats. Returns whether it was a refusal.
        """
        if isinstance(error, AbsentError) and not isinstance(error, RemoteAbsentError):
            return False
        is_explained = isinstance(error, NoSpaceError | BucketRefusedError)
        if not (is_explained or await self._refuses_writes(self.connection(target), error)):
            return False
        message = _with_target_name(error, self.registry.get(target).name).message
        await self.observations.note_refusal(target, message, size)
        return True

    async def _refuses_writes(self, connection: TargetConnection, error: CapsaError) -> bool:
        """Whether a task has ended with this error because an upload has failed, although the server delivers files."""
        if connection.failed_writes.names and isinstance(error, BucketError) and not isinstance(error, AbsentError):
            with suppress_and_log(CapsaError, reason="A server that fails all requests is down, and not full."):
                return await read_descriptor(self.places, connection.address) is not None
        return False

    async def _repair_late_damage(self, connection: TargetConnection, progress: Progress) -> None:
        """Update a target once more if an eviction, a compaction or a reader has met damage since its update began."""
        await connection.report_losses(own_prefix=short_id(self._config.node))
        if self.registry.get(connection.id).is_damaged:
            progress.is_finished = False
            await self._updater.update(connection, progress)
            await self._eviction.catch_up(connection)

    def _describe_lack(self, name: str, progress: Progress) -> str:
        if progress.lacks_quorum:
            return f"{name} may lack files of the cluster, because too few of its hosts answer."
        if progress.awaited:
            members = join([one.name for one in name_nodes(self._members, progress.awaited)])
            verb = "has" if len(progress.awaited) == 1 else "have"
            return f"{name} may lack files of your revoked computers: {members} {verb} not listed them yet."
        where = "only other targets have" if progress.lacking == progress.elsewhere else "nothing within reach has"
        return f"{name} lacks {count_of(len(progress.lacking), 'block')} that {where}."

    async def _measure(self, *, even_if_unchanged: bool) -> None:
        """Note how much is only on each target. That takes seconds for a terabyte, so the status does not do it."""
        places = self._storage.tier.places
        if even_if_unchanged or places.has_changed:
            places.has_changed = False
            for target in list(self.registry.records):
                await self.registry.change(target, only_there=await self._eviction.size_only_on(target))

    async def note_lacks(self, target: str, snapshots: tuple[str, ...]) -> None:
        """Record that a target has the whole current catalog except for the given older snapshots."""
        await self.registry.change(target, lacks=snapshots, counted=marks_of(self._updater.heads()), excused=())

    async def note_removals_copied(self, marks: Collection[DeviceMark]) -> None:
        """Allow the backup targets to free the files that the owner has deleted from other computers.

        Call this once the deletions are copied into this computer's catalog. `marks` has the versions of the other
        computers' catalogs from which they were copied.
        """
        await self._updater.note_removals_copied(marks)

    async def held_back(self, target: str, after: bytes) -> HeldBack:
        """List the removed data that a backup target still keeps, because the catalogs on the target may refer to it.

        Returns those catalogs' signed roots, and one batch of the data's claim ids. `after` is the last id of the
        previous batch.
        """
        connection = self.connection(target)
        async with connection.write_lock:
            return await self.collector.held_back(connection, after)

    async def complete_heads(self, before: int) -> list[Head]:
        """Return the catalog roots of the last complete backups, from the targets whose newer backups are incomplete.

        Only backups from before the Unix time `before` count. Targets keep these signed roots (heads) longer than a
        node does.
        """
        heads = list[Head]()
        for connection in map(self.connection, list(self.registry.records)):
            with suppress_and_log(CapsaError, reason="The nodes and other targets may have the catalog's history."):
                await connection.locate()
                for states in (await connection.states()).authentic.values():
                    found = await states.last_complete()
                    if found and found != states.newest and found.name.time < before:
                        heads += found.state.parse_heads() if found.state.network == self._config.network else ()
        return heads

    def _longest_bin(self) -> float:
        return max((record.bin_days * DAY for record in self.registry.records.values()), default=0)

    async def check_history_reaches(self, before: int, ripe: int) -> list[bool]:
        """Return, for each computer's store on the targets, whether it still has its catalog of the Unix time `before`.

        Catalog states that were superseded by the Unix time `ripe` may have expired. Stores that did not exist yet are
        omitted. An unreadable target counts as False.
        """
        kept = list[bool]()
        for connection in map(self.connection, list(self.registry.records)):
            try:
                await connection.locate()
                for states in (await connection.states()).authentic.values():
                    names, complete = [one.name async for one in states.oldest_first()], await states.last_complete()
                    has_kept = reaches_back(names, complete.name if complete else None, before=before, ripe=ripe)
                    if names[0].time < before or not has_kept:
                        kept.append(has_kept)
            except CapsaError as error:
                log_suppressed(error, reason="The result says that the target's history is uncertain.")
                kept.append(False)
        return kept

    async def _note_failure(self, target: str, failure: str) -> None:
        await self._note(target, failure=failure[:512])

    async def find_sole_claims(self, target: str) -> list[ClaimId]:
        """Find the data whose only copy is on the given backup target, and return the sorted ids of its claims."""
        await self._eviction.rely_on_targets(for_local_damage=True)
        return await self._eviction.find_sole_claims(self.registry.get(target).id)

    async def find_borrowing_claims(self) -> list[ClaimId]:
        """Find this computer's data that would be lost if another computer deleted its own from a shared backup target.

        Returns the sorted ids of that data's claims.
        """
        return await self._eviction.without_copy_at_members(await self.borrowed.find_claims())

    async def _check_before_removal(self, connection: TargetConnection) -> None:
        """Refresh the record of a target's contents. Raise if they stay unknown, and may include a last copy."""
        try:
            await self._locate(connection)
            await self.locations.follow_states(connection, await connection.states())
        except CapsaError as error:
            record = self.registry.get(connection.id)
            if record.listing is None and record.updated and await self._eviction.has_claims_on_no_node():
                reason = _with_target_name(error, record.name).message
                message = f"{record.name} may have data that is on no computer. {reason}"
                raise DiskError(message, error.advice) from None
            log_suppressed(error, reason="The existing records tell whether the target has a last copy.")

    async def _remove(self, connection: TargetConnection, progress: Progress, *, fetch_back: bool) -> None:
        if fetch_back:
            await self._check_before_removal(connection)
            has_sole_claims = bool(await self.find_sole_claims(connection.id))
            try:
                await self._eviction.fetch_back(connection, progress)
            except CapsaError as error:
                if has_sole_claims:
                    raise
                log_suppressed(error, reason="The members have everything that could not be fetched.")
            staying = [self.connection(target) for target in self.registry.records if target != connection.id]
            await self._eviction.fetch_unproven(connection, staying, progress)
        await self._eviction.give_up(connection.id)
        # The listing is cleared first, so that a crash cannot leave a listing without its rows.
        await self._note(connection.id, listing=None)
        await self.locations.forget(connection.id)
        await self.registry.remove(connection.id)
        await self.parity.note_removed(connection.id)
        await self.observations.note_removed(connection.id)
        await connection.forget()
        del self._connections[connection.id]
        await self.places.close_idle(0)

    async def recover_other_store(self, address: TargetAddress, progress: Progress) -> None:
        """Take in the owner's data from another node's data directory or bucket."""
        await self._other_stores.recover(address, progress)
        present = self._liveness.present()
        await self._recovered.note(head for head in self._members.own_heads() if head.device not in present)
        self._inheritance_search.wake()

    async def seed(self, address: TargetAddress, progress: Progress) -> None:
        """Copy the blocks that this node should hold for another member from that member's backup disk.

        The disk was carried here, so that the blocks need not be sent over the network.
        """
        if (descriptor := await read_descriptor(self.places, address)) is None:
            raise NotFoundError(
                "There is no target at this place.", "Give the folder that has the folder capsa-target."
            )
        if descriptor.id in self.registry.records:
            raise NotFoundError(
                "This is a target of this computer.", "Import it on the computer of a member who is to hold copies."
            )
        connection = TargetConnection(self._context, self.places, self.spawn, descriptor.id, address, b"")
        await self._seeder.seed(connection, descriptor, progress)

    # --- catching up

    async def _poll_targets(self) -> None:
        self.stream.drop_idle()
        for record in list(self.registry.records.values()):
            connection, running = self.connection(record.id), self._catching_up.get(record.id)
            if (
                self._config.serving
                and not self._config.read_only
                and not connection.write_lock.locked()
                and (running is None or running.done())
            ):
                self._catching_up[record.id] = self.spawn(self._catch_up(connection))
            if not connection.write_lock.locked():
                await connection.close_idle()
        await self.places.close_idle(_CONNECTION_IDLE_SECONDS)

    async def _catch_up(self, connection: TargetConnection) -> None:
        """Update an outdated target in the background: at once if it was just plugged in, otherwise after a delay."""
        if connection.address.kind.uses_network and self._pause.reason is not None:
            # An automatic pause holds back only remote targets. A disk may be plugged in for just a few minutes.
            return
        with suppress_and_log(CapsaError, reason="The status shows a target that is absent, outdated or failing."):
            record = self.registry.get(connection.id)
            has_failed_check = self.observations.of(record.id).is_daily_check
            is_daily = has_failed_check or not 0 <= self._clock.now() - record.upkeep < UPKEEP_SECONDS
            if connection.address.kind.is_removable:
                await self._return_if_idle(connection)
                await connection.locate()
                # The disk may have been emptied while it was unplugged.
                if not connection.are_states_followed:
                    await self._follow_states(connection)
                    record = self.registry.get(connection.id)
            if loop_time() < connection.next_update_at or (await self.is_current(record) and not is_daily):
                return
            connection.update_delay_s = next_update_pause(
                connection.update_delay_s, loop_time() - connection.next_update_at
            )
            await self.work(Task.UPDATE, connection.id, Progress())
            if (
                is_daily
                and not connection.address.kind.uses_network
                and await self.is_current(self.registry.get(connection.id))
            ):
                await self._scrub(connection)

    async def _scrub(self, connection: TargetConnection) -> None:
        """Run the daily check of a disk, and repair any damage. A failed check is repeated after the next update."""
        try:
            async with self._updater.checking(connection.id, is_daily=True):
                is_damaged = await self._scrub_next_portion(connection)
        except CapsaError:
            connection.next_update_at = loop_time() + REST_SECONDS_MAX
            raise
        await self.observations.note_finished_check(connection.id, is_daily=True)
        if is_damaged:
            await self.work(Task.UPDATE, connection.id, Progress())

    async def _scrub_next_portion(self, connection: TargetConnection) -> bool:
        """Verify the next portion of a disk's objects, and return whether any are damaged or unreadable."""
        async with connection.write_lock, self._updater.writing(connection) as (store, _, states):
            parity = ParityUpkeep.of(connection, store, states)
            position = await self._updater.scrub(store, self.registry.get(connection.id).scrubbed, _SCRUB_SIZE, parity)
            await self.registry.change(connection.id, scrubbed=position)
            if parity:
                await parity.complete()
            return bool(await store.damaged() or await store.failing_objects())

    # --- for the local block store

    @property
    def replace_holders(self) -> bool:
        """Whether targets stand in for remote copies, because this computer has targets and no other node."""
        return self.locations.rule().replace_members

    async def evict(self, part: ClaimPart, claims: Set[ClaimId]) -> set[ClaimId]:
        """Free local space by moving the files with the given claim ids to the backup targets.

        This handles the blocks listed in `part`. Returns the claims that still have a local copy.
        """
        return await self._eviction.evict([self.connection(target) for target in self.registry.records], part, claims)

    async def read(self, block: BlockId) -> Buffer | None:
        """Return a block from any target that is there, or None."""
        if (data := self.stream.read(block)) is not None:
            return data
        with suppress(DiskError, NotFoundError):
            return await self._read_relied_on(block, ())
        return None

    async def _read_relied_on(self, block: BlockId, having: Collection[str]) -> Buffer:
        """Read a block from any target, trying first the targets in `having`, which are known to store it.

        Raises `DiskError` if one of those cannot be read now, and otherwise `NotFoundError` if no target has the block.
        """
        records = sorted(
            self.registry.records.values(), key=lambda one: (one.id not in having, one.address.kind.uses_network)
        )
        unread = list[CapsaError]()
        for record in records:
            try:
                if (data := await self.connection(record.id).read(block, short_id(self._config.node))) is not None:
                    return data
            except CapsaError as error:
                # The status detects an unplugged disk by itself. An absent server must count as a read error, or the
                # status would assume that it was searched and lacks the block.
                is_unplugged = isinstance(error, AbsentError) and record.address.kind.is_removable
                self.connection(record.id).has_read_error |= not is_unplugged
                unread += [_with_target_name(error, record.name)] * (record.id in having)
        if unread:
            names = join([record.name for record in records if record.id in having])
            raise DiskError(f"A block that is needed is only on {names}. {unread[0].message}", unread[0].advice)
        raise NotFoundError("No target has a block that is needed.")


def _with_target_name(error: CapsaError, name: str) -> CapsaError:
    """Return an error of a target's store with the target's name as its subject, and with advice for a target."""
    message = error.message
    if isinstance(error, NoSpaceError) and message == "The disk is full.":
        # The full disk is the local one, which holds the store's index and spool. Beside a target's name, "the disk"
        # would seem to mean the target.
        return NoSpaceError("This computer's disk is full.", "Free some space on this computer." + SEE_USAGE)
    for subject in ("The target", "The bucket"):
        message = message.replace(subject, name, 1) if message.startswith(subject) else message
    hint = _FULL_HINT if isinstance(error, NoSpaceError) and not isinstance(error, FolderFullError) else error.advice
    hint = with_target_options(Advice.of(hint))
    return type(error)(message, hint) if message != error.message else error
