"""One run of the servers workload: execute the actions in sequence, compare the nodes, and heal the cluster."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Set
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import asdict

from capsa.api.catalog.conflicts import acknowledge_conflicts
from capsa.api.files.put import write
from capsa.api.files.remove import remove
from capsa.api.home.connection import CommandContext
from capsa.api.results import File
from capsa.client.commit.holders import NoHolderError
from capsa.client.scan.jobs import Job, PutOptions, ignore_progress
from capsa.core.control.status import Holders
from capsa.core.health.files import Safety
from capsa.errors import CapsaError, IncompleteError, NoSpaceError, NotFoundError, RefusedError, UnreachableError
from capsa.testing.swarm.coverage import Coverage
from capsa.testing.swarm.results import RunResult, run_simulation
from capsa.testing.swarm.servers.calendar import Calendar
from capsa.testing.swarm.servers.churn import ChurnTrial
from capsa.testing.swarm.servers.cluster import TICK_SECONDS, Answers, Servers, ask_everything
from capsa.testing.swarm.servers.growth import GrowthTrial
from capsa.testing.swarm.servers.lifecycle import LifecycleTrial
from capsa.testing.swarm.servers.plans import Action, ActionKind, ServersPlan
from capsa.testing.swarm.servers.quorum import QuorumTrial
from capsa.testing.swarm.servers.shared_key import SharedKeyTrial
from capsa.testing.swarm.servers.surplus import SurplusTrial
from capsa.testing.swarm.violations import Invariant, bound_seconds, ending_within, violated
from capsa.testing.swarm.years.folders import scratch_folder
from capsa.testing.world.members import Content
from capsa.testing.world.sources import seeded_rng
from capsa.testing.world.world import World

_SIZES: Final = (100, 100, 3_000)
_MEDIUM_SIZES: Final = (70_000, 300_000)
_LARGE_SIZE: Final = 1_100_000
_CLOCK_ERROR_SECONDS: Final = 120.0
_READING_SECONDS: Final = 30.0


async def _put_file(connection: CommandContext, path: str, data: bytes, options: PutOptions) -> int | CapsaError:
    """Store a file as a command does, with a commit of its own, and return its number of copies or its error."""
    files = connection.files()
    files.catalog.needs_holder = options.needs_holder
    [stored] = [one async for one in files.put([Job(path, partial(Content, data), len(data))], options)]
    return stored.error or stored.durable


async def _write_object(connection: CommandContext, path: str, data: bytes, options: PutOptions) -> int | CapsaError:
    """Store a file as a program does, through the group commit, and return its number of copies or its error."""
    try:
        return (await write(connection, path, data, options, ignore_progress)).copies.durable
    except (NoHolderError, NoSpaceError, RefusedError) as error:
        return error


class ServersSimulation:
    """One simulation run in which an owner's nodes change the same paths under faults, and must agree afterwards."""

    def __init__(self, world: World, plan: ServersPlan, scratch: Path, done: Counter[str]) -> None:
        self._plan = plan
        self._done = done
        self._servers = Servers(world, plan.homes, plan.copies, scratch, repairs_soon=plan.repairs_soon)
        if plan.has_remote_site:
            self._servers.move_to_remote_site(plan.homes[-1])
        self._shared_key = SharedKeyTrial(self._servers) if plan.has_shared_key else None
        self._programs_rng = seeded_rng(plan.seed, "writes of programs")
        self._seen = set[bytes]()
        """The ids of the versions that a later writer of their path has seen, or whose conflict was acknowledged."""
        self._possibly_seen = set[bytes]()
        """The ids of the versions that a later writer of their path may or may not have seen.

        Their catalog was unreadable when that write began, and readable when it ended.
        """

    async def run(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        servers = self._servers
        await servers.gather()
        # Wait until each node has recorded when it last saw the others.
        await asyncio.sleep(2 * TICK_SECONDS)
        if self._shared_key:
            await servers.command(servers.homes[0], self._shared_key.add)
        try:
            for action in self._plan.actions:
                servers.world.trace.note("act", action.home, action.kind)
                # The path may not exist, or a catalog may be unreachable.
                with suppress(IncompleteError, NotFoundError):
                    await self._do(action)
                    self._done[action.kind] += 1
        finally:
            # A node whose disk hangs could not end after a violation.
            for home in servers.sick:
                servers.end_disk_fault(home)
        servers.split()
        await servers.cure_disks(*servers.homes)
        for host in servers.hosts():
            host.clock.offset = 0.0
            if not host.running:
                servers.start(host.name)
        [answers] = await self._compare()
        if self._shared_key:
            await self._shared_key.check(is_healed=True)
        if answers.safety not in (Safety.SAFE, Safety.EMPTY) or answers.must_wait or not answers.is_verified:
            violated(Invariant.GREEN_IN_THE_END, repr(answers))
        await servers.command(servers.homes[0], partial(self._check_conflicts, answers))
        if self._plan.quorum_events:
            await QuorumTrial(servers, self._done).run(self._plan.quorum_events)
        if self._plan.growth_events:
            await GrowthTrial(servers, self._plan.copies, self._done).run(self._plan.growth_events)
        calendar = Calendar(servers)
        if self._plan.lifecycle_events:
            # The oracle for the space in a year of churn expects catalog entries of the usual size.
            trial = LifecycleTrial(servers, calendar, self._done)
            await trial.run(self._plan.lifecycle_events, fills_pages=not self._plan.churn_events)
        if self._plan.churn_events:
            await ChurnTrial(servers, calendar, self._done).run(self._plan.churn_events)
        if self._plan.surplus_events:
            await SurplusTrial(servers, self._plan.copies, self._done).run(self._plan.surplus_events)

    async def _do(self, action: Action) -> None:
        servers, host = self._servers, self._servers.host(action.home)
        match action.kind:
            case ActionKind.COMPARE:
                await self._compare()
            case ActionKind.CLOCK:
                host.clock.offset = -_CLOCK_ERROR_SECONDS
            case ActionKind.NETWORK:
                servers.split(*sorted(servers.cut_off ^ {action.home}))
                await servers.settle()
            case ActionKind.POWER if host.running:
                await servers.cut_power(action.home)
            case ActionKind.HANG | ActionKind.CRAWL | ActionKind.STOP if not host.running:
                pass
            case ActionKind.HANG:
                servers.hang_disk(action.home)
            case ActionKind.CRAWL:
                servers.slow_disk_down(action.home)
            case ActionKind.STOP:
                await servers.stop(action.home)
            case _:
                await servers.cure_disks(action.home)
                if not host.running:
                    servers.start(action.home)
                    await servers.settle()
                await servers.command(action.home, partial(self._change, action))
                if self._shared_key and self._done.keys() - {ActionKind.PUT}:
                    await servers.command(action.home, self._shared_key.remove)

    async def _change(self, action: Action, connection: CommandContext) -> None:
        contents = await connection.contents()
        if action.kind is ActionKind.PUT:
            self._seen.update(one.id for one in (await contents.look_up(action.path)).versions)
            await self._put(action, connection)
            if contents.gaps:
                view = await (await connection.contents()).look_up(action.path)
                self._possibly_seen.update(one.id for one in view.versions if one.dot.device in contents.gaps)
        elif action.kind is ActionKind.REMOVE:
            await remove(connection, action.path, version=None, recursive=False, expected=None)
        elif action.kind is ActionKind.ACKNOWLEDGE:
            self._seen.update([one.id async for view in contents.scan() for one in view.versions[1:]])
            await acknowledge_conflicts(connection)

    async def _put(self, action: Action, connection: CommandContext) -> None:
        """Store a version. If a healthy node is within reach, demand a remote copy as S3 does, and a prompt end."""
        servers, home, rng = self._servers, action.home, self._servers.world.rng
        data = rng.randbytes(_LARGE_SIZE if action.is_large else rng.choice(_SIZES))
        is_by_program = self._programs_rng.random() < 0.5
        if is_by_program and not action.is_large:
            data = self._draw_object(data)
        sick = [other for other in servers.reached_by(home) if other in servers.sick]
        copies = min(self._plan.copies, len(servers.reached_by(home)) - len(sick))
        is_bounded = copies > 0 and not (sick and await self._needs_sick_node(action, connection))
        detection_seconds = servers.detection_seconds(home)
        bound = bound_seconds(copies * len(data), servers.bytes_per_second, detection_seconds=detection_seconds)
        options = PutOptions(new_version=True, needs_holder=copies > 0)
        async with ending_within(bound if is_bounded else None, f"a write on {home}"):
            outcome = await (_write_object if is_by_program else _put_file)(connection, action.path, data, options)
        if isinstance(outcome, CapsaError):
            violated(Invariant.CAN_PUT, f"{home}: {outcome.message}")
        servers.backlog_size += (1 + self._plan.copies - outcome) * len(data)
        if outcome < 1 + copies:
            violated(Invariant.LIVENESS, f"a write on {home} made {outcome} of {1 + copies} possible copies")
        for other in sick:
            servers.sick[other].add(home)
        written = {one.id for one in (await (await connection.contents()).look_up(action.path)).versions[:1]}
        for other in sick if copies else ():
            # The read may be refused.
            with suppress(IncompleteError, UnreachableError):
                await servers.command(other, partial(self._check_fresh, action, written))

    def _draw_object(self, small: bytes) -> bytes:
        """Return the content that a program writes: the small content, or a medium object that begins with it."""
        rng = self._programs_rng
        size = rng.choice((0, *_MEDIUM_SIZES))
        # Text is compressed and packed at any size, while noise is stored in blocks of its own from 256 KiB on.
        return small + (rng.randbytes(size // 2).hex().encode() if rng.random() < 0.5 else rng.randbytes(size))

    async def _needs_sick_node(self, action: Action, connection: CommandContext) -> bool:
        """Whether a write must read something that no healthy node has: a catalog, or the path's current version."""
        contents = await connection.contents()
        try:
            contents.check_whole("A write reads every catalog")
        except IncompleteError:
            return True
        if (current := (await contents.look_up(action.path)).current) is None:
            return False
        servers = self._servers
        healthy = {servers.grid.members[home].device.node for home in servers.homes if home not in servers.sick}
        reply = await connection.link.ask(Holders((current.cap.root,)))
        return healthy.isdisjoint(line.node for line in reply.nodes)

    async def _check_fresh(self, action: Action, written: Set[bytes], connection: CommandContext) -> None:
        """Check that a node with a bad disk delays a read, or shows the version that was just written."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_READING_SECONDS):
                view = await (await connection.contents()).look_up(action.path)
            if written.isdisjoint(one.id for one in view.versions):
                violated(Invariant.READS_BACK, f"a node with a bad disk does not show the write on {action.home}")

    async def _check_conflicts(self, answers: Answers, connection: CommandContext) -> None:
        """Check that a path is reported as a conflict exactly if a write has replaced a version without seeing it."""
        views = (await connection.contents()).scan()
        unseen = {view.path: {one.id for one in view.versions[1:]} - self._seen async for view in views}
        required = {path for path, ids in unseen.items() if ids - self._possibly_seen}
        allowed = {path for path, ids in unseen.items() if ids}
        reported = {file.key for file in answers.listed if file.conflict}
        if not required <= reported <= allowed:
            violated(Invariant.CONFLICTS_TOLD, f"{sorted(reported)} are in conflict, not {sorted(required)}")

    async def _compare(self) -> list[Answers]:
        """Check that the nodes in each network partition agree on files and health; return one report for each."""
        servers, agreed = self._servers, []
        await servers.cure_disks(*servers.homes)
        await servers.catch_up()
        if self._shared_key:
            await self._shared_key.check(is_healed=False)
        for first, *others in servers.groups:
            answers = await servers.command(first, ask_everything)
            if answers.silent != set(servers.homes) - {first, *others}:
                violated(Invariant.SILENCE_TOLD, f"{first} reaches {others}, and names {sorted(answers.silent)}")
            for file in (*answers.listed, *answers.described):
                if file.copies and file.copies.wanted != self._plan.copies + 1:
                    violated(Invariant.NODES_AGREE, f"{first} counts {file.copies} of {file.key}")
            for other in others:
                if (theirs := await servers.command(other, ask_everything)) != answers:
                    violated(Invariant.NODES_AGREE, f"{first} and {other}: {_differences(answers, theirs)}")
            agreed.append(answers)
        return agreed


def _differences(one: Answers, other: Answers) -> str:
    def show(value: object) -> object:
        if isinstance(value, File):
            return value.key, value.version[:4], value.copies, value.conflict
        return [*map(show, value)] if isinstance(value, tuple) else value

    ours, theirs = asdict(one), asdict(other)
    return "; ".join(
        f"{name} {show(ours[name])} and {show(theirs[name])}" for name in ours if ours[name] != theirs[name]
    )


def run_servers(plan: ServersPlan) -> RunResult:
    """Simulate a plan of the servers workload, and return the result."""
    with scratch_folder() as scratch:

        async def main(world: World, coverage: Coverage, done: Counter[str]) -> None:
            await ServersSimulation(world, plan, scratch, done).run()

        return run_simulation(plan.seed, len(plan.homes), (str(action.kind) for action in plan.actions), main)
