"""Hold the owner's keys for a program between its calls, for as long as it may have them."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from math import inf
from typing import Final

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import SETTINGS_FILE
from capsa.api.keystore.unlock import ask_how_long
from capsa.client.batches import SharedAnswer
from capsa.core.control.commands import Greet, Greeted
from capsa.core.keys import OwnerKeys
from capsa.runtime import loop_time

_IDLE_SECONDS: Final = 5.0
"""After which lent keys are dropped: the owner may lock them at any moment."""
_FACTS_SECONDS: Final = 5.0


class Opening(Struct, frozen=True):
    """Keys, and for how many `seconds` they may be used; those that are `lent`, only while the node keeps them open."""

    keys: OwnerKeys
    lent: bool = False
    seconds: float = inf


class HeldKeys:
    """The keys of one connection, with all that was read by them."""

    def __init__(self, connection: CommandContext, open_keys: Callable[[CommandContext], Awaitable[Opening]]) -> None:
        self._locked = connection
        self._open_keys = open_keys
        self._keystore = os.fspath(connection.home.keystore_file)
        self._settings = os.fspath(connection.home.root / SETTINGS_FILE)
        self._held: CommandContext | None = None
        self._lent = False
        self._until = inf
        self._asked_at = -inf
        self._stamps: dict[str, object] = {}
        """Of the files whose change ends the keys: the keystore, and the settings that name a passphrase file."""
        self._timer: asyncio.TimerHandle | None = None
        self.connection = SharedAnswer(self._find)
        """Returns the connection with its keys; raises `LockedError`."""

    def drop(self) -> None:
        """Forget the keys until they are needed again."""
        if self._timer is not None:
            self._timer.cancel()
        self._held = self._timer = None
        self._locked.catalog.clear()

    async def refresh(self) -> None:
        """Learn the owner's number of copies again: it may change while a program runs."""
        facts, known = await self._locked.link.ask(Greet(), Greeted), self._locked.facts
        self._asked_at = loop_time()
        if facts.copy_rule != known.copy_rule:
            self._locked = replace(self._locked, facts=facts)
            self._held = self._held and replace(self._held, facts=facts)
            self._locked.catalog.clear()

    async def _find(self) -> CommandContext:
        if loop_time() > self._asked_at + _FACTS_SECONDS:
            await self.refresh()
        if (held := self._held) is not None:
            has_changed = any(_stamp_of(file) != stamp for file, stamp in self._stamps.items())
            if has_changed or (self._lent and not await ask_how_long(held.link)):
                self.drop()
        if (held := self._held) is None:
            stamps = {file: _stamp_of(file) for file in (self._keystore, self._settings)}
            opening = await self._open_keys(self._locked)
            held = self._held = replace(self._locked, opened=opening.keys, snapshots={})
            self._lent, self._until = opening.lent, loop_time() + opening.seconds
            self._stamps = stamps if opening.seconds < inf else {self._keystore: stamps[self._keystore]}
        if self._lent or (self._timer is None and self._until < inf):
            if self._timer is not None:
                self._timer.cancel()
            until = loop_time() + _IDLE_SECONDS if self._lent else self._until
            self._timer = asyncio.get_running_loop().call_at(until, self.drop)
        return held


def _stamp_of(file: str) -> object:
    with suppress(OSError):
        found = os.stat(file)  # noqa: PTH116 - for each request
        return found.st_ino, found.st_mtime_ns, found.st_size
    return None
