"""Cache the owner's unlocked keys between a client's calls, until they expire or are locked."""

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
from capsa.api.keystore.unlock import ask_unlocked_seconds
from capsa.client.batches import SharedAnswer
from capsa.core.control.commands import Greet
from capsa.core.keys import OwnerKeys
from capsa.runtime import loop_time

_IDLE_SECONDS: Final = 5.0
"""The idle time after which keys borrowed from the node are dropped, since the owner may lock them at any time."""
_FACTS_SECONDS: Final = 5.0


class UnlockedKeys(Struct, frozen=True):
    """The owner's unlocked keys, with the conditions for caching them."""

    keys: OwnerKeys
    lent: bool = False
    """Whether the keys were borrowed from the node, and may be used only while the node keeps them unlocked."""
    seconds: float = inf
    """For how long the keys may be cached."""


class HeldKeys:
    """A cache of one client's unlocked keys, and of the catalog data that was decrypted with them."""

    def __init__(
        self, connection: CommandContext, open_keys: Callable[[CommandContext], Awaitable[UnlockedKeys]]
    ) -> None:
        self._locked = connection
        self._open_keys = open_keys
        self._keystore = os.fspath(connection.home.keystore_file)
        self._settings = os.fspath(connection.home.root / SETTINGS_FILE)
        self._held: CommandContext | None = None
        self._lent = False
        self._until = inf
        self._asked_at = -inf
        self._stamps: dict[str, object] = {}
        """The inode, time and size of each file whose change invalidates the cached keys: keystore and settings."""
        self._timer: asyncio.TimerHandle | None = None
        self.connection = SharedAnswer(self._find)
        """A coroutine function that returns the context with unlocked keys, or raises `LockedError`."""

    def drop(self) -> None:
        """Forget the keys until they are needed again."""
        if self._timer is not None:
            self._timer.cancel()
        self._held = self._timer = None
        self._locked.catalog.clear()

    async def refresh(self) -> None:
        """Reload the owner's desired number of copies from the node, because it may change while a program runs."""
        facts, known = await self._locked.link.ask(Greet()), self._locked.facts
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
            if has_changed or (self._lent and not await ask_unlocked_seconds(held.link)):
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
        found = os.stat(file)  # noqa: PTH116 - this runs for each request, and is faster than pathlib
        return found.st_ino, found.st_mtime_ns, found.st_size
    return None
