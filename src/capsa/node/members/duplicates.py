"""Detect two processes that use the same device key. A peer that has sessions with both notifies both.

A cloned data directory would sign a second catalog, and could release data that the original stores. So both processes
become read-only until they are restarted: they still serve and read blocks. A restart is not mistaken for a duplicate,
because the old process does not answer.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from capsa.advice import advise
from capsa.core.ids import NodeId
from capsa.core.members.duplicates import prove_presence, verify_presence
from capsa.core.messages import Duplicate, Present
from capsa.errors import CapsaError, ProtocolError, RefusedError, SignatureError
from capsa.net.session import Session
from capsa.node.settings import NodeConfig
from capsa.runtime import TaskGroup

ANSWER_SECONDS: Final = 3.0
"""How long a suspected duplicate process has to prove that it is alive. Otherwise the older session is closed."""
OVERLAP_SECONDS: Final = 30.0
"""How long the older of two sessions with duplicate processes stays open, so that both processes can read."""
_PAIRS_MAX: Final = 256

_log = logging.getLogger(__name__)


class Duplicates:
    """Detects peers that run twice with one device key, and handles such reports about this node.

    Processes are told apart by their random boot ids.
    """

    def __init__(self, config: NodeConfig, boot: bytes) -> None:
        self._config = config
        self._boot = boot
        self._suspects: asyncio.Queue[tuple[Session, Session]] = asyncio.Queue()
        self._asked: set[NodeId] = set()
        self._proven: dict[frozenset[bytes], None] = {}
        self._beside: dict[NodeId, Session] = {}
        self.found = False
        """Whether another process with our device key has proven that it runs beside this one."""

    def check_no_duplicate(self) -> None:
        """Raise `RefusedError` if a clone of this data directory is running, since neither may then store anything."""
        if self.found:
            raise RefusedError(
                "Another process uses a copy of this data directory, so neither stores anything new.",
                advise(
                    "Stop one of the two and delete its copy of the data directory, then restart the other. For a "
                    "second device, create a separate data directory with `capsa recover`."
                ),
            )

    # --- this node, asked by a peer

    def answer(self, message: Duplicate) -> Present:
        """Answer a peer that reports a second process with our key; believe the report if it has a proof.

        Raises `ProtocolError` if it names this process, or its proof is invalid.
        """
        node, network = self._config.node, self._config.network
        if message.boot == self._boot:
            raise ProtocolError("A peer reported this process as its own duplicate.")
        if message.proof:
            try:
                verify_presence(node, network, boot=message.boot, other=self._boot, proof=message.proof)
            except SignatureError:
                raise ProtocolError("A peer reported a duplicate of this node, but its proof is invalid.") from None
            if not self.found:
                _log.error("another process uses a copy of this data directory: this node stores nothing new")
            self.found = True
        return Present(prove_presence(self._config.device, network, boot=self._boot, other=message.boot))

    # --- peers, watched by this node

    def suspect(self, old: Session, new: Session) -> None:
        """Check for a duplicate process, because a peer's new session has a different boot id than its old session.

        This class takes over the responsibility for closing the old session.
        """
        assert old.hello is not None and new.hello is not None
        node = new.peer.node
        if frozenset((old.hello.boot, new.hello.boot)) in self._proven:
            self._keep_beside(node, old)
        elif node in self._asked:
            old.abort()
        else:
            self._asked.add(node)
            self._suspects.put_nowait((old, new))

    async def run(self) -> None:
        """Check each peer that is suspected of running twice with the same device key, until cancelled."""
        async with TaskGroup() as group:
            while True:
                group.create_task(self._check_suspect(*await self._suspects.get()))

    async def _check_suspect(self, old: Session, new: Session) -> None:
        node = new.peer.node
        try:
            await self._exchange_proofs(node, old, new)
            self._keep_beside(node, old)
        except CapsaError as error:
            # The old process usually fails to answer because the node was merely restarted.
            _log.debug("node %s has no duplicate: %s", node.hex()[:8], error.message)
            old.abort()
        finally:
            self._asked.discard(node)

    def _keep_beside(self, node: NodeId, old: Session) -> None:
        """Keep the older session open for a while when two processes connect with the same device key.

        Otherwise the two would displace each other endlessly.
        """
        if node in self._beside:
            self._beside[node].retire()
        self._beside[node] = old
        asyncio.get_running_loop().call_later(OVERLAP_SECONDS, old.retire)

    async def _exchange_proofs(self, node: NodeId, old: Session, new: Session) -> None:
        """Send each of two duplicate processes the other's proof that it is alive. Raises if either does not answer."""
        assert old.hello is not None and new.hello is not None
        first = await self._ask(old, new.hello.boot, b"")
        second = await self._ask(new, old.hello.boot, first)
        await self._ask(old, new.hello.boot, second)
        _log.warning("node %s runs twice, with one device key: both processes were told", node.hex()[:8])
        self._proven[frozenset((old.hello.boot, new.hello.boot))] = None
        while len(self._proven) > _PAIRS_MAX:
            del self._proven[next(iter(self._proven))]

    async def _ask(self, session: Session, other: bytes, proof: bytes) -> bytes:
        assert session.hello is not None
        reply = await session.call(Duplicate(other, proof), timeout=ANSWER_SECONDS)
        verify_presence(
            session.peer.node, self._config.network, boot=session.hello.boot, other=other, proof=reply.body.proof
        )
        return reply.body.proof
