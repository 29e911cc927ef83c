"""Garbage collection on a target: delete the data whose period in the target's bin has passed, and free the space.

The owner can have data deleted earlier: all unpinned data (`Task.EMPTY`), or only the unpinned data that no backup
manifest has ever listed (`Task.DROP_UNLISTED`). In every case, a block is deleted only if no claim pins it, neither in
the target's store nor on this computer.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Sequence, Set
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.advice import Hint, advise
from capsa.core.backup.settings import DAY
from capsa.core.batches import batched
from capsa.core.bucket.objects import OBJECTS
from capsa.core.bucket.writers import WRITERS
from capsa.core.catalog.heads import newest
from capsa.core.claims import ClaimPart, ReleaseNote, parse_stored_part
from capsa.core.control.targets import HeldBack, Task
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX
from capsa.core.store.collection import ClockHistory, is_upkeep_due
from capsa.core.targets.deletion import find_never_listed
from capsa.core.targets.layout import FOLDER, RESERVE, SIDECARS, SPARES, STATES, UNFINISHED, prefix_of, protected_path
from capsa.errors import CapsaError, IntegrityError, NoSpaceError, NotFoundError, RefusedError
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.store.bin_clock import BinClock
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.progress import Progress
from capsa.node.targets.registry import TargetRegistry
from capsa.node.targets.update import TargetUpdater
from capsa.stores.base import PENDING_SECONDS
from capsa.stores.bucket.base import BucketRefusedError
from capsa.stores.targets.contents import delete_files, list_sizes
from capsa.stores.targets.reserve import free_reserve
from capsa.stores.targets.states import States
from capsa.stores.targets.store import TargetStore
from capsa.suppression import suppress_and_log

_BLOCKS_MAX: Final = 2_000_000
"""How many blocks one collection handles, which bounds its memory. The next collection handles the others."""


class Hindrance(Struct, frozen=True):
    """Why nothing may be deleted from a target before the bin's period has passed."""

    reason: str
    """The reason, as a phrase for the user."""
    advice: Hint = ""
    """What the user can do to make deletion possible."""


class BinContents(Struct):
    """A preview of what emptying a target's bin would delete. It is the unpaginated form of the reply `TargetBin`."""

    hindrance: Hindrance | None
    size: int = 0
    retained: int = 0
    claims: list[ClaimId] = []
    only_there: set[ClaimId] = set()


class _Unclaimed(Struct, frozen=True):
    """The blocks in a target's store that no claim there keeps."""

    binned: dict[BlockId, int]
    """The blocks in the bin, each with the Unix time at which it was moved there."""
    waiting: set[BlockId]
    """The unpinned blocks on a target that are not in its bin yet, including blocks whose pin has not arrived."""


class TargetCollector(Component):
    """The garbage collector for targets. It deletes only the data of this computer and of those that it replaces.

    Callers must hold the target's write lock.
    """

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        bin_clock: BinClock,
        registry: TargetRegistry,
        updater: TargetUpdater,
    ) -> None:
        super().__init__(context)
        self._segments = self._storage.segments
        self._members = peers.members
        self._bin_clock = bin_clock
        self._registry = registry
        self._updater = updater

    # --- when deleting is safe

    def is_due(self, connection: TargetConnection, update: Progress) -> bool:
        """Whether the daily garbage collection should run on a target after this update.

        It must not run if this computer lacks data, or if its catalog may be outdated.
        """
        return is_upkeep_due(self._clock.now(), self._registry.get(connection.id).last_collection) and self._is_safe(
            update
        )

    def _is_safe(self, update: Progress) -> bool:
        return not (update.lacking or update.elsewhere or update.was_ahead or self._may_have_old_catalog())

    def _may_have_old_catalog(self) -> bool:
        members, own = self._members, self._config.owner
        # A target has no head of a revoked computer whose catalog was merged, so a recovered computer never gets one.
        known = {head.device for head, _ in members.own_newest()}
        is_behind = any(device in known or not members.is_revoked(own, device) for device in members.behind())
        return is_behind or any(owner == own for owner, _ in members.open_forks())

    async def _find_hindrance(
        self, connection: TargetConnection, store: TargetStore, states: States
    ) -> Hindrance | None:
        """Return why nothing may be deleted before the bin's period has passed; None if that is safe.

        This does not rely on an update, because the update of a full target ends before it has looked at all data.
        """
        record = self._registry.get(connection.id)
        if damage := await self._find_damage(connection, store, states):
            return damage
        if connection.was_ahead or (states.newest and str(states.newest.name) not in (record.state, *record.taken)):
            return Hindrance("the target has a backup that this computer has not taken in yet")
        if self._may_have_old_catalog() or await self._updater.still_listed():
            return Hindrance("this computer's catalog may be out of date")
        if await self._storage.tier.known_damaged() or await self._storage.store.lost_parts():
            return Hindrance("this computer lacks some of its data")
        return None

    async def _find_damage(self, connection: TargetConnection, store: TargetStore, states: States) -> Hindrance | None:
        """Return the damage that hides which blocks a recovery from a target needs; None if there is no such damage.

        Until an update has finished, no block may then go to the bin or be deleted, not even after the bin's period.
        """
        if states.has_unreadable_newer:
            return Hindrance(
                "the target's newest state cannot be read",
                advise(
                    "Give the target more space, or check its disk. If {file} stays unreadable, delete that file, and "
                    "run `capsa target sync`.",
                    file=f"{FOLDER}/{connection.id}/{states.rejected_newer[0]}",
                ),
            )
        spent = self._registry.get(connection.id).spent
        if (await _find_listed(states)).difference(await self._parts_of_all_networks(store), spent):
            return Hindrance(
                "the target has lost a record of the data that its last backup needs",
                advise(
                    "Give the target more space, and run `capsa target sync`. If that is not possible, run "
                    "`capsa target remove NAME`, delete the folder {folder} from the target, and add the target again.",
                    folder=FOLDER,
                ),
            )
        return None

    async def _parts_of_all_networks(self, store: TargetStore) -> list[bytes]:
        """Return the owner's claim parts on a target, including those that the states of former networks list."""
        return [*await store.parts(self._config.owner), *await store.foreign_parts(self._config.owner)]

    async def _has_all_parts(self, connection: TargetConnection, store: TargetStore, states: States) -> bool:
        """Whether a target still has all its claim parts (lists of pinned blocks), as safe garbage collection requires.

        The blocks of a lost list seem unpinned, although they may be needed.
        """
        return not (await store.lost_parts() or await self._find_damage(connection, store, states))

    async def _note_clock(self, connection: TargetConnection, now: float) -> ClockHistory:
        """Record the time of a target's garbage collection; return the recent times, which reveal clock jumps."""
        record = self._registry.get(connection.id)
        history = (record.clock if record.clock.last else ClockHistory(last=record.last_collection)).seen(now)
        await self._registry.change(connection.id, clock=history)
        return history

    async def _find_unneeded(self, blocks: Iterable[BlockId]) -> list[BlockId]:
        """Return the blocks that no claim on this computer keeps. A newer claim may not have reached the target."""
        unneeded = list[BlockId]()
        for some in batched(blocks, LIST_MAX):
            kept = await self._segments.covered(some, self._config.owner)
            kept.update(await self._segments.retained(some))
            unneeded += (block for block in some if block not in kept)
        return unneeded

    # --- what could be deleted

    async def _find_unclaimed(self, store: TargetStore, *, retained: bool) -> _Unclaimed:
        """Return the unclaimed blocks on a target. Blocks that were ever retained count only if `retained` is true."""
        now, binned = self._clock.now(), dict[BlockId, int]()
        for some in batched(await store.binned(math.inf, retained=retained, limit=_BLOCKS_MAX), LIST_MAX):
            binned |= await store.binned_since(some)
        waiting = set(await store.collectable(now, retained=retained, limit=_BLOCKS_MAX))
        waiting.update(await store.collectable(now + PENDING_SECONDS, retained=False, limit=_BLOCKS_MAX))
        return _Unclaimed(binned, waiting)

    async def _read_parts(self, store: TargetStore, digests: Iterable[bytes]) -> AsyncIterator[ClaimPart]:
        """Yield those of some claim parts on a target that can be read."""
        for digest in digests:
            with suppress(IntegrityError, NotFoundError):
                yield parse_stored_part(await store.part(digest))

    async def examine_bin(self, connection: TargetConnection) -> BinContents:
        """Return what emptying a target's bin would delete, once the target has all releases. Nothing is written."""
        retention_time = await self._bin_clock.ask_retention_time()
        async with self._updater.writing(connection) as (store, _, states):
            found = BinContents(await self._find_hindrance(connection, store, states))
            sizes, retained = dict[BlockId, int](), set[BlockId]()
            blocks_of = defaultdict[ClaimId, set[BlockId]](set)
            async for part in self._read_parts(store, await self._parts_of_all_networks(store)):
                released = await self._segments.released(self._config.owner, [item.claim for item in part.items])
                # The target's own releases count too, because a recovery does not import all of them.
                released.update(await store.released_in(part.digest))
                for block, size, item in part.blocks if released else ():
                    if item.claim in released:
                        sizes[block] = size
                        blocks_of[item.claim].add(block)
                    if item.retain_until > retention_time:
                        retained.add(block)
            unclaimed = await self._find_unclaimed(store, retained=False)
            going = set[BlockId]()
            for some in batched(await self._find_unneeded({*sizes, *unclaimed.binned, *unclaimed.waiting}), LIST_MAX):
                going |= set(some).difference(await store.missing(some))
            # An unfinished update has left these blocks without a claim part, so their sizes are read from the store.
            for block in going - sizes.keys():
                with suppress(IntegrityError, NotFoundError):
                    _, sizes[block] = await store.sample(block, 0, 1)
        found.retained = sum(sizes[block] for block in going & retained)
        going -= retained
        found.size = sum(sizes.get(block, 0) for block in going)
        last_copies = {one for some in batched(going, LIST_MAX) for one in await self._segments.missing(some)}
        found.claims = sorted(claim for claim, blocks in blocks_of.items() if not blocks.isdisjoint(going))
        found.only_there = {claim for claim in found.claims if not blocks_of[claim].isdisjoint(last_copies)}
        return found

    # --- a full target

    async def held_back(self, connection: TargetConnection, after: bytes) -> HeldBack:
        """List the claims (pins) that this computer has released, but that still keep data on a target.

        The result also names the target's catalogs, which may need that data. `after` is the pagination cursor.
        """
        owner = self._config.owner
        async with self._updater.writing(connection, compare=False) as (store, _, states):
            claims = await store.open_claims(owner, after, LIST_MAX)
            released = await self._storage.segments.released(owner, claims) - await self._updater.still_listed()
        found = [one for one in (states.newest, await states.last_complete()) if one] if released else []
        # A state may have more earlier heads than fit into the reply.
        heads = (newest(state.parse_heads()).values() for _, state in found)
        catalogs = tuple(dict.fromkeys(tuple(head.signed for head in some) for some in heads))
        return HeldBack(catalogs, tuple(sorted(released)), claims[-1] if claims else b"")

    async def make_room(
        self, connection: TargetConnection, releases: Collection[ReleaseNote], progress: Progress
    ) -> None:
        """Prepare a full target for garbage collection, if that is safe: free its reserved space, and unpin old data.

        The next update reserves the space again.
        """
        if not self._is_safe(progress):
            return
        # The spooled writes are dropped first, because they would take the reserve's space. They could also hide that
        # the target has lost a claim part, if the spool has its last copy.
        await self.drop_unwritten(connection)
        async with self._updater.writing(connection, compare=False) as (store, prefix, states):
            if await self._find_damage(connection, store, states):
                return
            await free_reserve(connection.requests, prefix)
            if releases:
                await connection.convert_descriptor()
            for note in releases:
                await store.release(note)
            await store.settle_pending()
            now = self._clock.now()
            if unneeded := await self._find_unneeded(await store.collectable(now, limit=_BLOCKS_MAX)):
                await store.bin(unneeded, await states.binning_time(now))
            # Even if these changes do not fit, the blocks that are already in the target's bin can be deleted.
            with suppress(NoSpaceError):
                await store.flush()

    async def drop_unwritten(self, connection: TargetConnection) -> None:
        """Discard the spooled writes that did not fit on a full target, without resetting the timers of its bin.

        `TargetConnection.drop_unwritten` rebuilds the index, and a rebuilt index errs on the side of keeping: it
        forgets that a block is in the bin if compaction has moved the block's release, and it finds deleted blocks
        again in objects that were not compacted yet. On a target that stays full, the bin's period would start again
        and again.
        """
        before, now = None, self._clock.now()
        with suppress_and_log(CapsaError, reason="The spool must be dropped even if the bin's period restarts."):
            async with self._updater.writing(connection, compare=False) as (store, _, _):
                before = await self._find_unclaimed(store, retained=True)
        await connection.drop_unwritten()
        if before is None or max(len(before.binned), len(before.waiting)) >= _BLOCKS_MAX:
            return
        async with self._updater.writing(connection, compare=False) as (store, _, states):
            await store.settle_pending()
            by_time, doubted_at = defaultdict[int, list[BlockId]](list), (await store.stats()).recovered
            for block in await self._find_unneeded(await store.collectable(now, limit=_BLOCKS_MAX)):
                if block in before.binned:
                    by_time[max(before.binned[block], doubted_at + PENDING_SECONDS)].append(block)
            for since, blocks in by_time.items():
                # If this is refused, the blocks' period in the bin starts with the next collection.
                with suppress(RefusedError):
                    await store.bin(blocks, since)
            if await self._has_all_parts(connection, store, states):
                unclaimed = await store.collectable(now, retained=False, limit=_BLOCKS_MAX)
                deleted = (block for block in unclaimed if block not in before.binned and block not in before.waiting)
                await self._discard(connection, store, await self._find_unneeded(deleted), now)

    # --- deleting

    async def collect(self, connection: TargetConnection, bin_days: int, progress: Progress, task: Task) -> None:
        """Run garbage collection on a target right after an update, if that update's `progress` shows it to be safe.

        `task` says what is deleted besides the blocks whose period in the bin has passed.
        """
        if not self._is_safe(progress):
            return
        await self._bin_clock.note_collection()
        retention_time, now = await self._bin_clock.ask_retention_time(), self._clock.now()
        ripe = (await self._note_clock(connection, now)).ripe(now, bin_days * DAY)
        async with self._updater.writing(connection) as (store, prefix, states):
            if await self._find_damage(connection, store, states):
                return
            # The writer's marker may not fit on a full target, but then no other process can write its marker either.
            with suppress(NoSpaceError):
                await store.hold()
            if task is not Task.COLLECT and await self._find_hindrance(connection, store, states):
                task = Task.COLLECT
            binned_before = math.inf if task is Task.EMPTY else ripe
            expired = await store.binned(binned_before, limit=_BLOCKS_MAX)
            await self._discard(connection, store, await _without_retained(store, expired, retention_time), now)
            if task is not Task.COLLECT:
                # These blocks need no grace period, because no claim part is on its way for them.
                early = await self._find_early(connection, store, states, only_unlisted=task is Task.DROP_UNLISTED)
                await self._discard(connection, store, early, now + PENDING_SECONDS)
            await self._note_spent_parts(connection, store, states)
            with suppress(NoSpaceError):
                await self._updater.unlist_spent_parts(connection, store, states)
            while freed := await store.compact():
                progress.freed += freed
            # Changes that do not fit stay in the spool until the next update.
            with suppress(NoSpaceError):
                await store.flush()
            for name in await states.outdated(now=now, ripe=binned_before):
                await connection.requests.delete(str(name))
            await self._delete_unfinished(connection, prefix)
            await self._delete_orphaned_parity(connection, prefix)
            await self._registry.change(connection.id, last_collection=int(now), size=await store.size())
        if progress.is_finished:
            await self._delete_unused_prefixes(connection, prefix, ripe)

    async def _note_spent_parts(self, connection: TargetConnection, store: TargetStore, states: States) -> None:
        """Record the obsolete claim parts on a target, so that their deletion is not mistaken for data loss later.

        These are the lists of blocks whose pins are all released, but which the target's manifests still name.
        """
        listed = await _find_listed(states)
        spent = listed & {*self._registry.get(connection.id).spent, *await store.spent_parts(sorted(listed))}
        await self._registry.change(connection.id, spent=tuple(sorted(spent)))

    async def _find_early(
        self, connection: TargetConnection, store: TargetStore, states: States, *, only_unlisted: bool
    ) -> list[BlockId]:
        """Return the unclaimed, never retained blocks that may be deleted from a target before the bin's period ends.

        If `only_unlisted` is true, return only blocks that no finished update has ever listed.
        """
        if not await self._has_all_parts(connection, store, states):
            return []
        unclaimed = await self._find_unclaimed(store, retained=False)
        blocks = {*unclaimed.binned, *unclaimed.waiting}
        if only_unlisted:
            there = set(await self._parts_of_all_networks(store))
            for digest in there - await self._find_never_listed(there, states):
                blocks.difference_update(parse_stored_part(await store.part(digest)).ids)
        return await self._find_unneeded(sorted(blocks))

    async def _find_never_listed(self, there: Set[bytes], states: States) -> set[bytes]:
        names, listed = [], set[bytes]()
        async for name, state in states.oldest_first():
            names.append(name)
            listed.update(state.parts)
        parts = [await self._storage.readable_part(digest) for digest in there - listed]
        at_home = {part.digest for part in parts if part is not None and part.home == self._config.node}
        return find_never_listed(there, at_home, listed, names)

    async def _discard(
        self, connection: TargetConnection, store: TargetStore, blocks: Sequence[BlockId], as_of: float
    ) -> None:
        """Delete blocks that are unclaimed on a target at the Unix time `as_of`, unless this computer claims them.

        A put may have just begun to rely on the target for a block that has no local copy.
        """
        places = self._storage.tier.places
        for some in batched(blocks, LIST_MAX):
            relied_on = [block for block, targets in (await places.find(some)).items() if connection.id in targets]
            # The locations are removed before the claims are checked, so that any later put stores the blocks again.
            await places.remove(connection.id, relied_on)
            again = await self._segments.covered(some, self._config.owner)
            await places.add(connection.id, {one: len(await store.get(one)) for one in again.intersection(relied_on)})
            await store.discard([block for block in some if block not in again], as_of)

    async def _delete_unfinished(self, connection: TargetConnection, prefix: str) -> None:
        """Delete the files that were being written when the disk was pulled."""
        for folder in (STATES, f"{prefix}/{OBJECTS}", f"{prefix}/{WRITERS}", f"{prefix}/{RESERVE}"):
            await delete_files(
                connection.requests, folder, lambda name: name.endswith(UNFINISHED) and prefix_of(name) == prefix
            )

    async def _delete_orphaned_parity(self, connection: TargetConnection, prefix: str) -> None:
        """Delete the parity files on a target that are half written, or whose protected files no longer exist."""
        if not connection.address.kind.has_parity:
            return
        requests = connection.requests
        for folder, originals in ((f"{prefix}/{SIDECARS}", f"{prefix}/{OBJECTS}"), (SPARES, STATES)):
            # A problem with parity files must never fail a backup.
            with suppress(BucketRefusedError):
                # The parity files are listed first, because each is written after the file that it protects.
                parity, existing = await list_sizes(requests, folder), await list_sizes(requests, originals)
                for path in parity:
                    if prefix_of(path) != prefix or (original := protected_path(path)) in existing:
                        continue
                    # A listing can be incomplete, so the protected file is asked for by name.
                    if original is None or await requests.get(original, 0, 1) is None:
                        await requests.delete(path)

    async def _delete_unused_prefixes(self, connection: TargetConnection, used: str, ripe: float) -> None:
        """Delete the obsolete block stores that this computer, or a computer that it replaces, has left on a target.

        A store is deleted only if all its data was imported into the current store, whose folder is `used`, and its
        last backup is no newer than the Unix time `ripe`.
        """
        if not (others := self._updater.own_prefixes() - {used}):
            return
        taken = self._registry.get(connection.id).taken
        for prefix, states in (await connection.states(others)).authentic.items():
            # An unreadable state may list data that was not imported, so its store must stay.
            if states.newest is None or states.has_unreadable_newer:
                continue
            if states.newest.name.time <= ripe and str(states.newest.name) in taken:
                async with connection.using(prefix) as store:
                    # Read errors have hidden some of this store's data, which was therefore not imported.
                    if await store.partial_objects():
                        continue
                for folder in (OBJECTS, WRITERS, RESERVE):
                    await delete_files(connection.requests, f"{prefix}/{folder}")
                for name in states.up_to_newest():
                    await connection.requests.delete(str(name))
                await self._delete_orphaned_parity(connection, prefix)
                await connection.forget([prefix])


async def _find_listed(states: States) -> set[bytes]:
    """Return the digests of the claim parts (lists of pinned blocks) on which a recovery from a target would rely.

    These are the claim parts that the newest manifest, or the last complete manifest, lists as fully copied.
    """
    used = [one.state for one in (states.newest, await states.last_complete()) if one]
    return {part for state in used for part in set(state.parts).difference(state.incomplete)}


async def _without_retained(store: TargetStore, blocks: Sequence[BlockId], retention_time: float) -> list[BlockId]:
    """Leave out the blocks on a target whose retention has not ended by a Unix time."""
    retained = set[BlockId]()
    for some in batched(blocks, LIST_MAX):
        retained.update(await store.retained(some, at=retention_time))
    return [block for block in blocks if block not in retained]
