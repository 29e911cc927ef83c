"""Cache the owner's master secret in the node's memory for a limited time, so that commands need no passphrase."""

from __future__ import annotations

import asyncio
import math

from capsa.advice import advise
from capsa.core.control import commands as c
from capsa.core.ids import OwnerId
from capsa.core.keystore.key_file import OpenKeystore
from capsa.core.messages import Done
from capsa.errors import RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.runtime import Clock, loop_time


class Keyring:
    """Holds the owner's master secret in memory until it is dropped or expires, like ssh-agent.

    The secret expires as soon as either clock says so: the event loop's clock cannot be set back, and the wall clock
    keeps running while the machine sleeps.
    """

    def __init__(self, owner: OwnerId, clock: Clock) -> None:
        self._owner = owner
        self._clock = clock
        self._entropy = b""
        self._deadline = 0.0
        self._until = 0.0
        self._end: asyncio.TimerHandle | None = None

    def keep(self, entropy: bytes, seconds: float) -> None:
        """Cache the master secret, replacing any earlier expiry. Raises `HomeError` if it is another owner's secret."""
        entropy = OpenKeystore(entropy).reveal(self._owner)
        self.drop()
        loop = asyncio.get_running_loop()
        self._entropy = entropy
        self._deadline, self._until = loop.time() + seconds, self._clock.now() + seconds
        self._end = loop.call_later(seconds, self.drop)

    def take(self) -> bytes:
        """Return the cached master secret, or empty bytes if there is none or it has expired."""
        if self._entropy and self.seconds_left() <= 0:
            self.drop()
        return self._entropy

    def seconds_left(self) -> float:
        """Return the seconds until the cached secret expires, or 0 if none is cached."""
        if not self._entropy:
            return 0.0
        return max(0.0, min(self._deadline - loop_time(), self._until - self._clock.now()))

    def drop(self) -> None:
        """Discard the cached secret, if there is one."""
        self._entropy = b""
        if self._end is not None:
            self._end.cancel()
            self._end = None


class KeyringHandlers(Component):
    """Answers the commands that unlock and lock the keys, or borrow them."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._keyring = Keyring(self._config.owner, self._clock)
        self.handlers: Handlers = {
            c.KeepKeys: self._keep_keys,
            c.DropKeys: self._drop_keys,
            c.TakeKeys: self._take_keys,
            c.AreKeysKept: self._are_keys_kept,
        }

    async def _keep_keys(self, session: Session, message: c.KeepKeys, payload: memoryview) -> Answer:
        if not self._config.serving:
            raise RefusedError(
                "The node is not running, so it cannot keep the keys unlocked.", advise("Start one with `capsa up`.")
            )
        self._keyring.keep(message.entropy, message.seconds)
        return c.KeysKept(message.seconds), ()

    async def _drop_keys(self, session: Session, message: c.DropKeys, payload: memoryview) -> Answer:
        self._keyring.drop()
        return Done(), ()

    async def _take_keys(self, session: Session, message: c.TakeKeys, payload: memoryview) -> Answer:
        return c.KeysTaken(self._keyring.take()), ()

    async def _are_keys_kept(self, session: Session, message: c.AreKeysKept, payload: memoryview) -> Answer:
        return c.KeysKept(math.ceil(self._keyring.seconds_left())), ()
