"""Make the writes of programs durable on a target on another disk, while the network has no other node.

A write's catalog head is offered to a target as it would be to other nodes (`capsa.node.members.offers`): an ordinary
update copies the data and writes a state with that head, and only then does this node commit the head. So readers never
see a write that no target has, even if the disk is unplugged or the node stops.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, Protocol

from msgspec import Struct

from capsa.advice import Hint, advise
from capsa.core.batches import batched
from capsa.core.catalog.heads import Head
from capsa.core.claims import is_page_claim
from capsa.core.control.targets import DeviceMark, Task
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX
from capsa.core.targets.deletion import SPARE_STATES
from capsa.core.targets.layout import StateName, parse_state_name
from capsa.core.targets.write_states import replaced_write_states
from capsa.core.text.advice import DISCONNECTED_HINT, UNPLUGGED_HINT
from capsa.core.text.quantities import join
from capsa.errors import BusyError, CapsaError, IntegrityError, NoSpaceError, UnreachableError
from capsa.node.context import Component, NodeContext
from capsa.node.targets.collection import TargetCollector
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.locations import TargetLocations
from capsa.node.targets.observations import TargetObservations
from capsa.node.targets.progress import Progress
from capsa.node.targets.registry import TargetRecord, TargetRegistry
from capsa.node.targets.update import TargetUpdater
from capsa.stores.targets.directory import AbsentError, OutOfReachError, RemoteAbsentError
from capsa.suppression import suppress_and_log

_PATIENCE_SECONDS: Final = 300.0
"""For how long a write waits for all targets together. Its command must get an answer before its own deadline."""
_ADD_HINT: Final = advise(
    "Add a target on another disk with `capsa target add DISK`, or invite a member with `capsa invite`."
)


class NoTargetError(UnreachableError):
    """Raised when a write could not be stored on any target that is on a different disk than the files."""

    def __init__(self, message: str, hint: Hint = "", *, is_full: bool = False) -> None:
        super().__init__(message, hint)
        self.is_full = is_full
        """Whether each target that is there has refused the write for lack of space."""


class _StateRun(Struct):
    """A series of state files that consecutive writes added to a target.

    Within it, newer files supersede older ones.
    """

    states: list[StateName]
    """The names of the most recent state files of the series, oldest first."""
    is_complete: bool
    """Whether the series consists of complete backups. The last complete state must outlive later incomplete ones."""

    def is_continued_by(self, name: StateName, *, is_complete: bool) -> bool:
        """Whether a target's new manifest (state file) extends this series, and so supersedes the earlier manifests.

        It must be in the same folder, and agree on whether the backup is complete. Its number must not have started
        again, as after an older copy of the disk was restored.
        """
        last = self.states[-1]
        return is_complete == self.is_complete and name.prefix == last.prefix and name.number > last.number


class Keeper(Protocol):
    """The part of `TargetKeeper`, the manager of this computer's targets, that `TargetWrites` uses."""

    registry: TargetRegistry
    locations: TargetLocations
    collector: TargetCollector
    observations: TargetObservations

    def connection(self, target: str) -> TargetConnection: ...

    async def work(self, task: Task, target: str, progress: Progress) -> None: ...

    async def note_if_refused(self, target: str, error: CapsaError, size: int = 0) -> bool: ...


class TargetWrites(Component):
    """Stores a program's writes on at least one target on an independent disk, before they are acknowledged.

    Each method tries those targets in turn, and raises `NoTargetError` if none succeeds.
    """

    def __init__(self, context: NodeContext, keeper: Keeper, updater: TargetUpdater) -> None:
        super().__init__(context)
        self._keeper = keeper
        self._registry = keeper.registry
        self._locations = keeper.locations
        self._updater = updater
        self._runs: dict[str, _StateRun] = {}
        """The current series of state files written to each target, by the target's id."""

    async def stage(self, claim: ClaimId, blocks: Sequence[BlockId]) -> None:
        """Copy an upload's blocks to one available target, which keeps them temporarily until their claim is signed."""
        await self._on_any(partial(self._stage, claim, blocks), is_transfer=True)

    async def hold_head(self, head: Head, claims: Sequence[bytes]) -> None:
        """Update one target so that it stores a catalog head that is not committed yet, and that head's new claims."""
        await self._on_any(partial(self._hold_head, head, claims))

    async def hold_all(self) -> None:
        """Update one target, so that it has the current catalog and all the data that the catalog refers to."""
        await self._on_any(self._hold_all)

    # --- choosing a target

    async def _on_any(
        self, attempt: Callable[[TargetConnection], Awaitable[None]], *, is_transfer: bool = False
    ) -> None:
        """Try a write on each target until one succeeds. With `is_transfer`, a remote upload has no time limit."""
        failures = dict[str, CapsaError]()
        deadline = asyncio.get_running_loop().time() + _PATIENCE_SECONDS
        for record in self._candidates():
            try:
                connection = self._keeper.connection(record.id)
                if is_transfer and connection.address.kind.uses_network:
                    # Only the wait for other tasks is limited. The transfer fails by itself if it makes no progress.
                    await self._on_one(_wait_until_idle, connection, deadline)
                    return await attempt(connection)
                return await self._on_one(attempt, connection, deadline)
            except CapsaError as error:
                failures[record.name] = error
        raise _explain(failures)

    def _candidates(self) -> list[TargetRecord]:
        """Return the independent targets, first the one that is likely to be quickest."""
        if not (records := list(self._registry.records.values())):
            raise NoTargetError("This computer has no target, and its network has no other computer.", _ADD_HINT)
        if not (independent := [one for one in records if not one.shares_disk]):
            names, verb = join([one.name for one in records]), "is" if len(records) == 1 else "are"
            raise NoTargetError(f"{names} {verb} on the same disk as your files.", _ADD_HINT)

        def rank(one: TargetRecord) -> tuple[bool, bool, bool, int]:
            is_present = self._keeper.connection(one.id).is_present
            return not is_present, bool(one.failure), one.address.kind.uses_network, -one.updated

        return sorted(independent, key=rank)

    async def _on_one(
        self, attempt: Callable[[TargetConnection], Awaitable[None]], connection: TargetConnection, deadline: float
    ) -> None:
        try:
            async with asyncio.timeout_at(deadline):
                await attempt(connection)
        except TimeoutError:
            # Make the next automatic update due at once, so that the node finishes the work in the background.
            connection.next_update_at = -math.inf
            raise BusyError(
                "Its update is taking too long.",
                advise(
                    "Run `capsa target sync`, and try again.", web="Choose Update now under Backups, and try again."
                ),
            ) from None

    # --- one target

    async def _stage(self, claim: ClaimId, blocks: Sequence[BlockId], connection: TargetConnection) -> None:
        # A remote target that was present is not located again, because each request may cost money.
        if not (connection.address.kind.uses_network and connection.is_present):
            await connection.locate()
        if not blocks:
            return
        async with connection.write_lock:
            # This raises an error if the target was removed while this task waited for the lock.
            self._registry.get(connection.id)
            size = 0
            try:
                async with self._updater.writing(connection, compare=False) as (store, _, _):
                    left = await store.missing(blocks)
                    while left and (found := await self._storage.store.get_several(left, PAYLOAD_SIZE_MAX)):
                        size += sum(map(len, found.values()))
                        await store.put(claim, list(found.items()))
                        left = [block for block in left if block not in found]
                    await store.flush()
            except CapsaError as error:
                await self._keeper.note_if_refused(connection.id, error, size)
                if isinstance(error, NoSpaceError):
                    with suppress_and_log(CapsaError, reason="The write fails anyway, because there is no space."):
                        await self._keeper.collector.drop_unwritten(connection)
                raise
            await self._keeper.observations.note_written(connection.id, size)

    async def _hold_head(self, head: Head, claims: Sequence[bytes], connection: TargetConnection) -> None:
        """Update a target, and raise unless it then has the given catalog head and claims.

        The target's record decides, because an update may fail after writing its state, or omit unrelated lost data.
        """
        progress, failure = Progress(), None
        try:
            await self._keeper.work(Task.UPDATE, connection.id, progress)
        except CapsaError as error:
            failure = error
        name = parse_state_name(self._registry.get(connection.id).state)
        if not await self._has(connection.id, head, claims) or await self._lacks_pages(progress):
            raise failure or _incomplete()
        if name is not None:
            await self._thin_states(connection, name, is_complete=progress.is_finished)

    async def _hold_all(self, connection: TargetConnection) -> None:
        await self._keeper.work(Task.UPDATE, connection.id, progress := Progress())
        if progress.lacking:
            raise _incomplete()

    async def _has(self, target: str, head: Head, claims: Sequence[bytes]) -> bool:
        listing = self._registry.get(target).listing
        if listing is None or not listing.has(DeviceMark(head.device, head.sequence)):
            return False
        for some in batched(claims, LIST_MAX):
            having = await self._locations.find_targets(some)
            if not all(target in having.get(claim, ()) for claim in some):
                return False
        return target in self._locations.rule().independent

    async def _lacks_pages(self, progress: Progress) -> bool:
        """Whether a target's update failed to copy a catalog block, without which a recovery may not find new files."""
        for some in batched(progress.lacking, LIST_MAX):
            if any(
                is_page_claim(claim) for _, claim in await self._storage.segments.covering(some, self._config.owner)
            ):
                return True
        return False

    async def _thin_states(self, connection: TargetConnection, name: StateName, *, is_complete: bool) -> None:
        """Record the state file that a write added to a target, and delete the earlier ones that it supersedes."""
        run = self._runs.get(connection.id)
        if run and name in run.states:
            return
        if run is None or not run.is_continued_by(name, is_complete=is_complete):
            run = self._runs[connection.id] = _StateRun([], is_complete)
        replaced = replaced_write_states([*run.states, name])
        run.states = [*run.states, name][-SPARE_STATES:]
        with suppress_and_log(CapsaError, reason="A later garbage collection deletes the superseded states."):
            for one in replaced:
                await connection.requests.delete(str(one))


def _incomplete() -> IntegrityError:
    return IntegrityError(
        "Its update is incomplete.",
        advise(
            "Run `capsa target sync` to see what it lacks.", web="Choose Update now under Backups to see what it lacks."
        ),
    )


async def _wait_until_idle(connection: TargetConnection) -> None:
    async with connection.write_lock:
        pass


def _explain(failures: dict[str, CapsaError]) -> NoTargetError:
    """Return why all targets have refused a write, given the error of each by its name."""
    present = {name: error for name, error in failures.items() if not isinstance(error, AbsentError)}
    if not present:
        verb = "is" if len(failures) == 1 else "are"
        are_remote = all(isinstance(error, OutOfReachError | RemoteAbsentError) for error in failures.values())
        hint = DISCONNECTED_HINT if are_remote else UNPLUGGED_HINT
        return NoTargetError(f"{join(list(failures))} {verb} not connected.", hint)
    name, error = next(iter(present.items()))
    message = error.message if error.message.startswith(f"{name} ") else f"{name}: {error.message}"
    return NoTargetError(message, error.advice, is_full=all(isinstance(one, NoSpaceError) for one in present.values()))
