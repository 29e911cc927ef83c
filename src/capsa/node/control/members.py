"""Answer a home's commands that read the network's statements, or publish new ones."""

from __future__ import annotations

from collections.abc import Mapping

from capsa.core.control.members import ListStatements, PublishStatements, StatementList, StatementsPublished
from capsa.core.gossip.sync import BLOBS_SIZE_MAX
from capsa.core.gossip.values import digest_of
from capsa.core.messages import LIST_MAX, Message
from capsa.net.rpc import Answer
from capsa.net.session import MessageHandler, Session
from capsa.node.gossip import Gossiper
from capsa.node.members.membership import Members


class StatementHandlers:
    """What commands ask about statements."""

    def __init__(self, members: Members, gossiper: Gossiper) -> None:
        self._members = members
        self._gossiper = gossiper

    @property
    def handlers(self) -> Mapping[type[Message], MessageHandler]:
        """Return what answers each kind of message."""
        return {PublishStatements: self._publish, ListStatements: self._list}

    async def _publish(self, session: Session, message: PublishStatements, payload: memoryview) -> Answer:
        await self._members.learn(statements=message.statements)
        return StatementsPublished(await self._gossiper.publish(message.statements)), ()

    async def _list(self, session: Session, message: ListStatements, payload: memoryview) -> Answer:
        room, taken = BLOBS_SIZE_MAX, list[bytes]()
        left = self._members.statements_after(message.after, LIST_MAX + 1)
        for blob in left[:LIST_MAX]:
            room -= len(blob)
            if room < 0:
                break
            taken.append(blob)
        return StatementList(tuple(taken), digest_of(taken[-1]) if len(taken) < len(left) else b""), ()
