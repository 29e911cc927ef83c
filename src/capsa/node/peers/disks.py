"""Find out which other nodes have a disk that hangs or crawls, so that requests need not wait for them.

Such a node still answers pings. A request that it is slow to answer is only a reason to ask: the node itself tests its
disk (`capsa.node.disk_watch`), so a holder behind a slow connection is never passed over. The questions are asked in
the background, until the disk works again.

A server that has fallen silent (`capsa.node.peers.heartbeats`) is passed over in the same way.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Mapping, Set
from contextlib import asynccontextmanager
from typing import Final

from msgspec import Struct

from capsa.core.ids import NodeId
from capsa.core.messages import CheckDisk
from capsa.core.peers.disk_states import DiskState
from capsa.errors import BusyError, CapsaError
from capsa.net.pool import Pool
from capsa.net.session import Session
from capsa.node.settings import Timing
from capsa.runtime import TaskOwner
from capsa.suppression import suppress_and_log

_log = logging.getLogger(__name__)
_WORDS: Final = {DiskState.WORKING: "works again", DiskState.SLOW: "is very slow", DiskState.HUNG: "does not respond"}


class PassedOverError(BusyError):
    """A request was abandoned, because the other node is silent, or its disk hangs or crawls."""

    def __init__(self) -> None:
        super().__init__("The node is silent, or its disk hangs or is very slow.")


class _Wait(Struct):
    """Requests to one node that are being waited for."""

    node: NodeId
    should_abandon: Callable[[], bool]
    """Whether the requests may be abandoned now, if the node turns out to be silent or to have a bad disk."""
    is_overdue: bool = False
    """Whether the requests need the node's disk, and are taking long."""


class PeerDisks(TaskOwner):
    """Tracks the states of other nodes' disks, and ends the requests that should no longer wait for them."""

    def __init__(self, pool: Pool, timing: Timing) -> None:
        self._pool = pool
        self._timing = timing
        self._reported: dict[NodeId, DiskState] = {}
        """The nodes whose disks hung or crawled when they were last asked."""
        self.silent = frozenset[NodeId]()
        """The other servers of this node's cluster that have fallen silent."""
        self.on_improved: Callable[[NodeId], None] = lambda node: None
        """Called when a node or its disk has begun to respond again, or the disk has regained its speed."""
        self.on_silent: Callable[[NodeId], None] = lambda node: None
        """Called when a server has fallen silent."""
        self._asking: set[NodeId] = set()
        self._waits: dict[asyncio.Timeout, _Wait] = {}

    @property
    def states(self) -> Mapping[NodeId, DiskState]:
        """Return the nodes that are silent, or whose disks hang or crawl."""
        return self._reported | dict.fromkeys(self.silent, DiskState.SILENT) if self.silent else self._reported

    def stalled(self) -> set[NodeId]:
        """Return the connected nodes whose disks hang or crawl."""
        return self._reported.keys() & self._pool.sessions.keys()

    def on_connected(self, session: Session) -> None:
        """Ask a node again that had a bad disk in its last session."""
        if session.peer.node in self._reported:
            self.suspect(session.peer.node)

    def note_silent(self, servers: Set[NodeId]) -> None:
        """Pass these servers over from now on, and use all others again."""
        before = self.silent
        self.silent = frozenset(servers)
        for node in sorted(before - self.silent):
            _log.info("node %s is no longer passed over as silent", node.hex()[:8])
            self.on_improved(node)
        for node in sorted(self.silent - before):
            _log.info("node %s is silent, and is passed over", node.hex()[:8])
            self.on_silent(node)
        self.review_waits()

    @asynccontextmanager
    async def waiting_for(
        self, node: NodeId, *, unless: Callable[[], bool], needs_disk: bool = True
    ) -> AsyncIterator[None]:
        """Watch requests to a node. If they need its disk and take long, ask for the state of that disk.

        Raises `PassedOverError` if the node is silent or the disk turns out to be bad, and `unless` then returns true.
        The node may still carry the requests out.
        """
        if node in self.silent and unless():
            raise PassedOverError
        wait = _Wait(node, unless)

        def note_overdue() -> None:
            wait.is_overdue = True
            self.suspect(node)
            # The disk may have been reported as bad since these requests began.
            self.review_waits()

        timer = asyncio.get_running_loop().call_later(self._timing.slow_disk, note_overdue) if needs_disk else None
        deadline = asyncio.timeout(None)
        try:
            async with deadline:
                self._waits[deadline] = wait
                yield
        except TimeoutError:
            if deadline.expired():
                raise PassedOverError from None
            raise
        finally:
            if timer is not None:
                timer.cancel()
            self._waits.pop(deadline, None)

    def review_waits(self) -> None:
        """Abandon the requests that should no longer wait. Call this when a condition of `waiting_for` has changed."""
        if not (self.silent or self._reported):
            return
        for deadline, wait in self._waits.items():
            is_stuck = wait.node in self.silent or (wait.is_overdue and wait.node in self._reported)
            if is_stuck and not deadline.expired() and wait.should_abandon():
                deadline.reschedule(0)

    def suspect(self, node: NodeId) -> None:
        """Have a node asked about its disk in the background, because a request to it is overdue or has timed out."""
        if node not in self._asking and self._tasks is not None:
            self._asking.add(node)
            self._tasks.create_task(self._keep_asking(node))

    async def _keep_asking(self, node: NodeId) -> None:
        """Ask a node at intervals, for as long as a request is overdue, or the node is connected with a bad disk."""
        try:
            while True:
                if (session := self._pool.sessions.get(node)) is not None:
                    with suppress_and_log(CapsaError, reason="The failure detector deals with a node that is silent."):
                        await self._ask(session)
                await asyncio.sleep(self._timing.hung_disk)
                is_awaited = any(wait.node == node and wait.is_overdue for wait in self._waits.values())
                if node not in self.stalled() and not is_awaited:
                    return
        finally:
            self._asking.discard(node)

    async def _ask(self, session: Session) -> None:
        reply = await session.call(CheckDisk(), timeout=self._timing.hung_disk + self._timing.ask)
        self._note(session.peer.node, DiskState(min(reply.body.state, DiskState.HUNG)))

    def _note(self, node: NodeId, state: DiskState) -> None:
        before = self._reported.pop(node, DiskState.WORKING)
        if state is not DiskState.WORKING:
            self._reported[node] = state
        if state is not before:
            _log.warning("the disk of node %s %s", node.hex()[:8], _WORDS[state])
        if state < before:
            self.on_improved(node)
        self.review_waits()
