"""The last phase of some runs: days pass for buckets with lifecycle rules, while a host is off or has a wrong clock."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Final

from capsa.api.files.bin import restore
from capsa.api.lifecycle.buckets import set_lifecycle
from capsa.api.lifecycle.passes import apply_rules
from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import make_top_folder
from capsa.api.view.uploads import Uploads
from capsa.client.uploads.notes import read_uploads
from capsa.core.access import LOCAL_ID_PREFIX, AccessKey, Right
from capsa.core.catalog.histories import history_of
from capsa.core.catalog.labels import FolderRules, Labels, Versioning
from capsa.core.uploads import paths_of_unexpired
from capsa.errors import CapsaError
from capsa.runtime import TaskGroup, concurrently
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.servers.expiries import (
    DAY_SECONDS,
    PLAIN,
    PREFIX,
    TEMPORARY,
    VERSIONED,
    ExpiryOracle,
    Policy,
    Sighting,
)
from capsa.testing.swarm.servers.plans import LifecycleEvent
from capsa.testing.swarm.servers.programs import Programs, in_one_piece
from capsa.testing.swarm.violations import Invariant, violated

_KEY: Final = AccessKey("logs", LOCAL_ID_PREFIX + "LOGS", "secret", "", frozenset(Right), longest_lock=30 * DAY_SECONDS)
_KEYS: Final = (f"{PREFIX}a", f"{PREFIX}a", f"{PREFIX}b", "other")
_CLOCK_ERRORS_SECONDS: Final = (3000, 36_000, 3 * DAY_SECONDS, 400 * DAY_SECONDS)
"""The choices for how wrong a clock is. The other servers still confirm a clock with the first of these errors."""
_STEPS_DAYS: Final = (0.3, 0.6, 1.0, 1.0, 3.0)
_BEFORE_MIDNIGHT_SECONDS: Final = 1500
_RETENTION_SECONDS: Final = 4 * DAY_SECONDS
_SCAN_SECONDS: Final = 2.0
"""More time than a pass needs to get from one of its commits to the next."""
_LAST_STEPS_DAYS: Final = (6, 6, 6, 6, 6)
"""Enough time for an object to be marked, to be hidden, to lose its versions, and to lose its delete marker."""


class LifecycleTrial:
    """Checks that rules expire nothing early, whichever server writes and expires, and that they expire what is due."""

    def __init__(self, servers: Servers, done: Counter[str]) -> None:
        self._servers = servers
        self._done = done
        self._rng = rng = servers.world.rng
        self._programs = Programs(servers, done, _KEY)
        self._policy = Policy(rng.randint(1, 3), rng.randint(1, 2), rng.randint(0, 1), rng.randint(1, 2))
        self._oracle = ExpiryOracle(self._policy, done)
        self._skipped_seconds = 0.0
        """The time that has passed on all clocks without being simulated."""
        self._errors: dict[str, float] = {}
        """By how many seconds a host's clock is ahead. At most one clock is wrong."""
        self._changed = set[str]()

    async def run(self, events: Sequence[LifecycleEvent]) -> None:
        """Set the rules, and let the events happen; raise a `ViolationError` for a wrong or a missing expiry."""
        servers = self._servers
        await servers.require_quorum()
        for bucket, versioning in ((PLAIN, Versioning.UNSET), (VERSIONED, Versioning.ENABLED)):
            if (
                error := await self._programs.ask(self._any_host(), partial(self._make, bucket, versioning))
            ) is not True:
                violated(Invariant.CAN_PUT, f"the rules of {bucket} cannot be set: {error!r}")
        await self._apply_everywhere()
        for event in events:
            servers.world.trace.note("act", event)
            began = self._true_time()
            await self._let_happen(event)
            await self._observe(began)
            self._done[event] += 1
        self._set_clocks({})
        if len(self._running()) == len(servers.homes):
            await self._switch_power()
        for days in _LAST_STEPS_DAYS:
            began = self._true_time()
            self._skip(days * DAY_SECONDS)
            await self._apply_everywhere()
            await self._observe(began)
        self._oracle.check_nothing_is_left()

    async def _make(self, bucket: str, versioning: Versioning, view: ObjectView) -> bool:
        await make_top_folder(view, bucket, FolderRules(versioning))
        await view.refresh()
        await set_lifecycle(view, bucket, self._policy.rules_of(bucket))
        return True

    async def _let_happen(self, event: LifecycleEvent) -> None:
        rng, home = self._rng, self._any_host()
        match event:
            case LifecycleEvent.WRITE:
                await self._write_some(home)
            case LifecycleEvent.DELETE:
                self._changed.add(name := f"{VERSIONED}/{rng.choice(_KEYS)}")
                await self._programs.ask(home, lambda view: view.delete(name, None, None))
            case LifecycleEvent.UPLOAD:
                await self._programs.ask(home, lambda view: Uploads().begin(view, f"{PLAIN}/large", (), 0, None))
            case LifecycleEvent.RESTORE if self._oracle.expired:
                await self._programs.ask(home, partial(_restore, self._oracle.expired[-1]))
            case LifecycleEvent.DAYS:
                until_midnight = (-self._true_time() - _BEFORE_MIDNIGHT_SECONDS) % DAY_SECONDS
                self._skip(rng.choice((until_midnight, *(days * DAY_SECONDS for days in _STEPS_DAYS))))
                await self._apply_everywhere()
            case LifecycleEvent.RACE:
                self._skip(DAY_SECONDS)
                await self._programs.ask(home, self._apply_amid_changes)
                await self._apply_everywhere()
            case LifecycleEvent.CLOCK:
                self._set_clocks({home: rng.choice((-1, 1)) * rng.choice(_CLOCK_ERRORS_SECONDS)})
                await self._write_some(home)
                await self._apply_everywhere()
            case LifecycleEvent.POWER:
                await self._switch_power()

    # --- time and hosts

    def _true_time(self) -> float:
        home = self._servers.homes[0]
        return self._servers.host(home).clock.now() - self._errors.get(home, 0.0)

    def _skip(self, seconds: float) -> None:
        self._skipped_seconds += seconds
        self._set_clocks(self._errors)

    def _set_clocks(self, errors: dict[str, float]) -> None:
        self._errors = errors
        for home in self._servers.homes:
            self._servers.host(home).clock.offset = self._skipped_seconds + errors.get(home, 0.0)

    def _running(self) -> list[str]:
        return [home for home in self._servers.homes if self._servers.host(home).running]

    def _any_host(self) -> str:
        return self._rng.choice(self._running())

    async def _switch_power(self) -> None:
        """Switch a host off, or start the one that is off."""
        servers = self._servers
        if off := [home for home in servers.homes if home not in self._running()]:
            servers.start(off[0])
        else:
            await servers.cut_power(self._any_host())
        await servers.settle()

    # --- programs and passes

    async def _write_some(self, home: str) -> None:
        for bucket in (PLAIN, VERSIONED, VERSIONED):
            name = f"{bucket}/{self._rng.choice(_KEYS)}"
            # A clock that is behind would end the retention early, whatever the rules do.
            is_retained = home not in self._errors and self._rng.random() < 0.25
            await self._programs.ask(home, partial(self._write, name, is_retained=is_retained))

    async def _write(self, name: str, view: ObjectView, *, is_retained: bool = False) -> None:
        if name.startswith(PLAIN):
            self._changed.add(name)
        labels = Labels(md5=self._rng.randbytes(16), tags=TEMPORARY)
        until = int(view.now) + _RETENTION_SECONDS if is_retained else 0
        await view.write(name, in_one_piece(self._programs.new_content()), len, lambda: labels, retain_until=until)

    async def _apply_everywhere(self) -> None:
        """Let all running hosts apply the rules at about the same time."""

        async def apply(home: str) -> None:
            await asyncio.sleep(self._rng.choice((0.0, 0.0, _SCAN_SECONDS)))
            await self._programs.ask(home, lambda view: apply_rules(view.sight.connection))

        await concurrently(map(apply, self._running()))

    async def _apply_amid_changes(self, view: ObjectView) -> None:
        """Apply the rules, but let programs change the objects after the pass has found them due."""

        async def apply() -> None:
            try:
                await apply_rules(view.sight.connection)
            except CapsaError:
                self._done["pass failed"] += 1

        commits = view.sight.connection.link.recording
        async with TaskGroup() as group:
            async with commits:
                group.create_task(apply())
                await asyncio.sleep(_SCAN_SECONDS)
            # The pass now commits the day's mark, and then waits again.
            async with commits:
                await asyncio.sleep(_SCAN_SECONDS)
                await self._programs.ask(self._any_host(), self._keep_log)
                await self._programs.ask(self._any_host(), partial(self._write, f"{VERSIONED}/{_KEYS[0]}"))

    async def _keep_log(self, view: ObjectView) -> None:
        if (version := (await view.sight.contents.look_up(f"{PLAIN}/{_KEYS[0]}")).current) is not None:
            await view.set_tags(version, (), Right.DELETE)
            self._oracle.kept.add(version.dot)

    async def _observe(self, began: float) -> None:
        sighting = await self._programs.ask(home := self._any_host(), _sight)
        if not isinstance(sighting, Sighting):
            violated(Invariant.READS_BACK, f"{home} cannot list the buckets: {sighting!r}")
        self._oracle.see(sighting, began, self._true_time(), self._changed)
        self._changed.clear()


async def _restore(path: str, view: ObjectView) -> None:
    async for _ in restore(view.sight.connection, [(path,)]):
        pass


async def _sight(view: ObjectView) -> Sighting:
    contents = view.sight.contents
    views = [one for bucket in (PLAIN, VERSIONED) async for one in contents.scan_all(f"{bucket}/")]
    return Sighting({one.path: history_of(one) for one in views}, await read_uploads(contents, paths_of_unexpired(0)))
