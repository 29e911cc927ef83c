"""Update a backup target: copy the data that it lacks, write a manifest (state file), and only then apply deletions.

In this order, the newest manifest always names data that is on the target and claimed (pinned) there, whenever the disk
is pulled. A release (unpin) reaches the target only once the target has all that replaces the released data, so it
never costs a copy.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Mapping, Sequence, Set
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from capsa.advice import advise
from capsa.core.batches import batched
from capsa.core.bucket.objects import SEGMENT_SIZE, short_id
from capsa.core.catalog.heads import Head
from capsa.core.catalog.heads import newest as newest_heads
from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.control.targets import Condition, DeviceMark
from capsa.core.copies.locations import ClaimSpan
from capsa.core.ids import CLAIM_ID_SIZE, BlockId, Buffer, ClaimId, NodeId
from capsa.core.members.former import last_sequences, was_brought_along
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX
from capsa.core.signatures import encode_signed
from capsa.core.targets.deletion import reserve_size
from capsa.core.targets.layout import StateName, parse_state_name
from capsa.core.targets.state import NONCE_SIZE, SUPERSEDED_MAX, OmittedClaims, TargetState, seal_state
from capsa.errors import BusyError, CapsaError, IntegrityError, NotFoundError, RefusedError
from capsa.node.blocks.fetcher import NO_CLAIM
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack
from capsa.node.state.claims import REMOVED_ELSEWHERE
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.locations import TargetLocations
from capsa.node.targets.observations import TargetObservations
from capsa.node.targets.other_servers import Inquiry, OtherServers
from capsa.node.targets.parity_upkeep import ParityUpkeep
from capsa.node.targets.progress import Progress
from capsa.node.targets.recovered import RecoveredComputers
from capsa.node.targets.recovery import TargetRecovery, blocks_only_of, heads_with_root_in, live_blocks, marks_of
from capsa.node.targets.registry import TargetRegistry
from capsa.node.targets.unreadable import UnreadableObjects
from capsa.runtime import in_parallel
from capsa.stores.targets.directory import AbsentError
from capsa.stores.targets.reserve import fill_reserve
from capsa.stores.targets.states import AuthenticState, StateListing, States
from capsa.stores.targets.store import TargetStore
from capsa.suppression import suppress_and_log

UPKEEP_SECONDS: Final = 20 * 3600
"""The interval between full scans for releases that a target lacks.

It is less than a day, so that a nightly backup runs one even if it starts a little early.
"""
_INHERITANCE_SECONDS: Final = 60.0
"""How long an update waits for the claims of revoked computers to be collected.

Until those claims and their releases are known, the update cannot tell what the target needs.
"""
_HELD_PARTS_MAX: Final = 64
"""The maximum number of block lists (claim parts) that a target's update loads at once in its last copying round."""
_CATCH_UP_ROUNDS: Final = 3
"""The number of copying rounds after which an update stops chasing steady writes, however much is new."""
_ROUNDS_MAX: Final = 50
_BATCHES_AT_ONCE: Final = 2
_SCRUB_SIZE: Final = 64 * 1024 * 1024


class _PartToCopy(Struct, frozen=True):
    """One unit of a target's update: a signed block list (claim part), and its still needed blocks, to be copied."""

    part: ClaimPart
    blocks: Mapping[BlockId, ClaimId]
    releases: Sequence[bytes]
    """The signed releases (unpins) of those listed blocks that are no longer needed, and so not copied to the
    target.
    """
    released: Mapping[BlockId, ClaimId]
    """The blocks that only released claims list."""


class _CopiedParts(Struct):
    """Collects what an update has copied to a backup target so far, as the content of the target's next manifest.

    `whole` and `incomplete` have the digests of the block lists (claim parts) that were copied with all their needed
    blocks, or without some.
    """

    whole: set[bytes] = set()
    incomplete: set[bytes] = set()
    omitted: dict[bytes, OmittedClaims] = {}
    releases: set[bytes] = set()
    still_listed: Set[ClaimId] = frozenset()
    """Claims that another computer released, but that are kept because the local catalog still lists them."""
    in_other_stores: Set[bytes] = frozenset()
    """The digests of the block lists (claim parts) that other computers' backups on the same target have in full."""
    lacks_carried: bool = False
    """Whether some data of a recovered computer is only on other targets. It is unknown if current files need it."""
    is_conversion: bool = False
    """Whether the target's last state is from a former network, so that its releases must be written again."""
    unrecorded: Sequence[ClaimSpan] = ()
    """The claims (pins) of uploads that were still running, and so are not in the catalog that the target gets."""
    inquiry: Inquiry = field(default_factory=Inquiry)
    """Which nodes have failed to say what the owner's other servers have written."""


class TargetUpdater(Component):
    """Brings this computer's store on a target up to date. Callers must hold the target's write lock."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        registry: TargetRegistry,
        recovery: TargetRecovery,
        recovered: RecoveredComputers,
        other_servers: OtherServers,
        locations: TargetLocations,
        observations: TargetObservations,
    ) -> None:
        super().__init__(context)
        self._segments = self._storage.segments
        self._members = peers.members
        self._secrets = peers.secrets
        self._links = peers.links
        self._fetcher = replication.fetcher
        self._inheritance_search = replication.inheritance_search
        self._last_count = replication.last_count
        self._registry = registry
        self._recovery = recovery
        self._recovered = recovered
        self._other_servers = other_servers
        self._locations = locations
        self._observations = observations
        self._unreadable = UnreadableObjects(context, observations, self._fetch)
        self._foreign: dict[bytes, NodeId] = {}
        """A cache of the signers of other computers' claim parts, by digest, so that those are not read again."""

    def heads(self) -> list[Head]:
        """Return the catalog heads to write to targets: this computer's, and those of revoked or recovered computers.

        A server also writes those of the other servers. An uncommitted head that waits for a target to store it
        replaces its predecessor.
        """
        devices = self._own_devices() | self._recovered.carried() | self._other_servers.devices()
        heads = [head for head in self._members.own_heads() if head.device in devices]
        if (offer := self._members.offers.to_targets) is None:
            return heads
        offered = Head.parse(offer.head, self._config.network)
        others = (head for head in heads if head.digest not in (offered.previous, offered.digest))
        return sorted([*others, offered], key=lambda head: head.device)

    def _own_devices(self) -> set[NodeId]:
        own = self._members.chain.own
        return {self._config.node, own.device, *own.ended, *self._members.revoked()}

    def _copied_homes(self) -> set[NodeId]:
        """Return the computers whose data this one looks after: itself, and the owner's revoked or recovered ones."""
        carried = map(self._members.home_of, self._recovered.carried())
        return {self._config.node, *self._members.revoked_devices(), *carried}

    async def still_listed(self) -> set[ClaimId]:
        """Return the claims that another computer has released, while the catalogs for the targets still list them."""
        values = await self._on_disk(self._state.values_under, REMOVED_ELSEWHERE)
        starts = ((value, start) for value in values.values() for start in range(0, len(value), CLAIM_ID_SIZE))
        return {ClaimId(value[start : start + CLAIM_ID_SIZE]) for value, start in starts}

    async def note_removals_copied(self, marks: Collection[DeviceMark]) -> None:
        """Let backup targets drop files that the owner's other computers deleted, now that the local catalog agrees.

        `marks` are the versions of those computers' catalogs whose deletions were copied into the local catalog.
        Nothing changes if a newer version exists.
        """
        # The search for revoked computers' claims must end first, because it may find further releases.
        await self._inheritance_search.wait(_INHERITANCE_SECONDS)
        noted = await self._on_disk(self._state.values_under, REMOVED_ELSEWHERE)
        own = self._own_devices() | self._other_servers.devices()
        copied = {mark.device: mark.sequence for mark in marks}
        others = (head for head in self._members.own_heads() if head.device not in own)
        if noted and all(head.sequence <= copied.get(head.device, 0) for head in others):
            await self._on_disk(self._state.change_values, {}, [REMOVED_ELSEWHERE + name for name in noted])

    def own_prefixes(self) -> set[str]:
        """Return the names of the folders on a backup target that belong to this computer, or to those it replaces."""
        return set(map(short_id, (self._config.node, *self._members.roster.predecessors(self._config.node))))

    async def own_states(self, connection: TargetConnection, *, use_cache: bool = False) -> States:
        """Choose the folder on a backup target to which this computer writes, and return its manifests (state files).

        The folder of a computer that this one replaces is preferred, so that nothing is copied again. It must have an
        authentic manifest, unless this computer has recorded that it wrote the last one there itself.
        """
        own, listing = short_id(self._config.node), await connection.states(self.own_prefixes(), use_cache=use_cache)
        await self._check_network(listing)
        usable, recorded = dict(listing.authentic), self._recorded_state(connection)
        usable |= {
            prefix: states
            for prefix, states in listing.doubtful.items()
            if prefix == own or (recorded and prefix == recorded.prefix)
        }
        prefix = min(usable.keys() - {own}, default=own)
        return usable.get(prefix) or States(connection.requests, self._registry.key, prefix, ())

    async def _check_network(self, found: StateListing) -> None:
        """Raise `RefusedError` if a target has a backup from another network whose data this computer may lack.

        A new state would hide that backup, because its records cannot be imported into this network.
        """
        for _, state in found.newest:
            if state.network != self._config.network and not await self._has_data_of(state):
                raise RefusedError(
                    "The target has a backup that you made in another network, and that this computer may lack.",
                    advise(
                        "If the computer that made it is still in use, update the target there first. To read that "
                        "backup, run `capsa recover --home DIR --from DISK` with a new DIR. To back up this computer "
                        "to that disk, remove the target, make a new folder on the disk, and add that folder.",
                        web="To back up this computer to that disk, remove it under Backups, make a new folder on the "
                        "disk, and add that folder.",
                    ),
                )

    async def _has_data_of(self, state: TargetState) -> bool:
        """Whether this computer's updates include all that a state from a former network has."""
        former = self._members.roster.former_networks(self._config.owner)
        heads = [head for head in state.parse_heads() if head.digest not in state.acknowledged]
        marks = [(head.device, head.sequence) for head in heads]
        if not was_brought_along(former, state.network, marks) or await self._members.chain.any_unknown(heads):
            return False
        has_moved_itself = self._config.node in last_sequences(one for one in former if one.network == state.network)
        return has_moved_itself or await self._has_taken_over(last_sequences(former))

    async def _has_taken_over(self, former_sequences: Mapping[bytes, int]) -> bool:
        """Whether this computer has the whole catalog, and all claims, of the one that has changed networks.

        That computer may have been lost before the members had its data, or may still look after its data itself.
        """
        members, kept = self._members, await self._last_count.recall()
        if kept.count is None or kept.count.lost_catalogs or kept.count.unclaimed:
            return False
        moved = (former_sequences.keys() & members.roster.ledger.certificates.keys()) - {self._config.node}
        known = {head.device: head for head, _ in members.own_newest()}
        return all(
            device in known and device in self._copied_homes() and known[device].digest in kept.checked
            for device in map(NodeId, moved)
            if former_sequences[device]
        )

    def _recorded_state(self, connection: TargetConnection) -> StateName | None:
        return parse_state_name(self._registry.get(connection.id).state)

    @asynccontextmanager
    async def writing(
        self, connection: TargetConnection, *, compare: bool = True
    ) -> AsyncIterator[tuple[TargetStore, str, States]]:
        """Open this computer's block store on a target for writing; yield it, its folder's name and its manifests.

        With `compare`, the store's index is compared with the target first, and the newest manifest is read even if it
        is cached. Objects that could not be read are reported at the end, because checks and compaction skip them.
        """
        states = await self.own_states(connection, use_cache=not compare)
        predecessors = self._members.roster.predecessors(self._config.node)
        async with connection.using(states.prefix, predecessors, compare=compare) as store:
            yield store, states.prefix, states
            await connection.report_unreadable(store, states.prefix)

    async def update(
        self, connection: TargetConnection, progress: Progress, *, upkeep: bool = False, check: bool = False
    ) -> None:
        """Bring a target up to date, and record in `progress` any blocks that could not be found.

        `upkeep` writes pending releases even if that is not due yet. `check` first verifies all the target's objects.
        """
        # The target gets heads that are read at some time during the update, and may be superseded before their pages
        # are copied.
        with self._storage.heads_in_use.all_from(self.heads()):
            await self._update(connection, progress, upkeep=upkeep, check=check)

    async def _update(self, connection: TargetConnection, progress: Progress, *, upkeep: bool, check: bool) -> None:
        # The backup would be useless, because a recovery accepts only the catalogs of members.
        if not self._members.roster.is_member(self._config.owner):
            raise RefusedError(
                "The target cannot give your files back while you are not a member of the network.",
                advise("If you have just joined, keep `capsa up` running until a member accepts this computer."),
            )
        await self._inheritance_search.wait(_INHERITANCE_SECONDS)
        if self._inheritance_search.under_way:
            raise _inheritance_pending()
        # A member who answers from now on may list parts that this update misses.
        unasked, awaited = self._inheritance_search.unasked, self._inheritance_search.awaited()
        revoked, record, now = (
            self._members.revoked_devices(),
            self._registry.get(connection.id),
            int(self._clock.now()),
        )
        upkeep |= not 0 <= now - record.upkeep < UPKEEP_SECONDS
        found = await connection.states()
        await self._recovery.take_former_blocks(connection, found, again=check)
        await self._check_network(found)
        may_be_explained = record.is_damaged and bool(await self._locations.parts_with_gaps(connection.id))
        await self._locations.follow_states(connection, found)
        progress.found_fault = progress.found_fault or self._registry.get(connection.id).fault
        async with self.writing(connection) as (store, prefix, states):
            others = [one for one in found.newest if one.name.prefix != prefix]
            name, newest = states.newest or (None, None)
            progress.skipped.update(map(str, states.rejected_newer))
            is_known = newest is not None and (str(name), newest.digest) == (record.state, record.state_digest)
            # An unknown state is imported first. It may be newer than this computer's data, as after restoring a disk
            # image.
            if newest and not is_known and newest.network == self._config.network:
                await self._recovery.take_in(connection, store, states, Progress())
                # A full target gets no new state, so without this note it would seem to be ahead for ever.
                if str(name) not in record.taken:
                    await self._registry.change(connection.id, taken=(*record.taken, str(name)))
                    progress.was_ahead = True
            await self._take_in_others(connection, prefix)
            await self._follow_carried(connection, found, prefix)
            # A reader with an outdated catalog may have missed blocks that another computer was right to delete.
            if may_be_explained and not await self._locations.has_unexplained_loss(connection.id):
                progress.found_fault = None
            # These values are read before the claim parts are listed, because this update may miss a claim that is
            # renewed later.
            discoveries = (await self._last_count.recall()).discoveries
            lacked_claims = await self._last_count.lacks_claims()
            expected = await self._segments.size_of(self._config.owner) if newest is None else 0
            await self.fill_reserve(connection, store, prefix, expected=expected)
            await self._find_damage(connection, store, states, others, progress, check=check)
            if await self._has_met_damage(connection.id, states):
                await self._observations.note_damage(connection.id)
            copy = await self._begin(store, newest, is_trusted=is_known and not check)
            copy.in_other_stores = await self._find_in_other_stores(connection, others)
            # The releases are collected before the heads are read, so that none is newer than the state that is
            # written.
            releases = await self._recovery.find_releases(self._segments, store) if upkeep else []
            copy.still_listed = await self.still_listed()
            releases = self._without(releases, copy.still_listed)
            await self._repair(connection, store, progress)
            # The record of a former network's backup has none of this network's claim parts, so it shows no losses.
            if copy.is_conversion and progress.repaired and not progress.found_fault:
                await self._observations.note_damage(connection.id)
            # This is decided before the heads are read, because these heads may need claims that are released later.
            await self._settle_parts(connection, store, newest, copy, progress)
            heads = await self._copy_all(connection, store, copy, progress)
            if self._members.revoked_devices() != revoked:
                raise _inheritance_pending()
            unproven = self._unproven_heads() if unasked else []
            inherited = [head for head in self._revoked_heads() if head not in unproven]
            # While a member is unasked, even the newest known head need not be the last one.
            progress.may_lack_inherited = bool(unasked) or await self._last_count.may_lack_catalogs()
            if unproven and awaited:
                progress.awaited = awaited
                _note_unknown_parts(unproven, copy, progress)
            elif lacked_claims and progress.lacking == progress.elsewhere:
                progress.lacks_claims = True
                _note_unknown_parts(self._revoked_heads() or heads, copy, progress)
            silent = sorted(copy.inquiry.silent & self._other_servers.nodes())
            await self._check_other_servers(store, heads, copy, progress)
            await self._check_catalog(store, heads)
            await store.flush()
            await store.wait_until_listed()
            if newest is None and store.requests.may_lag:
                # Check the target's id again, because another computer may have created a target here at the same time.
                await connection.locate()
            state = self._state_with(await self._with_fallbacks(store, heads), copy, unasked if unproven else ())
            acknowledged = (await self._last_count.recall()).acknowledged
            superseded = await self._on_disk(self._find_superseded, newest, heads) if newest else ()
            state = replace(state, acknowledged=acknowledged, superseded=superseded)
            following = states.next_name(now, self._recorded_state(connection))
            # A gap before the next number means that a later state is damaged or gone, so a new one must follow it.
            if not (name and newest and newest.digest == state.digest and following.number <= name.number + 1):
                name = following
                await self._write_state(connection, store, state, name)
            await self._registry.change(
                connection.id, state=str(name), state_digest=state.digest, size=await store.size()
            )
            await self._locations.note_update(connection, [*others, AuthenticState(name, state)], copy.unrecorded)
            done = partial(
                self._registry.change,
                connection.id,
                updated=now,
                heads=marks_of(heads),
                failure="",
                inherited=marks_of(inherited),
                unasked=tuple(sorted({*unasked, *silent})),
                discoveries=discoveries,
                lacks_recovered=progress.lacks_recovered,
            )
            if not progress.lacking:
                await done(lacks=(), excused=())
                await self._release(store, [*state.releases, *releases], states)
                await self._registry.change(connection.id, upkeep=now if upkeep else record.upkeep)
                await self.fill_reserve(connection, store, prefix)
                progress.is_finished = True
            elif (
                progress.lacking == progress.elsewhere
                and not copy.lacks_carried
                and record.excuses(copy.incomplete, marks_of(heads))
            ):
                await done(excused=state.incomplete, upkeep=now)
                # The missing blocks belong only to earlier snapshots that the target is already known to lack.
                progress.lacking = set()

    def _find_superseded(self, last: TargetState, heads: Sequence[Head]) -> tuple[tuple[bytes, int], ...]:
        """Return `TargetState.superseded` for the state with `heads` that follows `last`. Runs in the disk thread."""
        replaced = (head for head in last.parse_heads() if head not in heads)
        found = ((head.digest, time) for head in replaced if (time := self._state.old_heads.superseded_at(head)))
        return (*last.superseded, *found)[-SUPERSEDED_MAX:]

    def _revoked_heads(self) -> list[Head]:
        """Return the pointers to the newest catalogs of the owner's revoked computers, even if merged into this
        one's.
        """
        heads = (head for head, _ in self._members.own_newest())
        return [head for head in heads if self._members.is_revoked(self._config.owner, head.device)]

    def _unproven_heads(self) -> list[Head]:
        """Return the revoked computers' newest catalog versions whose data no backup target is known to have in full.

        Only other nodes can list the claims (pins) on that data.
        """
        proven = set[DeviceMark]()
        for record in self._registry.records.values():
            # `heads` counts too, because a recovery from the target does not set `inherited`.
            proven.update(record.inherited, () if record.unasked else record.heads)
        return [head for head in self._revoked_heads() if DeviceMark(head.device, head.sequence) not in proven]

    async def fill_reserve(
        self, connection: TargetConnection, store: TargetStore, prefix: str, *, expected: int = 0
    ) -> None:
        """Reserve emergency space on a target, sized for its store or for `expected` bytes, whichever is larger."""
        size = max(await store.size(), expected)
        await fill_reserve(
            connection.requests, prefix, reserve_size(size, min(SEGMENT_SIZE, self._config.segment_size))
        )

    def _without(self, releases: Sequence[bytes], claims: Set[ClaimId]) -> list[bytes]:
        """Filter signed releases, dropping each one that releases any of the given claims."""
        network = self._config.network
        return [one for one in releases if not claims or claims.isdisjoint(ReleaseNote.parse(one, network).claims)]

    async def _take_in_others(self, connection: TargetConnection, used: str) -> None:
        """Import the backups that this computer, or those it replaces, left in other folders of a target than `used`.

        The update then copies their data into that folder.
        """
        if not (others := self.own_prefixes() - {used}):
            return
        for prefix, states in (await connection.states(others)).authentic.items():
            taken = self._registry.get(connection.id).taken
            if states.newest is None or states.newest.state.network != self._config.network:
                continue
            is_new = str(states.newest.name) not in taken
            if not (is_new or await self._recovery.missed(connection, prefix)):
                continue
            async with connection.using(prefix, compare=True) as store:
                if is_new or await self._recovery.has_missed_data(connection, store, prefix):
                    heads = await self._recovery.take_in(connection, store, states, Progress())
                    if heads and is_new:
                        await self._registry.change(connection.id, taken=(*taken, str(states.newest.name)))

    async def _follow_carried(self, connection: TargetConnection, found: StateListing, used: str) -> None:
        """Import anything that recovered computers have written to a shared target since their recovery.

        Without a network between them, this computer would otherwise miss their removals, and take these for losses.
        """
        carried = self._recovered.carried()
        known = {head.device: head.sequence for head, _ in self._members.own_newest() if head.device in carried}
        for prefix, states in found.authentic.items() if known else ():
            heads = states.newest.state.parse_heads() if states.newest and prefix != used else []
            if not any(head.device in known for head in heads):
                continue
            is_ahead = any(head.sequence > known.get(head.device, head.sequence) for head in heads)
            if not is_ahead and prefix not in await connection.used_prefixes():
                continue
            async with connection.using(prefix, compare=True) as store:
                if is_ahead or await self._recovery.has_missed_data(connection, store, prefix):
                    await self._recovered.note(heads)
                    await self._recovery.take_in(connection, store, states, Progress())
                else:
                    # There may still be new releases, because they reach a store up to a day later than their catalog
                    # heads.
                    await self._recovery.follow_releases(store, states)

    async def _find_damage(
        self,
        connection: TargetConnection,
        store: TargetStore,
        states: States,
        others: Sequence[AuthenticState],
        progress: Progress,
        *,
        check: bool,
    ) -> None:
        """Record the blocks lost from this computer's store on a target, and from other stores that it has read there.

        This comes before any copying, which may fail. If `check` is true, all objects are read. Files that parity has
        corrected are rewritten, and so are objects that stay unreadable.
        """
        if parity := ParityUpkeep.of(connection, store, states):
            await parity.rewrite_corrected()
        if check:
            async with self.checking(connection.id, is_daily=False):
                await self.scrub(store, 0, None, parity)
        used = sorted({one.name.prefix for one in others}.intersection(await connection.used_prefixes()))
        for prefix in used:
            async with connection.using(prefix, compare=True) as other:
                if check:
                    async with self.checking(connection.id, is_daily=False):
                        await self.scrub(other, 0, None)
                await self._unreadable.settle(connection, other, prefix, progress, check=check)
        await self._unreadable.settle(connection, store, states.prefix, progress, check=check)
        await self._unreadable.forget_other_stores(connection.id, [states.prefix, *used])
        if check and progress.read_error is None:
            await self._observations.note_finished_check(connection.id, is_daily=False)
        await connection.report_losses(own_prefix=short_id(self._config.node))
        await self._locations.recheck(connection)

    @asynccontextmanager
    async def checking(self, target: str, *, is_daily: bool) -> AsyncIterator[None]:
        """Record it as a failed check if the context raises an error, unless the target was merely disconnected."""
        try:
            yield
        except AbsentError:
            raise
        except CapsaError as error:
            await self._observations.note_failed_check(target, error.message, is_daily=is_daily)
            raise

    async def _has_met_damage(self, target: str, states: States) -> bool:
        """Whether a target has lost data by itself, rather than by being emptied or exchanged for an older copy."""
        record = self._registry.get(target)
        if record.listing and record.listing.fault:
            return record.listing.fault is Condition.DAMAGED and bool(states.rejected_newer)
        return record.is_damaged and await self._locations.has_unexplained_loss(target)

    async def _find_in_other_stores(self, connection: TargetConnection, others: Sequence[AuthenticState]) -> set[bytes]:
        """Return the digests of the claim parts that other computers' stores on the same target have in full."""
        if not others or not self._recovered.carried():
            return set()
        listed = {part for _, state in others for part in set(state.parts) - state.with_gaps}
        return listed - await self._locations.parts_with_gaps(connection.id)

    # --- copying

    async def _begin(self, store: TargetStore, last: TargetState | None, *, is_trusted: bool) -> _CopiedParts:
        """Start an update's record of copied claim parts from the target's last state file.

        If `is_trusted` is false, no claim part is assumed to be complete, so that all blocks are looked up.
        """
        copy, owner = _CopiedParts(), self._config.owner
        copy.is_conversion = last is not None and last.network != self._config.network
        if last is not None and is_trusted and not copy.is_conversion:
            devices = {head.device for head in last.parse_heads()}
            # The last state is not reused if it includes a recovered computer that is in use again.
            if devices <= {head.device for head in self.heads()}:
                copy.whole = set(last.parts).difference(last.with_gaps).intersection(await store.parts(owner))
            for signed in last.releases:
                claims = ReleaseNote.parse(signed, self._config.network).claims
                if len(await store.released(owner, claims)) < len(set(claims)):
                    copy.releases.add(signed)
        return copy

    async def _settle_parts(
        self,
        connection: TargetConnection,
        store: TargetStore,
        last: TargetState | None,
        copy: _CopiedParts,
        progress: Progress,
    ) -> None:
        """Carry data that the local store no longer has over from a target's `last` manifest into the next (`copy`).

        A block list (claim part) whose claims were all released is dropped. Any other was lost locally and stays
        listed, and the blocks that it lacks on the target are tried again.
        """
        owner, earlier = self._config.owner, set(last.parts if last else ())
        with_gaps = last.with_gaps if last else set()
        there, here = set(await store.parts(owner)), set(await self._storage.store.parts(owner))
        for digest in sorted((earlier & there) - here):
            with suppress(IntegrityError, NotFoundError):
                part = self._storage.parse_part(await store.part(digest))
                released = await self._segments.released(owner, [item.claim for item in part.items])
                released -= copy.still_listed
                if len(released) == len(part.items):
                    copy.whole.discard(digest)
                elif digest in with_gaps:
                    blocks = {block: item.claim for block, _, item in part.blocks if item.claim not in released}
                    await self._add_part(connection, store, part, blocks, copy, progress)
                else:
                    copy.whole.add(digest)
        if lost := set(await self._storage.store.lost_parts()) - copy.whole:
            progress.lacking.update(
                map(BlockId, lost.intersection(await self._on_disk(self._state.copies.known_parts)))
            )

    async def _check_catalog(self, store: TargetStore, heads: Sequence[Head]) -> None:
        """Raise `IntegrityError` if the root block of this computer's newest catalog has not reached the target.

        A new manifest would then hide the target's last readable backup.
        """
        own = [head for head in heads if head.device == self._members.chain.own.device]
        if own and (root := own[-1].root_id) and await store.missing([root]):
            raise IntegrityError(
                "The target keeps its last state, because this computer has lost its newest catalog.",
                advise(
                    "Run `capsa doctor`. To recover from the target, use `capsa recover --home DIR --from DISK`.",
                ),
            )

    async def _check_other_servers(
        self, store: TargetStore, heads: Sequence[Head], copy: _CopiedParts, progress: Progress
    ) -> None:
        """Mark an update as incomplete if it lacks the root block of another server's catalog, or had no quorum.

        Without a quorum, this computer may have releases whose catalogs it lacks, so the target must not get them.
        """
        devices = self._other_servers.devices()
        theirs = [head for head in heads if head.device in devices and head.root_id]
        present = await heads_with_root_in(store, theirs) if theirs else []
        progress.lacks_quorum = copy.inquiry.lacks_quorum
        _note_unknown_parts([head for head in theirs if head not in present], copy, progress)
        if progress.lacks_quorum:
            _note_unknown_parts(heads, copy, progress)

    async def _with_fallbacks(self, store: TargetStore, heads: Sequence[Head]) -> list[Head]:
        """Add the earlier heads of other computers on which this computer falls back, if the target has their roots.

        The newest catalog of a lost computer may lack pages, which the node cannot tell without the keys. A state with
        only that head would hide the earlier catalogs from a recovery. A merged catalog needs no head of its own.
        """
        own, earlier = self._members.chain.own, list[Head]()
        for last in newest_heads(heads).values():
            if last.device not in (self._config.node, own.device, *own.ended):
                # Another server may have written further heads since, whose data this update has not copied.
                earlier += (head for head in self._members.earlier_heads(last.device) if head.sequence <= last.sequence)
        unmerged = set(earlier).difference(self._members.merged_among(earlier))
        fallbacks = await heads_with_root_in(store, list(unmerged))
        return sorted({*heads, *fallbacks}, key=lambda head: (head.device, head.sequence, head.digest))

    async def _copy_all(
        self, connection: TargetConnection, store: TargetStore, copy: _CopiedParts, progress: Progress
    ) -> list[Head]:
        """Copy all claim parts that a target's store lacks, and return the catalog heads whose data it then has.

        Writes continue meanwhile, and may release data that older heads need. So each round reads the heads before it
        lists the claim parts, and only the last round's heads are returned. Earlier rounds skip released data, because
        those heads show its removal. The last round copies such data too, unless its releases are certain to be older
        than the heads. If that data is gone already, another round follows.
        """
        tried, other_servers = set(copy.whole), self._other_servers
        for number in range(_ROUNDS_MAX):
            await other_servers.fetch_heads(copy.inquiry)
            heads, offer, servers = self.heads(), self._members.offers.to_targets, other_servers.nodes()
            await other_servers.fetch_parts(copy.inquiry)
            parts, recorded = await self._storage.store.parts(self._config.owner), set(offer.closes if offer else ())
            open_puts = await self._on_disk(self._state.target_parts.spans_of_open_puts)
            copy.unrecorded = [span for span in open_puts if span.claim not in recorded]
            homes = self._copied_homes() | servers
            new = [one for one in parts if one not in tried and self._foreign.get(one, self._config.node) in homes]
            is_last = len(new) <= _HELD_PARTS_MAX or number >= _CATCH_UP_ROUNDS
            # Another server's release can arrive before its head, so only a later round knows which of them is older.
            is_last &= not (servers and new and number == 0)
            if not is_last:
                await other_servers.fetch_releases(new)
            for digests in batched(new, _HELD_PARTS_MAX if is_last else 1):
                read = [part for digest in digests if (part := await self._storage.readable_part(digest))]
                due = [one for part in read if (one := await self._plan_part(part, homes, copy))]
                may_be_outdated = bool(servers) or heads != self.heads()
                # Compaction may have deleted a claim part that the heads need.
                is_last &= not may_be_outdated or len(read) == len(digests)
                for one in due:
                    await self._add_part(connection, store, one.part, one.blocks, copy, progress)
                    if is_last and may_be_outdated:
                        is_last = await self._copy_released(store, one, progress)
                    if not (is_last and may_be_outdated):
                        copy.releases.update(one.releases)
            tried.update(one for one in new if self._foreign.get(one, self._config.node) in homes)
            if is_last:
                return heads
        raise BusyError("Your files changed faster than they could be copied.", "Try again when less is stored.")

    async def _copy_released(self, store: TargetStore, due: _PartToCopy, progress: Progress) -> bool:
        """Copy the blocks of a claim part's released claims to a target, and return whether all were found."""
        wanted = {block: due.released[block] for block in await store.missing(list(due.released))}
        return not await self._copy_blocks(store, wanted, due.part.sizes, progress)

    async def _plan_part(self, part: ClaimPart, homes: Set[NodeId], copy: _CopiedParts) -> _PartToCopy | None:
        """Return a claim part with the blocks and releases to copy to a target, or None if it is to be skipped.

        `homes` are the computers whose claim parts are copied.
        """
        digest = part.digest
        if part.home not in homes:
            self._foreign[digest] = part.home
            return None
        if digest in copy.in_other_stores and self._is_carried(part):
            return None
        still_listed = copy.still_listed
        blocks, released = (
            await live_blocks(self._segments, part, self._clock.now()),
            await self._segments.released_in(digest),
        )
        blocks |= {block: item.claim for item in part.items if item.claim in still_listed for block in item.ids}
        needs_releases = len(blocks) < len(part.sizes) or copy.is_conversion
        releases = await self._segments.releases(part.owner, released, LIST_MAX) if needs_releases else ()
        others = {block: item.claim for block, _, item in part.blocks if block not in blocks} if needs_releases else {}
        return _PartToCopy(part, blocks, self._without(releases, still_listed), others)

    def _is_carried(self, part: ClaimPart) -> bool:
        """Whether a claim part that goes to the targets is from a lost computer that was recovered but not revoked."""
        return not self._members.is_own(part) and part.home not in self._other_servers.nodes()

    async def copy_part(
        self,
        connection: TargetConnection,
        store: TargetStore,
        part: ClaimPart,
        blocks: Mapping[BlockId, ClaimId],
        progress: Progress,
    ) -> None:
        """Copy the given blocks and then their claim part to a target, outside of a full update."""
        await self._add_part(connection, store, part, blocks, _CopiedParts(), progress)

    async def _add_part(
        self,
        connection: TargetConnection,
        store: TargetStore,
        part: ClaimPart,
        blocks: Mapping[BlockId, ClaimId],
        copy: _CopiedParts,
        progress: Progress,
    ) -> None:
        """Copy the given blocks and then their claim part to a target, and record in `copy` whether it is complete."""
        wanted = {block: blocks[block] for block in await store.missing(list(blocks))}
        lacking = list[BlockId]()
        if connection.address.kind.has_slow_requests:
            # A recovery downloads all small blocks. Between the large ones, each of them would cost it a request.
            small = {block: wanted.pop(block) for block in list(wanted) if part.sizes[block] <= self._config.page_size}
            lacking += await self._copy_blocks(store, small, part.sizes, progress)
        lacking += await self._copy_blocks(store, wanted, part.sizes, progress)
        await store.claim(part)
        if lacking and (unneeded := await self._last_count.find_unneeded(part) - copy.still_listed):
            released = set(await self._segments.released_in(part.digest)) - copy.still_listed
            if blocks_only_of(part, unneeded, released).issuperset(lacking):
                copy.omitted[part.digest], lacking = OmittedClaims(part.digest, tuple(sorted(unneeded))), []
        if lacking and self._is_carried(part) and not await self._find_elsewhere(connection, lacking):
            # A carried computer's lost data must not block all updates: only that computer could release all of it.
            claims = {item.claim for item in part.items if not set(item.ids).isdisjoint(lacking)}
            copy.omitted[part.digest], progress.lacks_recovered = (
                OmittedClaims(part.digest, tuple(sorted(claims))),
                True,
            )
            lacking = []
        copy.lacks_carried |= bool(lacking) and not self._members.is_own(part)
        await self._note_lacking(connection, lacking, progress)
        (copy.incomplete if lacking else copy.whole).add(part.digest)

    async def _repair(self, connection: TargetConnection, store: TargetStore, progress: Progress) -> None:
        """Write those of the damaged and deleted blocks again that are still needed."""
        for damaged in batched(await store.damaged(), LIST_MAX):
            needed = await self._segments.covered(damaged, self._config.owner)
            needed.update(await self._segments.retained(damaged))
            lacking = await self._copy_blocks(store, dict.fromkeys(sorted(needed), NO_CLAIM), {}, progress)
            progress.repaired += len(needed) - len(lacking)
            # The fault is recorded now, because a backup may replace these blocks without any update counting a repair.
            if lacking:
                progress.found_fault = progress.found_fault or Condition.DAMAGED
            await self._note_lacking(connection, lacking, progress)

    async def _copy_blocks(
        self, store: TargetStore, blocks: Mapping[BlockId, ClaimId], sizes: Mapping[BlockId, int], progress: Progress
    ) -> list[BlockId]:
        """Copy blocks to a target's store from any available source, and return the blocks that could not be found."""
        lacking = list[BlockId]()

        async def copy(batch: Sequence[BlockId]) -> None:
            found = await self._fetcher.fetch_several(batch)
            for block in batch:
                if block not in found and (data := await self._fetch(block)) is not None:
                    found[block] = data
            lacking.extend(block for block in batch if block not in found)
            # Each block is stored under its own claim. Otherwise it would stay out of the bin for a week after its
            # release.
            by_claim = defaultdict[ClaimId, list[tuple[BlockId, Buffer]]](list)
            for block, content in found.items():
                by_claim[blocks[block]].append((block, content))
            await in_parallel(lambda claim: store.put(claim, by_claim[claim]), by_claim.keys(), LIST_MAX)
            progress.copied += sum(map(len, found.values()))

        batches = batched(
            blocks, LIST_MAX, size_max=PAYLOAD_SIZE_MAX, size=lambda one: sizes.get(one, PAYLOAD_SIZE_MAX)
        )
        await in_parallel(copy, list(batches), _BATCHES_AT_ONCE)
        return lacking

    async def _fetch(self, block: BlockId) -> Buffer | None:
        # Only reachable nodes are asked, because otherwise every block would wait for the offline nodes.
        with suppress_and_log(CapsaError, reason="The update reports that the target lacks the block."):
            return await self._fetcher.fetch(block, among=set(self._links.within_reach()))
        return None

    async def _note_lacking(self, connection: TargetConnection, blocks: Sequence[BlockId], progress: Progress) -> None:
        """Record in `progress` the blocks that could not be copied to a backup target, because no source had them.

        Blocks that this computer kept on that target instead of locally then count as damaged here, too.
        """
        progress.lacking.update(blocks)
        progress.elsewhere.update(await self._find_elsewhere(connection, blocks))
        await self._locations.stop_relying(connection.id, blocks)

    async def _find_elsewhere(self, connection: TargetConnection, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that have no local copy because they are kept on a backup target other than this."""
        found = await self._storage.tier.places.find(blocks)
        return [block for block, targets in found.items() if targets - {connection.id}]

    # --- the state

    def _state_with(self, heads: Sequence[Head], copy: _CopiedParts, unasked: Sequence[bytes]) -> TargetState:
        gossip = self._members.gossip
        return TargetState(
            self._members.founding,
            tuple(map(encode_signed, gossip.statements())),
            tuple(record.signed for record in gossip.records()),
            tuple(head.signed for head in heads),
            self._secrets.held,
            tuple(sorted(copy.whole | copy.incomplete)),
            tuple(sorted(copy.incomplete)),
            tuple(sorted(copy.releases)),
            tuple(sorted(unasked)),
            tuple(copy.omitted[digest] for digest in sorted(copy.omitted)),
        )

    async def _write_state(
        self, connection: TargetConnection, store: TargetStore, state: TargetState, name: StateName
    ) -> None:
        await store.hold()
        await connection.convert_descriptor()
        sealed = seal_state(state, self._registry.key, name, self._entropy.take(NONCE_SIZE))
        await connection.requests.publish(str(name), [sealed])

    async def unlist_spent_parts(self, connection: TargetConnection, store: TargetStore, states: States) -> None:
        """Rewrite a target's newest manifest without the block lists (claim parts) that keep no data any more.

        Compaction may delete those lists, and a recovery would otherwise report them as missing.
        """
        if states.newest is None:
            return
        last, state = states.newest
        name = states.next_name(last.time, self._recorded_state(connection))
        # A later state is damaged or gone, and must not be hidden behind a new state with older content.
        if name.number > last.number + 1:
            return
        if spent := {*await store.spent_parts(state.parts), *self._registry.get(connection.id).spent} & set(
            state.parts
        ):
            state = replace(state, parts=tuple(one for one in state.parts if one not in spent))
            await self._write_state(connection, store, state, name)
            await self._registry.change(connection.id, state=str(name), state_digest=state.digest)

    # --- upkeep

    async def _release(self, store: TargetStore, releases: Sequence[bytes], states: States) -> None:
        """Apply signed releases (unpins) to a backup target, and move the blocks that are now unneeded into its bin."""
        for signed in releases:
            await store.release(ReleaseNote.parse(signed, self._config.network))
        # Without this, blocks that were repaired in the last week would still be pending, and would not enter the bin.
        await store.settle_pending()
        now = self._clock.now()
        while blocks := await store.collectable(now):
            await store.bin(blocks, await states.binning_time(now))
        await store.flush()

    async def complete_parity(self, connection: TargetConnection, *, only_count: bool = False) -> None:
        """Add missing parity files after an update or, if `only_count` is true, only count the unprotected objects."""
        if not connection.address.kind.has_parity:
            return
        # The record names the newest state, which saves reading back what the update has just written.
        newest = None if only_count else self._recorded_state(connection)
        prefix = newest.prefix if newest else (await self.own_states(connection, use_cache=True)).prefix
        async with connection.using(prefix, self._members.roster.predecessors(self._config.node)) as store:
            if parity := ParityUpkeep.of(
                connection, store, States(connection.requests, self._registry.key, prefix, ())
            ):
                await (parity.count_missing() if only_count else parity.complete(newest))

    async def scrub(
        self, store: TargetStore, position: int, size: int | None, parity: ParityUpkeep | None = None
    ) -> int:
        """Verify `size` bytes of a store from `position` on, or all the rest; return the next position, 0 at the end.

        With `parity`, what is corrected is also rewritten, and parity files are verified and added. Objects whose
        requests fail are left to `UnreadableObjects`.
        """
        if size is None:
            await store.search_partial_objects()
        if parity and not position:
            await parity.verify_states()
        while True:
            first, position = position, (await store.scrub(position, size or _SCRUB_SIZE)).position
            # Parity is verified after each portion, while the operating system may still have these objects in its
            # cache.
            if parity:
                await parity.verify_objects(first, position)
            if store.outage is not None:
                raise store.outage
            if not position or size is not None:
                return position


def _note_unknown_parts(heads: Sequence[Head], copy: _CopiedParts, progress: Progress) -> None:
    """Mark a target's update as incomplete, because not all the data of the catalogs in `heads` could be listed.

    Each catalog head's digest is recorded as missing, as a placeholder for the unknown data.
    """
    progress.lacking.update(BlockId(head.digest) for head in heads)
    copy.incomplete.update(head.digest for head in heads)


def _inheritance_pending() -> BusyError:
    return BusyError(
        "The target must wait until the members have listed the files of your revoked computers.",
        advise("Keep `capsa up` running, or run `capsa target sync` later."),
    )
