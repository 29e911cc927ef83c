"""Find out which other nodes have a disk that hangs or crawls, so that writes need not wait for them.

Such a node still answers pings. A request that it is slow to answer is only a reason to ask: the node itself tests its
disk (`capsa.node.disk_watch`), so a holder behind a slow connection is never passed over. The questions are asked in
the background, until the disk works again.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final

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
    """A request was abandoned, because the other node's disk hangs or crawls."""


class PeerDisks(TaskOwner):
    """Tracks the states of other nodes' disks, and ends the requests that should no longer wait for them."""

    def __init__(self, pool: Pool, timing: Timing) -> None:
        self._pool = pool
        self._timing = timing
        self.states: dict[NodeId, DiskState] = {}
        """The nodes whose disks hung or crawled when they were last asked."""
        self.on_improved: Callable[[NodeId], None] = lambda node: None
        """Called when a node's disk has begun to respond again, or has regained its speed."""
        self._asking: set[NodeId] = set()
        self._overdue: dict[asyncio.Timeout, tuple[NodeId, Callable[[], bool]]] = {}
        """The requests that are taking long, each with its node, and the condition on which it is abandoned."""

    def stalled(self) -> set[NodeId]:
        """Return the connected nodes whose disks hang or crawl."""
        return self.states.keys() & self._pool.sessions.keys()

    def on_connected(self, session: Session) -> None:
        """Ask a node again that had a bad disk in its last session."""
        if session.peer.node in self.states:
            self.suspect(session.peer.node)

    @asynccontextmanager
    async def waiting_for(self, node: NodeId, *, unless: Callable[[], bool]) -> AsyncIterator[None]:
        """Watch requests that need a node's disk, and ask for the state of that disk if they take long.

        Raises `PassedOverError` if the disk turns out to be bad, and `unless` then returns true. The node may still
        carry the requests out.
        """

        def note_overdue() -> None:
            self._overdue[deadline] = node, unless
            self.suspect(node)

        timer = asyncio.get_running_loop().call_later(self._timing.slow_disk, note_overdue)
        try:
            async with asyncio.timeout(None) as deadline:
                yield
        except TimeoutError:
            raise PassedOverError("The node's disk hangs or is very slow.") from None
        finally:
            timer.cancel()
            self._overdue.pop(deadline, None)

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
                if node not in self.stalled() and all(node != other for other, _ in self._overdue.values()):
                    return
        finally:
            self._asking.discard(node)

    async def _ask(self, session: Session) -> None:
        reply = await session.call(CheckDisk(), timeout=self._timing.hung_disk + self._timing.ask)
        self._note(session.peer.node, DiskState(min(reply.body.state, DiskState.HUNG)))

    def _note(self, node: NodeId, state: DiskState) -> None:
        before = self.states.pop(node, DiskState.WORKING)
        if state is not DiskState.WORKING:
            self.states[node] = state
        if state is not before:
            _log.warning("the disk of node %s %s", node.hex()[:8], _WORDS[state])
        if state < before:
            self.on_improved(node)
        for deadline, (other, should_abandon) in self._overdue.items():
            if other in self.states and not deadline.expired() and should_abandon():
                deadline.reschedule(0)
