"""Keep folders beside a running node: wait until each is due, and have it stored."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import ExitStack, aclosing, asynccontextmanager, suppress
from pathlib import Path
from typing import Final, TypeAlias

import msgspec
from msgspec.structs import replace

from capsa.api.keeping.noticing import notice_changes
from capsa.api.keeping.processes import end_process, start_python
from capsa.api.keeping.records import read_records, write_records
from capsa.api.keys.unlocking import ask_how_long
from capsa.api.running_node import link_to_node
from capsa.core.keeping import FolderHistory, FolderRule, Pace, Round, RoundOrder, history_of, is_due, may_snapshot
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import CapsaError
from capsa.node.home import Home
from capsa.node.runtime import SystemClock
from capsa.runtime import Clock, Lane, Workers

LOOK_S: Final = 30.0
"""How often the schedule is compared to the clock: that goes on while the computer sleeps, and may jump."""
_UNWATCHED_EVERY: Final = 3600
"""How often a folder is looked through whose changes the system does not tell."""
_PATIENCE_S: Final = 3600.0
"""A folder that takes longer holds up no others: it may be large, or its disk hang."""
_log = logging.getLogger(__name__)

KeepFolder: TypeAlias = Callable[[FolderRule, FolderHistory, float], Awaitable[Round]]
"""Stores what is new in a folder, but no file that changed within the last so many seconds."""


class Keeper:
    """Keeps the folders of a home: one after the other, except for those that take long."""

    def __init__(
        self,
        root: Path,
        rules: Sequence[FolderRule],
        workers: Workers,
        *,
        keep: KeepFolder | None = None,
        clock: Clock | None = None,
        unlocked: Callable[[], Awaitable[bool]] | None = None,
        forget: KeepRules | None = None,
    ) -> None:
        """Prepare it. `keep` stores a folder, by default in a process of its own; `unlocked` tells of the keys.

        `forget` says which snapshots of the folders to keep; all if None.
        """
        self._root = root
        self._rules = {rule.key: rule for rule in rules}
        self._paces = {key: Pace() for key in self._rules}
        self._workers = workers
        self._records = read_records(root)
        self._keep = keep or self._keep_in_process
        self._clock = clock or SystemClock()
        self._unlocked = unlocked or self._are_keys_open
        self._forget = forget or KeepRules()
        self._changed = {key: asyncio.Event() for key in self._rules}
        self._turn = asyncio.Lock()

    async def run(self) -> None:
        """Keep the folders until cancelled. If this fails, the node goes on without it."""
        try:
            async with asyncio.TaskGroup() as group:
                if watched := [rule for rule in self._rules.values() if rule.watch]:
                    group.create_task(self._notice(watched))
                for key in self._rules:
                    group.create_task(self._keep_up(key))
        except Exception:  # noqa: BLE001 - the files of others matter more
            _log.exception("folders are no longer kept")

    async def _keep_up(self, key: str) -> None:
        """Keep one folder whenever it is due."""
        loop = asyncio.get_running_loop()
        while True:
            rule = self._rules[key]
            history = history_of(rule, self._records.folders, self._clock.now())
            await self._remember(key, history)
            if await self._is_wanted(rule, history):
                async with self._in_turn():
                    await self._keep_one(rule, history)
            soon = self._paces[key].next_round()
            self._changed[key].clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(LOOK_S if soon is None else max(0.0, min(LOOK_S, soon - loop.time()))):
                    await self._changed[key].wait()

    @asynccontextmanager
    async def _in_turn(self) -> AsyncIterator[None]:
        """Wait until no other folder is being stored, but for those that take long."""
        await self._turn.acquire()
        with ExitStack() as turn:
            turn.callback(self._turn.release)
            patience = asyncio.get_running_loop().call_later(_PATIENCE_S, turn.close)
            turn.callback(patience.cancel)
            yield

    async def _is_wanted(self, rule: FolderRule, history: FolderHistory) -> bool:
        now, pace = asyncio.get_running_loop().time(), self._paces[rule.key]
        changed = pace.next_round()
        if changed is not None and now >= changed:
            return True
        if not (history.problem or is_due(rule, history.kept, self._clock.now())):
            return False
        return now >= pace.rest_until or (history.locked and await self._unlocked())

    async def _keep_one(self, rule: FolderRule, history: FolderHistory) -> None:
        loop = asyncio.get_running_loop()
        began, at = loop.time(), self._clock.now()
        pace = self._paces[rule.key]
        self._paces[rule.key] = pace.begun()
        begun = replace(history, changed=True)  # if this node ends meanwhile, the next one does not know what changed
        await self._remember(rule.key, begun)
        done = await self._keep(rule, history, pace.quiet_s(began))
        pace, now = self._paces[rule.key], loop.time()
        self._paces[rule.key] = pace.failed(now) if done.problem else pace.ended(began, now, busy=done.busy > 0)
        await self._remember(rule.key, done.after(begun, at))
        if done.problem and done.problem != history.problem:
            _log.warning("%s is not kept: %s", rule.folder, done.problem)

    async def _remember(self, key: str, history: FolderHistory) -> None:
        if history == self._records.folders.get(key):
            return
        folders = {old: one for old, one in self._records.folders.items() if old in self._rules}
        self._records = replace(self._records, folders={**folders, key: history})
        await self._workers.run(Lane.DISK, write_records, self._root, self._records)

    async def _notice(self, rules: Sequence[FolderRule]) -> None:
        try:
            async with aclosing(notice_changes([rule.folder for rule in rules], [str(self._root)])) as changes:
                async for place in changes:
                    key = rules[place].key
                    self._paces[key] = self._paces[key].changed(asyncio.get_running_loop().time())
                    self._changed[key].set()
        except CapsaError as error:
            _log.warning("%s They are looked through every hour.", error.message)
            for rule in rules:
                self._rules[rule.key] = replace(rule, every=min(rule.every, _UNWATCHED_EVERY), at=None)

    async def _are_keys_open(self) -> bool:
        link = link_to_node(Home.open(self._root))
        try:
            return await ask_how_long(link) > 0
        except CapsaError:
            return False
        finally:
            link.close()

    async def _keep_in_process(self, rule: FolderRule, history: FolderHistory, quiet_s: float) -> Round:
        watched = sum(other.watch for other in self._rules.values())
        snapshot = may_snapshot(rule, history, self._clock.now(), watched=watched)
        order = msgspec.json.encode(RoundOrder(str(self._root), rule, history, quiet_s, snapshot, self._forget))
        try:
            process = await start_python(order, "-m", "capsa.api.keeping.rounds")
        except CapsaError as error:
            return Round(problem=error.message.rstrip("."))
        assert process.stdout is not None
        try:
            return msgspec.json.decode(await process.stdout.read(), type=Round)
        except msgspec.DecodeError:
            return Round(problem="storing it failed, as the log of the node says")
        finally:
            await end_process(process)
