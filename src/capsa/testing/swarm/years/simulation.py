"""One run of the years workload: execute the planned actions, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Final, Protocol, TypeAlias
from unittest import mock

from msgspec.structs import replace

from capsa.runtime import TaskGroup
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.coverage import Coverage
from capsa.testing.swarm.results import RunResult, run_simulation
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.clearance import Clearance
from capsa.testing.swarm.years.cluster import QUICK, Cluster, Command, now
from capsa.testing.swarm.years.conditions import Conditions
from capsa.testing.swarm.years.faults import FaultInjector
from capsa.testing.swarm.years.files import Files
from capsa.testing.swarm.years.final_checks import FinalChecks
from capsa.testing.swarm.years.folders import scratch_folder
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.moves import Moves
from capsa.testing.swarm.years.plans import EVERY_DAY, Action, ActionKind, Feature, RareEvent, YearsPlan
from capsa.testing.swarm.years.restores import Restores
from capsa.testing.swarm.years.targets import Targets
from capsa.testing.swarm.years.thief import Thief
from capsa.testing.swarm.years.upkeep import Upkeep
from capsa.testing.world.sources import seeded_rng
from capsa.testing.world.world import World

_CLEARANCE_SHARE: Final = 0.5
"""The share of concurrent runs that end by removing everything, which is slow with their many computers."""
_MORNING_SECONDS: Final = 9 * 3600.0
"""The time of day at which backups start. Folders are dated to midnight, and must be a minute old to be skipped."""


class YearsSimulation:
    """One simulated run of years of use and faults, in a network where other members hold the owner's copies."""

    def __init__(self, world: World, plan: YearsPlan, scratch: Path, coverage: Coverage, done: Counter[str]) -> None:
        self._done = done
        self._cluster = cluster = Cluster(world, plan, scratch, coverage)
        self.event_log = cluster.event_log
        self._model = model = Model(cluster)
        files, backups = Files(cluster, model), Backups(cluster, model)
        self._health_checks = HealthChecks(cluster, model)
        self._faults = faults = FaultInjector(cluster, model, self._health_checks)
        self._conditions = conditions = Conditions(cluster, model)
        upkeep = Upkeep(cluster, model)
        self._restores = restores = Restores(cluster, model, conditions, upkeep, faults, self._health_checks)
        self._final_checks = FinalChecks(cluster, model, files, backups, faults, self._health_checks, upkeep, restores)
        self._clearance = Clearance(cluster, model, conditions, restores)
        self._targets = targets = Targets(cluster, model, restores)
        self._health_checks.expect_on_target = targets.expect
        thief = Thief(cluster, model, backups, faults)
        self._at_a_computer: dict[ActionKind, Callable[[Command, random.Random], Awaitable[bool]]] = {
            ActionKind.PUT: files.put,
            ActionKind.MIRROR: backups.mirror,
            ActionKind.NIGHT: backups.scheduled_backup,
            ActionKind.REMOVE: files.remove,
            ActionKind.OFFLOAD: files.offload,
            ActionKind.FETCH_BACK: partial(files.offload, undo=True),
            ActionKind.SNAPSHOT: files.snapshot,
            ActionKind.FORGET: files.forget,
            ActionKind.READ: files.read,
            ActionKind.DRILL: self._health_checks.drill,
            ActionKind.BACKUP: backups.manual_backup,
            ActionKind.BACKUP_AGAIN: partial(backups.manual_backup, change=False),
            ActionKind.APPLY_RULES: backups.apply_rules,
            ActionKind.COMPACT: upkeep.compact,
            ActionKind.REPAIR: upkeep.repair,
            ActionKind.COPIES: upkeep.change_copies,
            ActionKind.S3: files.write_objects,
            ActionKind.RESTORE_ALL: restores.restore_all,
            ActionKind.RESTORE_ELSEWHERE: restores.restore_elsewhere,
            ActionKind.DAYS: conditions.pass_days,
            ActionKind.ROT: conditions.rot,
            ActionKind.TAKE_IMAGE: conditions.take_image,
            ActionKind.OLD_IMAGE: conditions.restore_image,
            ActionKind.NO_SPACE: conditions.limit_space,
            ActionKind.SPACE: conditions.make_space,
            ActionKind.TURN: conditions.take_turn,
            ActionKind.ISOLATE: conditions.isolate,
            ActionKind.REUNITE: conditions.reunite,
            ActionKind.WRONG_CLOCK: conditions.set_clock_wrong,
            ActionKind.RIGHT_CLOCKS: conditions.correct_clocks,
            ActionKind.PLUG: targets.plug,
            ActionKind.UNPLUG: targets.unplug,
            ActionKind.SYNC: targets.sync,
            ActionKind.LOSE: faults.lose,
            ActionKind.REPLACE: faults.replace,
            ActionKind.REVOKE_LOST: faults.revoke_lost,
            ActionKind.RESTORE: backups.restore,
            ActionKind.STEAL: thief.steal,
            ActionKind.REWIND: thief.rewind,
            ActionKind.OFF: faults.switch_off,
            ActionKind.OFFLINE: faults.disconnect,
            ActionKind.FULL: faults.fill,
            ActionKind.WIPE: faults.wipe,
            ActionKind.VANISH: faults.lose,
            ActionKind.LEAVE: faults.leave,
            ActionKind.EVICT: faults.evict,
            ActionKind.REVOKE: faults.revoke,
            ActionKind.INVITE: faults.invite,
            ActionKind.MONTHS: faults.sleep,
            ActionKind.MOVE: Moves(cluster, model, conditions, upkeep, faults).go_alone,
        }
        world.network.tap = look_for_plaintext

    async def run(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        cluster, rng = self._cluster, random.Random(self._cluster.plan.seed)
        await cluster.gather()
        if routine := [action for action in cluster.plan.actions if action.routine]:
            await self._follow_routine(routine, rng)
        begun, cluster.is_concurrent = now(), True
        async with TaskGroup() as actions:
            for action in (one for one in cluster.plan.actions if not one.routine):
                actions.create_task(self._do(action, begun + action.at))
        cluster.is_concurrent = False
        if any(cluster.data_of(home).blocks for home in cluster.disk_records.buckets):
            cluster.coverage.note(RareEvent.IN_BUCKET)
        cluster.log("all faults end")
        if has_target := Feature.TARGET in cluster.plan.features:
            await self._targets.put_away()
        has_ended = await self._final_checks.check()
        if has_ended and has_target:
            await self._targets.fill(seeded_rng(cluster.plan.seed, "last update of a target"))
        if has_ended and (not cluster.plan.is_concurrent or rng.random() < _CLEARANCE_SHARE):
            cluster.log("the owner removes everything")
            await self._clearance.check(rng)
        await self._targets.check()

    async def _follow_routine(self, actions: Sequence[Action], rng: random.Random) -> None:
        """Run simulated actions one by one, checking invariants; then end the faults and merge forked catalogs."""
        cluster = self._cluster
        cluster.sleep(_MORNING_SECONDS)
        for action in actions:
            await self._do(action, now() + 1)
            self._model.check()
        await self._conditions.end_all(rng)
        for home in cluster.in_use if self._model.forks else ():
            if not await self._at_a_computer[ActionKind.PUT](Command(home), rng) and self._model.has_lost_catalog(home):
                cluster.log(f"{home} is given up, as it advises")
                await self._faults.lose(Command(home), rng)
            self._model.end_forks(home)

    async def _do(self, action: Action, when: float) -> None:
        """Execute an action at the given time, and then check the health status of one of the owner's computers."""
        await asyncio.sleep(max(0.0, when - now()))
        cluster, rng = self._cluster, random.Random(action.seed)
        cluster.world.trace.note("act", action.place, action.kind)
        cluster.log(f"{cluster.at(action.place) or action.place}: {action.kind}")
        if await self._carry_out(action, rng):
            self._done[action.kind] += 1
        else:
            cluster.log(f"  (no effect: {action.kind})")
        if cluster.in_use:
            near = cluster.at(action.place)
            home = near if near in cluster.in_use and rng.random() < 0.8 else rng.choice(cluster.in_use)
            await self._health_checks.ask(home, locked=rng.random() < 0.5)

    async def _carry_out(self, action: Action, rng: random.Random) -> bool:
        cluster, faults, home = self._cluster, self._faults, self._cluster.at(action.place)
        if action.kind is ActionKind.FIND:
            # A computer that is found again continues to store files, even if it has been revoked.
            if found := await faults.find(action.place):
                await self._at_a_computer[ActionKind.PUT](Command(found), rng)
            return found is not None
        if action.kind is ActionKind.RECOVER:
            return home is None and await faults.recover(action.place) is not None
        if home is None:
            return False

        def lose() -> None:
            cluster.coverage.note(RareEvent.LOST_AT_WORK)
            faults.lose_now(home)

        joins_forks = action.kind in {ActionKind.BACKUP, ActionKind.NIGHT} and cluster.all_have_heard()
        with cluster.busy(home) if action.kind in EVERY_DAY else nullcontext():
            done = await self._at_a_computer[action.kind](
                Command(home, action.steps, lose if action.fatal else None), rng
            )
        if done and joins_forks:
            self._model.end_forks(home)
        # The computer is also lost if the command ended before the message at which it was to be killed.
        if action.fatal:
            faults.lose_now(home)
        return done


class Simulation(Protocol):
    """The interface of a simulation run that executes a `YearsPlan`."""

    event_log: list[str]
    """A readable log of the run's events, which is printed with a violation."""

    async def run(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        ...


SimulationFactory: TypeAlias = Callable[[World, YearsPlan, Path, Coverage, Counter[str]], Simulation]


def run_years(plan: YearsPlan, make_simulation: SimulationFactory = YearsSimulation) -> RunResult:
    """Simulate the planned years of backups, restores and faults, and report any violated invariant in the result."""
    event_log = list[str]()
    # These patches shorten the intervals that are not among a node's settings.
    with (
        scratch_folder() as scratch,
        mock.patch("capsa.node.uptime._LOOK_SECONDS_MIN", QUICK.replicate),
        mock.patch("capsa.api.backup.pipeline._COPIES_S", QUICK.replicate),
        mock.patch("capsa.node.blocks.sender._REFUSED_SECONDS", QUICK.repair_after),
        # The weekly compaction would otherwise skip packs as small as these.
        mock.patch("capsa.api.copies.compaction._FREED_MIN", 0),
        # The real function needs a thread, which the simulation does not have.
        mock.patch("capsa.api.targets.tasks.is_on_same_disk", mock.AsyncMock(return_value=False)),
    ):

        async def main(world: World, coverage: Coverage, faults: Counter[str]) -> None:
            simulation = make_simulation(world, plan, scratch, coverage, faults)
            try:
                await simulation.run()
            finally:
                event_log.extend(simulation.event_log)

        homes = len(plan.slots) + len(plan.friends) + sum(action.kind is ActionKind.RECOVER for action in plan.actions)
        result = run_simulation(plan.seed, homes, (str(action.kind) for action in plan.actions), main)
    if not result.invariant:
        return result
    # The newest events of the network explain a hang or a crash, but not a wrong result.
    found = result.found if result.invariant == Invariant.ALIVE else result.found.partition("\n")[0]
    return replace(result, found="\n".join([found, "What happened:", *event_log]))
