"""Move one of the owner's simulated computers to another network, as `join` and `leave --alone` do.

The steps are those of the commands. Only the pause of the node and the files beside its databases are left out, because
they need a real data directory.
"""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from enum import StrEnum
from functools import partial
from typing import Final, TypeAlias
from unittest import mock

from msgspec import Struct

from capsa.api.copies.departure import hand_over, undo_leaving
from capsa.api.home.connection import CommandContext
from capsa.api.members.choices import set_copies
from capsa.api.members.network import make_invite
from capsa.api.network_change.change import finish_change, prepare_change
from capsa.api.network_change.conversion import Conversion, Destination
from capsa.api.network_change.going_alone import (
    Farewell,
    OwnData,
    check_can_go_alone,
    find_held_for_others,
    found_own_network,
    prepare_farewell,
    secure_own_data,
)
from capsa.api.network_change.joining import find_feasible_copies, seek_admission
from capsa.api.targets.outcomes import TargetUpdate
from capsa.core.backup.settings import DAY
from capsa.core.members.cards import Invite, parse_invite
from capsa.core.members.roster import Roster
from capsa.errors import CapsaError, NoSpaceError, RefusedError
from capsa.node.context import NodeContext
from capsa.node.state.network_change import NewNetworkState, change_network, read_identity
from capsa.node.state.tables import State
from capsa.node.storage import Storage
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, Command
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.world.disk import DISK_SIZE
from capsa.testing.world.world import Host

_INVITE_SECONDS: Final = int(1000 * DAY)
_FREE_BYTES: Final = (0, 2000, 20_000, 100_000)
_RESERVE: Final = "store/reserve"
_STEPS_FACTOR: Final = 15
"""About how many times as many disk operations precede the commit as follow its beginning."""

FindDestination: TypeAlias = Callable[[Host, Roster], Awaitable[Destination]]
"""A function that joins or founds the new network, given the moving computer and the roster of its present network."""


class FaultKind(StrEnum):
    """What may go wrong during a change of networks."""

    POWER_CUT = "the power fails"
    KILL = "the process is killed"
    FULL_DISK = "the disk is full"
    NO_RESERVE = "the disk is full, and other programs take the reserve that capsa frees"

    @property
    def is_lack_of_space(self) -> bool:
        return self in (FaultKind.FULL_DISK, FaultKind.NO_RESERVE)


class Fault(Struct, frozen=True):
    """A fault during a change of networks."""

    kind: FaultKind
    amount: int
    """The number of the disk's change or sync at which the process ends, or the free bytes on a full disk."""
    waits_for_commit: bool = False
    """Whether the fault begins with the transaction that commits the change, which a random step seldom hits."""

    @classmethod
    def draw(cls, rng: random.Random, steps: int) -> Fault | None:
        """Choose the fault for a planned action; None if its `steps` are 0."""
        kind, waits_for_commit = rng.choices(list(FaultKind), (5, 3, 1, 1))[0], rng.random() < 0.6
        if not steps:
            return None
        if kind.is_lack_of_space:
            return cls(kind, rng.choice(_FREE_BYTES), waits_for_commit)
        return cls(kind, steps if waits_for_commit else rng.randint(1, steps * _STEPS_FACTOR), waits_for_commit)


class Outcome(Struct, frozen=True):
    """How an attempt to change networks has ended."""

    has_moved: bool
    has_crashed: bool
    error: CapsaError | None
    steps: int
    """How many changes and syncs the disk has made."""

    @property
    def was_interrupted(self) -> bool:
        """Whether a fault has kept the computer from moving, so that the attempt is worth repeating."""
        return not self.has_moved and not isinstance(self.error, RefusedError)


class Departure(Struct, frozen=True):
    """What `leave --alone` finds out before it changes networks."""

    own: OwnData
    farewell: Farewell | None


class NetworkChange:
    """Runs the steps of a change of networks on a simulated computer."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    # --- before

    async def invite(self, friend: str) -> Invite:
        """Run `capsa invite` on a friend's computer."""

        async def work(connection: CommandContext) -> Invite:
            return parse_invite((await make_invite(connection, _INVITE_SECONDS))[0].invite)

        if not isinstance(invite := await self._cluster.command(Command(friend), work), Invite):
            violated(Invariant.ALIVE, f"{friend} cannot invite: {invite!r}")
        return invite

    async def prepare_joining(self, home: str) -> None:
        """Do what `join` does while the computer is still in its own network."""
        await self._cluster.command(Command(home), prepare_change)

    async def prepare_departure(self, home: str, *, hands_over: bool) -> Departure | CapsaError | None:
        """Do what `leave --alone` does while the computer is still a member."""

        async def work(connection: CommandContext) -> Departure:
            await check_can_go_alone(connection)
            await prepare_change(connection)
            own = await secure_own_data(connection)
            if hands_over and await find_held_for_others(connection):
                with suppress(RefusedError):
                    _ = [one async for one in hand_over(connection)]
            await undo_leaving(connection)
            return Departure(own, await prepare_farewell(connection))

        return await self._cluster.command(Command(home), work)

    # --- the change itself

    def admission_by(self, invite: Invite) -> FindDestination:
        """Return the function with which `convert` uses an invite."""

        async def seek(host: Host, roster: Roster) -> Destination:
            member = self._cluster.grid.members[host.name]
            with _dialling_from(host):
                return await seek_admission(invite, member.keys, member.device, roster, name="")

        return seek

    async def found(self, host: Host, roster: Roster) -> Destination:
        """Found a network for a computer alone. This is a `FindDestination`."""
        member = self._cluster.grid.members[host.name]
        return found_own_network(member.keys, member.device, roster, host.entropy, int(host.clock.now()))

    async def convert(self, home: str, find_destination: FindDestination, fault: Fault | None = None) -> Outcome:
        """Stop a computer's node and change its network. The node's next start is in the network that its disk names.

        Raises a `ViolationError` if the result contradicts what the command has reported.
        """
        cluster, host = self._cluster, self._cluster.host(home)
        network = cluster.grid.members[home].config.network
        await cluster.stop(home)
        disk, steps_before = host.disk, host.disk.steps
        disk.has_journals = True
        with _injecting(fault, host):
            error = await self._run(home, partial(self._convert, find_destination))
            # The store's index follows at the next start, which the fault may hit too.
            if not disk.is_off and self._adopt_identity(home):
                error = error or await self._run(home, _do_nothing)
        if disk.is_off:
            assert fault is not None
            cluster.log(f"  {fault.kind} at step {disk.steps - steps_before}")
            if fault.kind is FaultKind.KILL:
                host.disk = disk.resumed(disk.disk_state)
            self._adopt_identity(home)
        has_moved = cluster.grid.members[home].config.network != network
        outcome = Outcome(has_moved, disk.is_off, None if disk.is_off else error, disk.steps - steps_before)
        self._note(home, outcome, fault)
        return outcome

    async def _convert(self, find_destination: FindDestination, host: Host, context: NodeContext) -> None:
        conversion = Conversion(context, self._cluster.keys)
        await conversion.commit(await find_destination(host, await conversion.check()))

    async def _run(self, home: str, work: Callable[[Host, NodeContext], Awaitable[None]]) -> CapsaError | None:
        """Start a process that opens the storage of a stopped node for `work`; return its error, if it has one."""
        config, errors = self._cluster.grid.members[home].config, list[CapsaError]()

        async def main(host: Host) -> None:
            workers, clock, entropy = host.workers, host.clock, host.entropy
            try:
                async with Storage.open(
                    config, disk=host.disk, clock=clock, entropy=entropy, workers=workers
                ) as storage:
                    await work(host, NodeContext(config, storage, workers, clock, entropy))
            except CapsaError as error:
                errors.append(error)

        self._cluster.host(home).start(main)
        await self._cluster.host(home).ended()
        return next(iter(errors), None)

    def _adopt_identity(self, home: str) -> bool:
        """Give a computer the identity that its `state.db` has; return whether that is in another network."""
        cluster = self._cluster
        with closing(State.open(cluster.host(home).disk)) as state:
            identity = read_identity(state)
        if identity is None or identity.network == cluster.grid.members[home].config.network:
            return False
        cluster.change_network(home, identity)
        return True

    def _note(self, home: str, outcome: Outcome, fault: Fault | None) -> None:
        cluster = self._cluster
        said = f", and was told: {outcome.error.message}" if outcome.error else ""
        cluster.log(f"  {home} is in the {'new' if outcome.has_moved else 'old'} network{said}")
        if outcome.has_crashed:
            cluster.coverage.note(RareEvent.CRASHED_MOVED if outcome.has_moved else RareEvent.CRASHED_UNMOVED)
        elif isinstance(outcome.error, NoSpaceError) and fault is not None and fault.kind.is_lack_of_space:
            cluster.coverage.note(RareEvent.MOVE_WITHOUT_SPACE)
        elif isinstance(outcome.error, RefusedError) and not outcome.has_moved:
            cluster.coverage.note(RareEvent.MOVE_REFUSED)
        elif outcome.error is not None or not outcome.has_moved:
            violated(Invariant.MOVES_WHOLLY, f"{home} has {'' if outcome.has_moved else 'not '}moved{said}")

    # --- afterwards

    async def send_farewell(self, home: str, farewell: Farewell) -> None:
        """Tell the former network that a computer has left. Call this before the computer's node starts again."""

        async def main(host: Host) -> None:
            with _dialling_from(host):
                await farewell.send()

        host = self._cluster.host(home)
        host.start(main)
        await host.ended()


async def settle_in_as_joiner(connection: CommandContext) -> list[TargetUpdate]:
    """Do what `join --yes` does in the new network."""
    if policy := await find_feasible_copies(connection):
        await set_copies(connection, policy.suggested)
    return await finish_change(connection)


async def _do_nothing(host: Host, context: NodeContext) -> None:
    pass


@contextmanager
def _injecting(fault: Fault | None, host: Host) -> Iterator[None]:
    """Let a fault strike a computer within this context."""

    def begin(*, is_commit: bool) -> None:
        if fault is None or fault.waits_for_commit != is_commit:
            return
        if fault.kind.is_lack_of_space:
            free, size = host.disk.space()
            reserve = host.disk.file_status(_RESERVE) if fault.kind is FaultKind.NO_RESERVE else None
            host.disk.capacity = size - free + fault.amount - ((reserve and reserve.size) or 0)
        else:
            host.fail_power_after(fault.amount)

    def commit(state: State, new: NewNetworkState, former_values: Collection[bytes]) -> None:
        begin(is_commit=True)
        change_network(state, new, former_values)

    begin(is_commit=False)
    with mock.patch("capsa.api.network_change.conversion.change_network", commit):
        yield
    host.disk.power_fails_at, host.disk.capacity = None, DISK_SIZE


def _dialling_from(host: Host) -> AbstractContextManager[object]:
    """Let a guest's requests use the simulated network."""
    return mock.patch.multiple(
        "capsa.api.members.guest",
        make_transports=lambda tls: {host.transport.scheme: host.transport},
        SystemEntropy=lambda: host.entropy,
    )
