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
from capsa.core.catalog.pages import PAGE_SIZE_MAX
from capsa.core.uploads import paths_of_unexpired
from capsa.errors import CapsaError
from capsa.runtime import TaskGroup, concurrently
from capsa.testing.swarm.servers.calendar import Calendar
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

KEY: Final = AccessKey("logs", LOCAL_ID_PREFIX + "LOGS", "secret", (), frozenset(Right), longest_lock=30 * DAY_SECONDS)
_KEYS: Final = (f"{PREFIX}a", f"{PREFIX}a", f"{PREFIX}b", "other")
_CLOCK_ERRORS_SECONDS: Final = (3000, 36_000, 3 * DAY_SECONDS, 400 * DAY_SECONDS)
"""The choices for how wrong a clock is. The other servers still confirm a clock with the first of these errors."""
_STEPS_DAYS: Final = (0.3, 0.6, 1.0, 1.0, 3.0)
_BEFORE_MIDNIGHT_SECONDS: Final = 1500
_RETENTION_SECONDS: Final = 4 * DAY_SECONDS
_FILLING: Final = "filling"
_FILLING_SIZE: Final = 6000
_SCAN_SECONDS: Final = 2.0
"""More time than a pass needs to get from one of its commits to the next."""
_LAST_STEPS_DAYS: Final = (6, 6, 6, 6, 6)
"""Enough time for an object to be marked, to be hidden, to lose its versions, and to lose its delete marker."""


class LifecycleTrial:
    """Checks that rules expire nothing early, whichever server writes and expires, and that they expire what is due."""

    def __init__(self, servers: Servers, calendar: Calendar, done: Counter[str]) -> None:
        self._servers = servers
        self._calendar = calendar
        self._done = done
        self._rng = rng = servers.world.rng
        self._programs = Programs(servers, done, KEY)
        self._policy = Policy(rng.randint(1, 3), rng.randint(1, 2), rng.randint(0, 1), rng.randint(1, 2))
        self._oracle = ExpiryOracle(self._policy, done)
        self._changed = set[str]()

    async def run(self, events: Sequence[LifecycleEvent], *, fills_pages: bool) -> None:
        """Set the rules, and let the events happen; raise a `ViolationError` for a wrong or a missing expiry.

        With `fills_pages`, large catalog entries give the buckets other pages than the day marks.
        """
        servers = self._servers
        await servers.require_quorum()
        for bucket, versioning in ((PLAIN, Versioning.UNSET), (VERSIONED, Versioning.ENABLED)):
            if (
                error := await self._programs.ask(self._any_host(), partial(self._make, bucket, versioning))
            ) is not True:
                violated(Invariant.CAN_PUT, f"the rules of {bucket} cannot be set: {error!r}")
        if fills_pages:
            await self._programs.ask(self._any_host(), lambda view: make_top_folder(view, _FILLING, FolderRules()))
            for home in servers.running:
                await self._programs.ask(home, partial(self._separate_buckets_from_marks, home))
        await self._apply_everywhere()
        for event in events:
            servers.world.trace.note("act", event)
            began = self._calendar.true_time()
            await self._let_happen(event)
            await self._observe(began)
            self._done[event] += 1
        self._calendar.set_errors({})
        if len(servers.running) == len(servers.homes):
            await self._switch_power()
        for days in _LAST_STEPS_DAYS:
            began = self._calendar.true_time()
            self._calendar.skip(days * DAY_SECONDS)
            await self._apply_everywhere()
            await self._observe(began)
        self._oracle.check_nothing_is_left()

    async def _make(self, bucket: str, versioning: Versioning, view: ObjectView) -> bool:
        await make_top_folder(view, bucket, FolderRules(versioning))
        await view.refresh()
        await set_lifecycle(view, bucket, self._policy.rules_of(bucket))
        return True

    async def _separate_buckets_from_marks(self, home: str, view: ObjectView) -> None:
        """Fill a page of a host's catalog between its day marks and its buckets, whose page then rarely changes."""

        async def write(number: int) -> None:
            labels = Labels(headers=(("x-amz-meta-filling", self._rng.randbytes(_FILLING_SIZE // 2).hex()),))
            await view.write(f"{_FILLING}/{home} {number}", in_one_piece(b""), len, lambda: labels)

        await concurrently(map(write, range(PAGE_SIZE_MAX // _FILLING_SIZE + 1)))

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
                until_midnight = (-self._calendar.true_time() - _BEFORE_MIDNIGHT_SECONDS) % DAY_SECONDS
                self._calendar.skip(rng.choice((until_midnight, *(days * DAY_SECONDS for days in _STEPS_DAYS))))
                await self._apply_everywhere()
            case LifecycleEvent.RACE:
                self._calendar.skip(DAY_SECONDS)
                await self._programs.ask(home, self._apply_amid_changes)
                await self._apply_everywhere()
            case LifecycleEvent.CLOCK:
                self._calendar.set_errors({home: rng.choice((-1, 1)) * rng.choice(_CLOCK_ERRORS_SECONDS)})
                await self._write_some(home)
                await self._apply_everywhere()
            case LifecycleEvent.POWER:
                await self._switch_power()

    # --- hosts

    def _any_host(self) -> str:
        return self._rng.choice(self._servers.running)

    async def _switch_power(self) -> None:
        """Switch a host off, or start the one that is off."""
        servers = self._servers
        if off := [home for home in servers.homes if home not in servers.running]:
            servers.start(off[0])
        else:
            await servers.cut_power(self._any_host())
        await servers.settle()

    # --- programs and passes

    async def _write_some(self, home: str) -> None:
        for bucket in (PLAIN, VERSIONED, VERSIONED):
            name = f"{bucket}/{self._rng.choice(_KEYS)}"
            # A clock that is behind would end the retention early, whatever the rules do.
            is_retained = home not in self._calendar.errors and self._rng.random() < 0.25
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

        await concurrently(map(apply, self._servers.running))

    async def _apply_amid_changes(self, view: ObjectView) -> None:
        """Apply the rules, but let programs change the objects after the pass has found them due."""

        async def apply() -> None:
            try:
                await apply_rules(view.sight.connection)
            except CapsaError as error:
                self._done[f"pass failed: {error.kind}"] += 1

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
        self._oracle.see(sighting, began, self._calendar.true_time(), self._changed)
        self._changed.clear()


async def _restore(path: str, view: ObjectView) -> None:
    async for _ in restore(view.sight.connection, [(path,)]):
        pass


async def _sight(view: ObjectView) -> Sighting:
    contents = view.sight.contents
    views = [one for bucket in (PLAIN, VERSIONED) async for one in contents.scan_all(f"{bucket}/")]
    return Sighting({one.path: history_of(one) for one in views}, await read_uploads(contents, paths_of_unexpired(0)))
