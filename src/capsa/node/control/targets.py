"""Handle the control requests about targets. Long tasks run in the node, and their commands poll for progress."""

from __future__ import annotations

import asyncio
import os
from bisect import bisect_right
from pathlib import PurePath
from typing import Final
from weakref import WeakSet

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise, at_terminal
from capsa.core.claims import ReleaseNote
from capsa.core.control import targets as t
from capsa.core.control.target_bins import DescribeTargetBin, TargetBin
from capsa.core.copies.grades import TARGETS_MAX
from capsa.core.ids import ClaimId
from capsa.core.messages import LIST_MAX, Done
from capsa.core.targets.layout import FOLDER, ID_SIZE, NAME_SIZE_MAX, VERSION, Descriptor
from capsa.core.targets.typed_places import default_name
from capsa.core.text.advice import DISCONNECTED_HINT, OLDER_COPY_HINT, UNPLUGGED_HINT
from capsa.core.text.quantities import join
from capsa.errors import BusyError, CapsaError, LostConnectionError, NotFoundError, ProtocolError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.targets.collection import BinContents, Hindrance
from capsa.node.targets.keeper import TargetKeeper
from capsa.node.targets.progress import Progress
from capsa.node.targets.registry import Listing, TargetRecord
from capsa.platform.folders import last_name
from capsa.runtime import concurrently
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.aliases import is_same_folder
from capsa.stores.targets.contents import create_target, read_descriptor
from capsa.stores.targets.directory import AbsentError, OutOfReachError
from capsa.stores.targets.states import list_states
from capsa.suppression import suppress_and_log

_PROBE_SIZE: Final = 16
_ANSWER_SECONDS: Final = 0.25
"""How long a poll waits for a task to finish before it replies with the task's progress."""


class _Job(Struct):
    session: Session
    progress: Progress
    running: asyncio.Task[None] | None = None
    failure: CapsaError | None = None


class TargetHandlers(Component):
    """Handles the control requests that add and list targets, and tracks the tasks that commands run on targets."""

    def __init__(self, context: NodeContext, keeper: TargetKeeper) -> None:
        super().__init__(context)
        self._keeper = keeper
        self._registry = keeper.registry
        self._jobs: dict[bytes, _Job] = {}
        self._writers = WeakSet[Session]()
        self._relying: Session | None = None
        self._sole_claims: dict[str, list[ClaimId]] = {}
        """The claims that depend on a target for their only copy, by target id, cached during a paginated listing."""
        self.handlers: Handlers = {
            t.ListTargets: self._list,
            t.AddTarget: self._add,
            t.WorkOnTarget: self._work,
            t.RelyOnTarget: self._rely,
            t.RemovalsCopied: self._note_removals,
            t.ListHeldBack: self._list_held_back,
            t.ReleaseOnTarget: self._release,
            t.ListSoleClaims: self._list_sole_claims,
            t.AcknowledgeCorrections: self._acknowledge,
        }

    def note_writing(self, session: Session) -> None:
        """Record that a command changes data, so that the targets' cached listings expire when it ends."""
        self._writers.add(session)

    def opened(self) -> None:
        """Note that a command has connected."""
        self._keeper.expire_absences()

    def closed(self, session: Session) -> None:
        """End the tasks of a command that has ended: its user may want to unplug the disk."""
        if session in self._writers:
            self._keeper.expire_listings()
        if self._relying is session:
            self._stop_relying()
        for ticket, job in list(self._jobs.items()):
            if job.session is session and job.running is not None:
                job.running.cancel()
                del self._jobs[ticket]

    def explain_missing(self, error: NotFoundError) -> NotFoundError:
        """Return the error for a missing block, reworded to name the targets that may have it, or whose copy may."""
        records = self._registry.records.values()
        if not (absent := [one for one in records if not self._keeper.connection(one.id).is_present]):
            older = [one.name for one in records if self._keeper.observations.of(one.id).is_older_copy]
            message = f"A block that is needed is not on {join(older)}, which may be an older copy."
            return NotFoundError(message, OLDER_COPY_HINT) if older else error
        return NotFoundError(
            f"No computer has a block that is needed; it may be on {join([one.name for one in absent])}.",
            UNPLUGGED_HINT if any(one.address.kind.is_removable for one in absent) else DISCONNECTED_HINT,
        )

    async def _list(self, session: Session, message: t.ListTargets, payload: memoryview) -> Answer:
        records = list(self._registry.records.values())
        lines = await concurrently(self._keeper.describe(one, look=message.look) for one in records)
        servers = sorted(self._keeper.other_servers.devices())[:LIST_MAX] if records else []
        return t.Targets(tuple(lines), tuple(servers)), ()

    def waits(self) -> t.Waits:
        """Return whether requests to targets are under way, and which targets are silent."""
        pacers = {one.name: self._keeper.connection(one.id).pacer for one in self._registry.records.values()}
        silent = tuple(name for name, pacer in pacers.items() if pacer.outage_began is not None)
        return t.Waits(bool(silent) or any(pacer.running for pacer in pacers.values()), silent)

    async def _work(self, session: Session, message: t.WorkOnTarget, payload: memoryview) -> Answer:
        if (job := self._jobs.get(message.ticket)) is None:
            job = self._jobs[message.ticket] = _Job(session, Progress())
            job.running = self._keeper.spawn(self._run(job, message))
        assert job.running is not None
        await asyncio.wait([job.running], timeout=_ANSWER_SECONDS)
        if not job.running.done():
            return job.progress.report(is_done=False), ()
        self._jobs.pop(message.ticket, None)
        if job.running.cancelled():
            raise LostConnectionError("This node is stopping.")
        if job.failure is not None:
            raise job.failure
        return job.progress.report(is_done=True), ()

    async def _run(self, job: _Job, message: t.WorkOnTarget) -> None:
        try:
            if message.task is t.Task.RECOVER and message.address is not None and message.id:
                await self._keeper.recover_from_copy(message.id, message.address, job.progress)
            elif message.task is t.Task.RECOVER and message.address is not None:
                await self._keeper.recover_other_store(message.address, job.progress)
            elif message.task is not t.Task.IMPORT:
                await self._keeper.work(message.task, message.id, job.progress)
            elif message.address is not None:
                await self._keeper.seed(message.address, job.progress)
            else:
                raise ProtocolError("An import needs an address.")
        except CapsaError as error:
            job.failure = error

    async def _rely(self, session: Session, message: t.RelyOnTarget, payload: memoryview) -> Answer:
        if self._relying not in (None, session):
            raise BusyError("Another backup is filling a target from its folder.", "Try again when it has ended.")
        if message.lacks is None:
            self._relying = session
            await self._storage.tier.rely_only_on(self._registry.get(message.id).id)
        elif self._relying is session:
            self._stop_relying()
            await self._keeper.note_lacks(message.id, message.lacks)
        return Done(), ()

    def _stop_relying(self) -> None:
        self._relying = None
        self._storage.tier.rely_on_all()

    async def _note_removals(self, session: Session, message: t.RemovalsCopied, payload: memoryview) -> Answer:
        await self._keeper.note_removals_copied(message.heads)
        return Done(), ()

    async def _list_held_back(self, session: Session, message: t.ListHeldBack, payload: memoryview) -> Answer:
        return await self._keeper.held_back(message.id, message.after), ()

    async def _list_sole_claims(self, session: Session, message: t.ListSoleClaims, payload: memoryview) -> Answer:
        if not message.after or message.id not in self._sole_claims:
            search = self._keeper.find_sole_claims(message.id) if message.id else self._keeper.find_borrowing_claims()
            self._sole_claims[message.id] = await search
        claims = self._sole_claims[message.id]
        first = bisect_right(claims, message.after)
        if first == len(claims):
            del self._sole_claims[message.id]
        return t.SoleClaims(tuple(claims[first : first + LIST_MAX])), ()

    async def _release(self, session: Session, message: t.ReleaseOnTarget, payload: memoryview) -> Answer:
        note = ReleaseNote.parse(message.release, self._config.network)
        released = await self._storage.segments.released(self._config.owner, note.claims)
        if note.owner != self._config.owner or released != set(note.claims):
            raise RefusedError("A target gets only releases that this computer has.")
        self._keeper.connection(message.id).offered[note.digest] = note
        return Done(), ()

    async def _acknowledge(self, session: Session, message: t.AcknowledgeCorrections, payload: memoryview) -> Answer:
        for seen in message.counts:
            await self._keeper.parity.acknowledge(self._registry.get(seen.id).id, seen.sectors)
            await self._keeper.observations.acknowledge(seen.id, seen.damage)
        return Done(), ()

    # --- adding

    async def _add(self, session: Session, message: t.AddTarget, payload: memoryview) -> Answer:
        address, places = message.address, self._keeper.places
        expected = {
            known: one
            for one in self._registry.records.values()
            for known in (*one.earlier, one.address)
            if known.location == address.location
        }
        try:
            descriptor = await read_descriptor(places, address)
        except AbsentError as error:
            if not expected or (message.in_its_place and isinstance(error, OutOfReachError)):
                raise
            descriptor = None
        if (emptied := self._find_emptied(address, descriptor)) is not None:
            await self._keeper.locations.note_emptied(emptied.id)
        if descriptor is None and emptied is not None:
            await self._registry.move(emptied.id, address)
            self._keeper.connection(emptied.id).move_to(address)
            line = await self._keeper.describe(self._registry.get(emptied.id))
            # The emptied target keeps its identity, and its next update fills it again.
            return t.TargetAdded(replace(line, is_present=True), is_new=False, size=0), ()
        if descriptor is None:
            # Nothing tells whether a server's volume is mounted, so its old target must be removed first.
            is_same_disk = address.kind.is_path and all(known.mount == address.mount for known in expected)
            if expected and not (message.in_its_place and is_same_disk):
                line = await self._keeper.describe(max(expected.values(), key=lambda one: one.updated))
                return t.TargetAdded(replace(line, is_present=False), is_new=False, size=0), ()
            descriptor = await self._create(message)
        await self._check_is_ours(descriptor, message)
        if descriptor.id in self._registry.records:
            await self._check_is_no_clone(self._registry.get(descriptor.id), message)
        # Parity is set before the target is registered, because a running node starts to fill a new target at once.
        if message.parity is not None:
            await self._keeper.parity.switch(descriptor.id, is_on=message.parity)
        if is_new := descriptor.id not in self._registry.records:
            record = TargetRecord(
                descriptor.id,
                self._free_name(message.name or descriptor.name),
                address,
                int(self._clock.now()),
                descriptor.bin_days,
                listing=Listing(),
            )
            await self._registry.add(record, message.key)
        elif message.name and message.name.casefold() != self._registry.get(descriptor.id).name.casefold():
            await self._registry.change(descriptor.id, name=self._free_name(message.name))
        await self._registry.move(descriptor.id, address)
        if self._keeper.observations.of(descriptor.id).other_place == address.location:
            await self._keeper.observations.note_place(descriptor.id, b"")
        # Backing up a folder on another disk must not clear the warning that the target shares a disk with the
        # originals.
        if message.shares_disk or message.in_its_place:
            await self._registry.change(descriptor.id, shares_disk=message.shares_disk)
        connection = self._keeper.connection(descriptor.id)
        connection.move_to(address)
        connection.is_present = True
        here = await self._storage.segments.size_of(self._config.owner) if is_new else 0
        # The other targets' sizes count too, because some data may be only on targets.
        size = max(here, *(one.size for one in self._registry.records.values()))
        return t.TargetAdded(await self._keeper.describe(self._registry.get(descriptor.id)), is_new, size), ()

    def _find_emptied(self, address: t.TargetAddress, found: Descriptor | None) -> TargetRecord | None:
        """Return the registered target that has vanished from a cloud address, if any.

        `found` is the descriptor of the target that is at the address now.
        """
        place = address.location, address.endpoint
        records = () if address.kind.may_be_absent else self._registry.records.values()
        expected = (one for one in records if (one.address.location, one.address.endpoint) == place)
        return next((one for one in expected if found is None or found.id != one.id), None)

    async def _check_is_no_clone(self, known: TargetRecord, message: t.AddTarget) -> None:
        """Raise `RefusedError` if a known target turns up at a second place, and has not simply moved there.

        Both places would share one record, so one of them would silently stop being updated. A second name for the
        same folder is no second place.
        """
        if message.address.location == known.address.location:
            return
        is_at_both_places = False
        with suppress_and_log(CapsaError, reason="A target whose old place cannot be read counts as moved."):
            there = await read_descriptor(self._keeper.places, known.address)
            is_at_both_places = there is not None and there.id == known.id
        is_renamed = message.name.casefold() not in ("", known.name.casefold())
        if is_renamed or (is_at_both_places and not await self._is_second_name(known, message.address)):
            raise RefusedError(
                f"This is {known.name} or a copy of it, and capsa cannot update a copy as a second target.",
                "For a second target, add an empty folder."
                + at_terminal("To fetch lost data from this copy, run `capsa recover --from PLACE`.")
                + at_terminal(
                    "To use this place instead of the old one, disconnect the old one or remove it with "
                    "`capsa target remove NAME`, and add this one {how}.",
                    how="without --name" if message.name else "again",
                ),
            )

    async def _is_second_name(self, known: TargetRecord, address: t.TargetAddress) -> bool:
        original, other = (
            Requests(self._keeper.places.open(one, f"{FOLDER}/{known.id}"), self._clock, self._entropy)
            for one in (known.address, address)
        )
        return await is_same_folder(original, other, self._entropy.take(_PROBE_SIZE))

    async def _create(self, message: t.AddTarget) -> Descriptor:
        config, address = self._config, message.address
        location, kind = os.fsdecode(address.location), address.kind
        last_part = last_name(PurePath(location)) if kind.is_path else default_name(kind, location)
        descriptor = Descriptor(
            VERSION,
            self._entropy.take(ID_SIZE).hex(),
            self._free_name(message.name or last_part.encode(errors="replace").decode() or "target"),
            config.owner.hex(),
            config.network.hex(),
            message.bin_days or self._timing.bin_days,
        )
        await create_target(Requests(self._keeper.places.open(address), self._clock, self._entropy), descriptor)
        # The descriptor is read back, because another computer may have overwritten it at the same time.
        return await read_descriptor(self._keeper.places, address) or descriptor

    async def _has_state_of_this_network(self, descriptor: Descriptor, message: t.AddTarget) -> bool:
        """Whether a target has a backup of this owner from this network, whichever network its descriptor names.

        The two differ if the first update after a change of networks was interrupted.
        """
        if descriptor.owner != self._config.owner.hex():
            return False
        requests = Requests(self._keeper.places.open(message.address, descriptor.folder), self._clock, self._entropy)
        listing = await list_states(requests, message.key, salvaging=True)
        return any(state.network == self._config.network for _, state in listing.newest)

    async def _check_is_ours(self, descriptor: Descriptor, message: t.AddTarget) -> None:
        if not (self._keeper.is_own(descriptor) or await self._has_state_of_this_network(descriptor, message)):
            raise RefusedError(
                "This is somebody else's target, or one that you made with other keys or in another network, so "
                "nothing was written to it.",
                advise(
                    "To back up to that disk, make a new folder on it, and use that folder. Do so, too, if you have "
                    "made new keys since you used this target. To read its files instead, run "
                    "`capsa recover --home DIR --from DISK` with a new DIR and the recovery words that the target was "
                    "made with.",
                    web="To back up to that disk, make a new folder on it, and use that folder. Do so, too, if you "
                    "have made new keys since you used this target.",
                ),
            )

    def _free_name(self, wanted: str) -> str:
        """Return a name that no other target has: two disks often have the same label."""
        taken, wanted = {one.name.casefold() for one in self._registry.records.values()}, wanted[: NAME_SIZE_MAX - 3]
        names = (wanted if number == 1 else f"{wanted}-{number}" for number in range(1, TARGETS_MAX + 2))
        return next(name for name in names if name.casefold() not in taken)


class TargetBinHandlers:
    """Answers a command's requests to preview what emptying a backup target's bin (trash) would delete.

    The bin is examined once, and the result is returned in paginated replies.
    """

    def __init__(self, keeper: TargetKeeper) -> None:
        self._keeper = keeper
        self._unfinished: dict[str, BinContents] = {}
        """The results whose last page has not been asked for yet, by the ids of their targets."""
        self.handlers: Handlers = {DescribeTargetBin: self._describe}

    async def _describe(self, session: Session, message: DescribeTargetBin, payload: memoryview) -> Answer:
        found = self._unfinished.pop(message.id, None)
        if found is None or not message.after:
            connection = self._keeper.connection(message.id)
            async with connection.write_lock:
                await connection.locate()
                found = await self._keeper.collector.examine_bin(connection)
        start = bisect_right(found.claims, message.after)
        claims, is_last = tuple(found.claims[start : start + LIST_MAX]), start + LIST_MAX >= len(found.claims)
        if not is_last:
            self._unfinished[message.id] = found
        only_there = tuple(index for index, claim in enumerate(claims) if claim in found.only_there)
        last = b"" if is_last else claims[-1]
        hindrance = found.hindrance or Hindrance("")
        return TargetBin(
            hindrance.reason, found.size, found.retained, claims, only_there, last, str(hindrance.advice)
        ), ()
