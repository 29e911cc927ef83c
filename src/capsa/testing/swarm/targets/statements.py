"""Compare what commands say about targets with what a new computer gets from these targets.

A statement is excused for damage that no read of its computer has met, and for a file or a snapshot that another
computer has removed meanwhile. A computer cannot tell a disk from its clone, so a statement holds if either has the
files.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import replace
from typing import TypeVar

from msgspec import Struct

from capsa.api.health.assessment import Health, ask_health
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.targets.listing import Target, list_targets
from capsa.core.catalog.entries import VersionEntry
from capsa.core.health.files import Safety
from capsa.core.ids import format_id
from capsa.errors import CapsaError
from capsa.testing.swarm.targets.media import Medium, Shelf
from capsa.testing.swarm.targets.recoveries import File, Recoveries, Recovery, file_of
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cast import Cast, Command
from capsa.testing.swarm.years.plans import Seen
from capsa.testing.swarm.years.sentences import named_targets

T = TypeVar("T")


class Sight(Struct, frozen=True):
    """The files, snapshots and targets that a computer listed right after a command, with the media's state then."""

    home: str
    files: list[VersionEntry]
    """The current version of each file."""
    snapshots: list[Snapshot]
    targets: dict[str, Target]
    """The computer's targets, by their names."""
    copies: dict[str, list[Medium]]
    """For each target's name, copies of its medium and of that medium's clone, with the damage that was met.

    A bucket is left out if it was emptied after the computer's last request."""


class Statements:
    """Runs commands, and verifies their statements about targets by trial recoveries."""

    def __init__(self, cast: Cast, shelf: Shelf, recoveries: Recoveries) -> None:
        self._cast = cast
        self._shelf = shelf
        self._recoveries = recoveries
        self.backed_up: dict[str, set[File]] = {}
        """The files that were in the folder of each backup, by the id of its snapshot."""
        self._listed = defaultdict[str, set[File | str]](set)
        """The files and the ids of the snapshots that each computer has ever listed."""
        self._dropped = defaultdict[File | str, set[str]](set)
        """The computers that have listed a file or a snapshot, and list it no more."""

    async def run(self, how: Command, work: Callable[[CommandContext], Awaitable[T]]) -> tuple[T, Sight] | None:
        """Run a command; return its result and what the computer lists then, or None if either failed."""
        cast, home = self._cast, how.home

        async def work_and_list(connection: CommandContext) -> tuple[T, Sight]:
            result = await work(connection)
            copies = [one.as_known_to(home) for one in self._shelf if home not in one.unaware]
            unlocked = replace(connection, opened=cast.keys)
            targets = {one.name: one for one in await list_targets(unlocked)}
            files = [view.current async for view in (await unlocked.contents()).scan("") if view.current]
            by_name = {name: [copy for copy in copies if one.id in copy.ids] for name, one in targets.items()}
            return result, Sight(home, files, await list_snapshots(unlocked), targets, by_name)

        outcome = await cast.command(how, work_and_list)
        if outcome is None or isinstance(outcome, CapsaError):
            return None
        listed: set[File | str] = {*map(file_of, outcome[1].files), *(one.id for one in outcome[1].snapshots)}
        for one in self._listed[home] - listed:
            self._dropped[one].add(home)
        self._listed[home] |= listed
        return outcome

    async def status(self, home: str, *, locked: bool) -> tuple[Health, Sight] | None:
        """Ask for a computer's status, and check the places that it names."""
        cast = self._cast
        if (outcome := await self.run(Command(home, locked=locked), ask_health)) is None:
            return None
        health, sight = outcome
        cast.tell(f"  {home} is {health.safety}{' (locked)' * locked}: {health.sentence} {health.advice}".rstrip())
        said, named = f"says {health.sentence!r}", named_targets(health.sentence)
        for name, count in named.items():
            await self.check(sight, name, said, sight.files, count=count)
            if count is not None:
                cast.reached.note(Seen.SOME_ON_TARGET)
        for name, target in sight.targets.items():
            if files := target.files:
                await self.check(sight, name, f"lists {files} files for {name}", sight.files, count=files)
        if health.safety is Safety.SAFE:
            await self._check_green(health, sight, named)
        return outcome

    async def _check_green(self, health: Health, sight: Sight, named: Mapping[str, int | None]) -> None:
        """Check that a "safe" status is true: data exists, and the members or targets that it names have that data."""
        cast, said = self._cast, f"says {health.sentence!r}"
        if not sight.files and not sight.snapshots:
            violated(Invariant.GREEN_IS_TRUE, f"{sight.home} {said}, but has neither files nor snapshots")
        if health.others:
            self._check_members(health, sight)
            return
        if "no single target has everything" in health.sentence:
            recoveries = [await self._recoveries.of(copy) for copies in sight.copies.values() for copy in copies]
            found = {file for one in recoveries for file in one.files}
            is_checked = all(sight.copies.values())
            if is_checked and (missing := [one.key for one in sight.files if file_of(one) not in found]):
                violated(Invariant.GREEN_IS_TRUE, f"{sight.home} {said}, but no target has {missing[0]}")
        elif not (complete := [name for name, count in named.items() if count is None]):
            violated(Invariant.GREEN_IS_TRUE, f"{sight.home} {said}, but names no place that has all files")
        else:
            for name in complete:
                await self.check_everything(sight, name, said)
        cast.reached.note(Seen.GREEN if cast.plan.friends else Seen.WITHOUT_MEMBERS)

    def _check_members(self, health: Health, sight: Sight) -> None:
        """Check that the disks of the members that a status names have its files."""
        cast = self._cast
        named = [one for one in cast.friends if one in health.keepers]
        if "another computer of yours" in health.sentence or "other computers of yours" in health.sentence:
            named += [one for one in cast.living if one != sight.home]
        look = cast.look(named)
        for version in sight.files:
            if not look.has(version) and not self._is_dropped(file_of(version), sight.home):
                found = f"{sight.home} says {health.sentence!r}, but {named} lack {version.key}"
                violated(Invariant.NAMED_PLACES_RECOVER, found)

    async def is_on_any_target(self, sight: Sight, snapshot: str) -> bool:
        """Whether a new computer gets a snapshot from one of a computer's targets."""
        recoveries = [await self._recoveries.of(copy) for copies in sight.copies.values() for copy in copies]
        return any(not self.missing_snapshots(sight.home, one, [snapshot]) for one in recoveries)

    async def check_everything(self, sight: Sight, name: str, said: str, *, only_own: bool = False) -> None:
        """Check that a target reported as up to date has all files, and all snapshots not reported as missing.

        In a network with members, a target need not have the data of the owner's other computers until these are
        revoked. `only_own` grants the same exception, for a command that has warned that such data is missing.
        """
        cast, target = self._cast, sight.targets[name]
        lacks, inherited = tuple(target.lacks or ()), () if target.may_lack_inherited else cast.revoked
        excused = cast.computers if cast.plan.friends or only_own else ()
        others = [cast.node(one) for one in excused if one not in {sight.home, *inherited}]
        files = [one for one in sight.files if one.dot.device not in others]
        own = (one for one in sight.snapshots if one.device not in map(format_id, others))
        snapshots = [one.id for one in own if not (one.damaged or one.unchecked or one.id.startswith(lacks))]
        await self.check(sight, name, said, files, snapshots)

    async def check(
        self,
        sight: Sight,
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
        if name not in sight.targets:
            violated(Invariant.NAMED_PLACES_RECOVER, f"{sight.home} {said}, but has no target called {name}")
        faults = list[str]()
        for copy in sight.copies[name] if files or snapshots else ():
            recovery = await self._recoveries.of(copy)
            missing = self.missing_files(sight.home, recovery, files)
            if count is not None and len(files) - len(missing) >= count:
                missing = []
            if not (missing := missing + self.missing_snapshots(sight.home, recovery, snapshots)):
                return
            faults.append(f"cannot recover: {recovery.failure}" if recovery.failure else f"lacks {', '.join(missing)}")
        if faults:
            violated(Invariant.NAMED_PLACES_RECOVER, f"{sight.home} {said}, but with {name} a new computer {faults[0]}")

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
