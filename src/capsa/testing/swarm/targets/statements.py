"""Compare what commands say about targets with what a new computer gets from these targets.

A statement is excused for damage that no read of its computer has met, and for a file or a snapshot that another
computer has removed meanwhile. A computer cannot tell a disk from its clone, so a statement holds if either has the
files.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace

from msgspec import Struct

from capsa.api.health.assessment import Health, ask_health
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.targets.listing import Target, list_targets
from capsa.api.targets.outcomes import TargetUpdate
from capsa.core.bucket.objects import OBJECTS, short_id
from capsa.core.catalog.entries import VersionEntry
from capsa.core.health.files import Safety
from capsa.core.ids import format_id
from capsa.errors import CapsaError
from capsa.testing.swarm.targets.media import MediaSet, Medium, says_full
from capsa.testing.swarm.targets.recoveries import File, Recoveries, Recovery, file_of
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, Command
from capsa.testing.swarm.years.plans import ActionKind, RareEvent
from capsa.testing.swarm.years.sentences import named_targets


class Observation(Struct, frozen=True):
    """The files, snapshots and targets that a computer listed right after a command, with the media's state then."""

    home: str
    files: list[VersionEntry]
    """The current version of each file."""
    snapshots: list[Snapshot]
    targets: dict[str, Target]
    """The computer's targets, by their names."""
    copies: dict[str, list[Medium]]
    """Frozen copies of each target's simulated disk or bucket and of its clone, by name, for trial recoveries.

    They contain only the damage that the computer has come across. A bucket is left out if it was emptied after the
    computer's last request.
    """


class Statements:
    """Runs commands, and verifies their statements about targets by trial recoveries."""

    def __init__(self, cluster: Cluster, shelf: MediaSet, recoveries: Recoveries) -> None:
        self._cluster = cluster
        self._shelf = shelf
        self._recoveries = recoveries
        self.lasting_faults = LastingFaults(cluster, shelf)
        self.backed_up: dict[str, set[File]] = {}
        """The files that were in the folder of each backup, by the id of its snapshot."""
        self._listed = defaultdict[str, set[File | str]](set)
        """The files and the ids of the snapshots that each computer has ever listed."""
        self._dropped = defaultdict[File | str, set[str]](set)
        """The computers that have listed a file or a snapshot, and list it no more."""

    async def run[T](
        self, how: Command, work: Callable[[CommandContext], Awaitable[T]]
    ) -> tuple[T, Observation] | None:
        """Run a command; return its result and what the computer lists then, or None if either failed."""
        cluster, home = self._cluster, how.home

        async def work_and_list(connection: CommandContext) -> tuple[T, Observation]:
            result = await work(connection)
            copies = [one.as_known_to(home) for one in self._shelf if home not in one.unaware]
            unlocked = replace(connection, opened=cluster.keys)
            targets = {one.name: one for one in await list_targets(unlocked)}
            files = [view.current async for view in (await unlocked.contents()).scan("") if view.current]
            by_name = {name: [copy for copy in copies if one.id in copy.ids] for name, one in targets.items()}
            return result, Observation(home, files, await list_snapshots(unlocked), targets, by_name)

        outcome = await cluster.command(how, work_and_list)
        if outcome is None or isinstance(outcome, CapsaError):
            return None
        listed: set[File | str] = {*map(file_of, outcome[1].files), *(one.id for one in outcome[1].snapshots)}
        for one in self._listed[home] - listed:
            self._dropped[one].add(home)
        self._listed[home] |= listed
        return outcome

    async def status(self, home: str, *, locked: bool) -> tuple[Health, Observation] | None:
        """Get a computer's health status, and check that the targets and members that it names really have the files.

        Returns the status and what the computer listed afterwards, or None if the command failed.
        """
        cluster = self._cluster
        if (outcome := await self.run(Command(home, locked=locked), ask_health)) is None:
            return None
        health, observation = outcome
        cluster.log(f"  {home} is {health.safety}{' (locked)' * locked}: {health.sentence} {health.advice}".rstrip())
        self.lasting_faults.check(home, health, observation.targets.values())
        said, named = f"says {health.sentence!r}", named_targets(health.sentence)
        for name, count in named.items():
            await self.check(observation, name, said, observation.files, count=count)
            if count is not None:
                cluster.coverage.note(RareEvent.SOME_ON_TARGET)
        for name, target in observation.targets.items():
            if files := target.files:
                await self.check(observation, name, f"lists {files} files for {name}", observation.files, count=files)
        if health.safety is Safety.SAFE:
            await self._check_green(health, observation, named)
        return outcome

    async def _check_green(self, health: Health, observation: Observation, named: Mapping[str, int | None]) -> None:
        """Check that a "safe" status is true: data exists, and the members or targets that it names have that data."""
        cluster, said = self._cluster, f"says {health.sentence!r}"
        if not observation.files and not observation.snapshots:
            violated(Invariant.GREEN_IS_TRUE, f"{observation.home} {said}, but has neither files nor snapshots")
        if health.others:
            self._check_members(health, observation)
            return
        if "no single target has everything" in health.sentence:
            recoveries = [await self._recoveries.of(copy) for copies in observation.copies.values() for copy in copies]
            found = {file for one in recoveries for file in one.files}
            is_checked = all(observation.copies.values())
            if is_checked and (missing := [one.key for one in observation.files if file_of(one) not in found]):
                violated(Invariant.GREEN_IS_TRUE, f"{observation.home} {said}, but no target has {missing[0]}")
        elif not (complete := [name for name, count in named.items() if count is None]):
            violated(Invariant.GREEN_IS_TRUE, f"{observation.home} {said}, but names no place that has all files")
        else:
            for name in complete:
                await self.check_everything(observation, name, said)
        cluster.coverage.note(RareEvent.GREEN if cluster.is_among_friends else RareEvent.WITHOUT_MEMBERS)

    def _check_members(self, health: Health, observation: Observation) -> None:
        """Check that the disks of the members that a status names have its files."""
        cluster = self._cluster
        named = [one for one in cluster.friends if one in health.keepers]
        if "another computer of yours" in health.sentence or "other computers of yours" in health.sentence:
            named += [one for one in cluster.in_use if one != observation.home]
        data_view = cluster.data_view(named)
        for version in observation.files:
            if not data_view.has(version) and not self._is_dropped(file_of(version), observation.home):
                found = f"{observation.home} says {health.sentence!r}, but {named} lack {version.key}"
                violated(Invariant.NAMED_PLACES_RECOVER, found)

    async def is_on_any_target(self, observation: Observation, snapshot: str) -> bool:
        """Whether a new computer gets a snapshot from one of a computer's targets."""
        recoveries = [await self._recoveries.of(copy) for copies in observation.copies.values() for copy in copies]
        return any(not self.missing_snapshots(observation.home, one, [snapshot]) for one in recoveries)

    async def check_everything(self, observation: Observation, name: str, said: str, *, only_own: bool = False) -> None:
        """Check that a target reported as up to date has all files, and all snapshots not reported as missing.

        In a network with members, a target need not have the data of the owner's other computers until these are
        revoked. `only_own` grants the same exception, for a command that has warned that such data is missing.
        """
        cluster, target = self._cluster, observation.targets[name]
        lacks, inherited = tuple(target.lacks or ()), () if target.may_lack_inherited else cluster.revoked
        excused = cluster.computers if cluster.is_among_friends or only_own else ()
        others = [cluster.node(one) for one in excused if one not in {observation.home, *inherited}]
        files = [one for one in observation.files if one.dot.device not in others]
        own = (one for one in observation.snapshots if one.device not in map(format_id, others))
        snapshots = [one.id for one in own if not (one.damaged or one.unchecked or one.id.startswith(lacks))]
        await self.check(observation, name, said, files, snapshots)

    async def check(
        self,
        observation: Observation,
        name: str,
        said: str,
        files: Collection[VersionEntry],
        snapshots: Collection[str] = (),
        *,
        count: int | None = None,
    ) -> None:
        """Check that a new computer can recover the given snapshots and files from the target called `name`.

        With `count`, that number of the files is enough. `said` describes the command's statement, for the error
        message.
        """
        if name not in observation.targets:
            violated(Invariant.NAMED_PLACES_RECOVER, f"{observation.home} {said}, but has no target called {name}")
        faults = list[str]()
        for copy in observation.copies[name] if files or snapshots else ():
            recovery = await self._recoveries.of(copy)
            missing = self.missing_files(observation.home, recovery, files)
            if count is not None and len(files) - len(missing) >= count:
                missing = []
            if not (missing := missing + self.missing_snapshots(observation.home, recovery, snapshots)):
                return
            faults.append(f"cannot recover: {recovery.failure}" if recovery.failure else f"lacks {', '.join(missing)}")
        if faults:
            violated(
                Invariant.NAMED_PLACES_RECOVER, f"{observation.home} {said}, but with {name} a new computer {faults[0]}"
            )

    def missing_files(self, home: str, recovery: Recovery, files: Collection[VersionEntry]) -> list[str]:
        """Return the paths of those of a computer's files that a recovery did not get."""
        missing = [file for file in map(file_of, files) if file not in recovery.files]
        return [file[0] for file in missing if not (file in recovery.removed and self._is_dropped(file, home))]

    def missing_snapshots(self, home: str, recovery: Recovery, snapshots: Collection[str]) -> list[str]:
        """Return the names of those of a computer's snapshots that a recovery did not get as they were made."""
        whole = {one for one, files in recovery.snapshots.items() if files.keys() >= self.backed_up.get(one, set())}
        return [f"snapshot {one[:8]}" for one in snapshots if one not in whole and not self._is_dropped(one, home)]

    def _is_dropped(self, what: File | str, home: str) -> bool:
        """Whether a computer other than this one has removed a file, or forgotten a snapshot."""
        return bool(self._dropped[what] - {home})


class LastingFaults:
    """Remembers the faults of targets that each computer has reported, and compares its later statuses with them."""

    def __init__(self, cluster: Cluster, shelf: MediaSet) -> None:
        self._cluster = cluster
        self._shelf = shelf
        self._refusals: dict[tuple[str, str], int] = {}
        """For each computer and the id of a target that was full: how many states the computer had written there."""
        self._damaged = set[tuple[str, str]]()
        """The computers, each with the id of a target, that have repaired damage which is not acknowledged."""

    def note_updates(self, home: str, updates: Sequence[TargetUpdate]) -> None:
        """Note what a command has reported about the updates of targets."""
        # An older copy or an emptied bucket needs repairs too, but has no damage.
        is_damage_certain = not (
            self._cluster.plan.has(ActionKind.USE_CLONE) or self._cluster.plan.has(ActionKind.EMPTY)
        )
        for update in updates:
            if says_full(update.failure):
                self._refusals[home, update.id] = self._count_states(home, update.id)
            elif update.state != "absent":
                self._refusals.pop((home, update.id), None)
            if update.repaired and is_damage_certain:
                self._damaged.add((home, update.id))

    def note_acknowledged(self, home: str) -> None:
        """Note that the owner has acknowledged the damage on all targets of a computer."""
        self._damaged = {one for one in self._damaged if one[0] != home}

    def check(self, home: str, health: Health, targets: Collection[Target]) -> None:
        """Raise a `ViolationError` if a health status hides that a target is full, unreadable or damaged."""
        said = f"{home} is {health.safety}, and says {health.sentence!r}"
        for target in targets:
            is_full = self._refusals.get((home, target.id)) == self._count_states(home, target.id)
            if is_full and len(targets) == 1 and not health.others and health.safety not in (Safety.RISK, Safety.LOST):
                violated(Invariant.FAULTS_STAND, f"{said}, although its only target is full")
            if health.safety is Safety.SAFE and (unreadable := self._find_unreadable(home, target.id)):
                violated(Invariant.FAULTS_STAND, f"{said}, although it has failed to read {unreadable}")
            if health.safety is Safety.SAFE and (is_full or (home, target.id) in self._damaged):
                violated(
                    Invariant.FAULTS_STAND, f"{said}, although {target.name} {'is full' if is_full else 'had damage'}"
                )

    def _find_unreadable(self, home: str, target: str) -> str:
        """Return the name of a segment in a computer's own store that it has failed to read, and that still fails."""
        folder = f"/{short_id(self._cluster.node(home))}/{OBJECTS}/"
        failing = (one for medium in self._shelf.with_target(target) for one in medium.failing)
        return next((one.name for one in failing if home in one.met_by and folder in one.name), "")

    def _count_states(self, home: str, target: str) -> int:
        return sum(medium.states_written[home] for medium in self._shelf.with_target(target))
