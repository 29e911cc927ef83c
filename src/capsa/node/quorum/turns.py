"""Let the servers commit in turn, so that they do not keep outbidding each other.

The server with the lowest id among those that answer keeps the queue, in memory. Turns only save time: a writer that
gets none goes ahead anyway, and its commit is still ordered by the votes.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from itertools import count
from typing import Final

from msgspec import Struct

from capsa.core.ids import NodeId
from capsa.core.messages import Pong
from capsa.core.quorum.messages import TURN_MILLISECONDS_MAX, EndTurn, TakeTurn
from capsa.errors import CapsaError, RefusedError
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.peers.disks import PeerDisks
from capsa.node.quorum.servers import Servers
from capsa.runtime import TaskGroup
from capsa.suppression import suppress_and_log

_WAITING_SECONDS_MAX: Final = 2 * TURN_MILLISECONDS_MAX / 1000


class Turn(Struct, frozen=True):
    """One of this node's turns."""

    number: int
    keeper: NodeId
    """The server that keeps the queue."""


class _Waiter(Struct):
    """A server's place in the queue."""

    number: int
    seconds: float
    over: asyncio.Event
    """Set when the server has stopped waiting, because its turn has come or it has given up."""
    expiry: asyncio.TimerHandle | None = None
    """The timer that ends the turn; None until the turn has come."""


class TurnQueue:
    """A queue in which each server has at most one place, and only the first one may commit."""

    def __init__(self) -> None:
        self._waiters: dict[NodeId, _Waiter] = {}

    async def take(self, node: NodeId, message: TakeTurn) -> None:
        """Wait for a server's turn. This ends its earlier turn, if it has one."""
        self.remove(node)
        waiter = self._waiters[node] = _Waiter(message.number, message.milliseconds / 1000, asyncio.Event())
        self._begin_next()
        try:
            await waiter.over.wait()
        except asyncio.CancelledError:
            self.end(node, message.number)
            raise

    def end(self, node: NodeId, number: int) -> None:
        """End a server's turn, or take it out of the queue. A turn that is already over is ignored."""
        if (waiter := self._waiters.get(node)) is None or waiter.number != number:
            return
        del self._waiters[node]
        waiter.over.set()
        if waiter.expiry is not None:
            waiter.expiry.cancel()
        self._begin_next()

    def remove(self, node: NodeId) -> None:
        """End whichever turn a server has, or waits for."""
        if (waiter := self._waiters.get(node)) is not None:
            self.end(node, waiter.number)

    def _begin_next(self) -> None:
        node, first = next(iter(self._waiters.items()), (None, None))
        if node is not None and first is not None and first.expiry is None:
            first.expiry = asyncio.get_running_loop().call_later(first.seconds, self.end, node, first.number)
            first.over.set()


class Turns(Component):
    """Takes this node's turns, and keeps the queue for the servers that ask this node."""

    def __init__(self, context: NodeContext, servers: Servers, pool: Pool, members: Members, disks: PeerDisks) -> None:
        super().__init__(context)
        self._servers = servers
        self._pool = pool
        self._members = members
        self._disks = disks
        self._queue = TurnQueue()
        disks.on_silent = self._queue.remove
        self._numbers = count(1)
        self._ended = asyncio.Queue[Turn]()

    async def run(self) -> None:
        """Tell the keepers of the queue which turns have ended, until cancelled."""
        async with TaskGroup() as group:
            while True:
                group.create_task(self._tell_ended(await self._ended.get()))

    async def take(self, failures: int) -> Turn:
        """Wait for a turn. It lasts twice as long for each of the commit's earlier `failures`, which may be slow."""
        seconds = (self._timing.slow_disk + self._timing.hedge) * 2 ** min(failures, 16)
        message = TakeTurn(next(self._numbers), min(round(1000 * seconds), TURN_MILLISECONDS_MAX))
        healthy = self._servers.online(self._servers.listed()) - self._disks.states.keys()
        turn = Turn(message.number, min([self._config.node, *(healthy & self._pool.sessions.keys())]))
        try:
            with suppress(TimeoutError), suppress_and_log(CapsaError, reason="The commit goes ahead without a turn."):
                async with asyncio.timeout(_WAITING_SECONDS_MAX):
                    await self._wait_for(turn.keeper, message)
        except asyncio.CancelledError:
            self.end(turn)
            raise
        return turn

    async def _wait_for(self, keeper: NodeId, message: TakeTurn) -> None:
        if keeper == self._config.node:
            await self._queue.take(keeper, message)
        else:
            async with self._disks.waiting_for(keeper, unless=lambda: True):
                await self._pool.sessions[keeper].call(message, timeout=None)

    def end(self, turn: Turn) -> None:
        """Let the next server commit."""
        if turn.keeper == self._config.node:
            self._queue.end(turn.keeper, turn.number)
        else:
            self._ended.put_nowait(turn)

    async def _tell_ended(self, turn: Turn) -> None:
        if (session := self._pool.sessions.get(turn.keeper)) is not None:
            with suppress_and_log(CapsaError, reason="The turn ends when its time is up."):
                await session.call(EndTurn(turn.number), timeout=self._timing.ask)

    async def answer(self, session: Session, message: TakeTurn | EndTurn, payload: memoryview) -> Answer:
        """Begin or end another server's turn."""
        if self._members.roster.owner_of(node := session.peer.node) != self._config.owner:
            raise RefusedError("Only the hosts of one owner take turns.")
        if isinstance(message, TakeTurn):
            await self._queue.take(node, message)
        else:
            self._queue.end(node, message.number)
        return Pong(), ()
