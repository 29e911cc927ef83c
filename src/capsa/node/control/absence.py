"""Answer the commands that announce that this node will be away, or is back."""

from __future__ import annotations

from collections.abc import Mapping

from capsa.core.messages import Message
from capsa.core.peers.absences import Absent, AbsentReply
from capsa.errors import RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import MessageHandler, Session
from capsa.node.peers.stack import PeerStack
from capsa.node.settings import NodeConfig


class AbsenceHandlers:
    """Answers commands about this node's absence."""

    def __init__(self, config: NodeConfig, peers: PeerStack) -> None:
        self._config = config
        self._listeners = peers.listeners
        self._gossiper = peers.gossiper

    @property
    def handlers(self) -> Mapping[type[Message], MessageHandler]:
        """Return what answers each kind of message."""
        return {Absent: self._answer}

    async def _answer(self, session: Session, message: Absent, payload: memoryview) -> Answer:
        absence, told = self._listeners.absence, 0
        if message.until is not None:
            if not self._config.serving:
                raise RefusedError("No node runs in this home that could announce this.", "Start it with 'capsa up'.")
            absence.set(message.until)
            if news := await self._listeners.tell():
                told = await self._gossiper.spread(news)
        return AbsentReply(absence.until(), told), ()
