"""Answer the commands about membership: list and publish statements, change the secret, announce an absence."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from capsa.advice import advise
from capsa.core.control.adjustments import ContactsDialled, DialContacts
from capsa.core.control.members import ListStatements, PublishStatements, StatementList, StatementsPublished
from capsa.core.gossip.sync import BLOBS_SIZE_MAX
from capsa.core.gossip.values import digest_of
from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.secrets import ChangeSecret
from capsa.core.messages import LIST_MAX
from capsa.core.peers.absences import Absent, AbsentReply
from capsa.errors import NoSpaceError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.copies.audit import Auditor
from capsa.node.peer_stack import PeerStack
from capsa.runtime import concurrently


class MemberHandlers(Component):
    """Handles the control requests about membership statements, contacts, absences and the network secret."""

    def __init__(self, context: NodeContext, peers: PeerStack, auditor: Auditor) -> None:
        super().__init__(context)
        self._auditor = auditor
        self._members = peers.members
        self._gossiper = peers.gossiper
        self._listeners = peers.listeners
        self._routes = peers.routes
        self.handlers: Handlers = {
            PublishStatements: self._publish,
            ListStatements: self._list,
            Absent: self._absent,
            DialContacts: self._dial_contacts,
            ChangeSecret: peers.secret_exchange.change,
        }

    async def _publish(self, session: Session, message: PublishStatements, payload: memoryview) -> Answer:
        name = self._members.own_name
        await self._members.learn(statements=message.statements)
        told = await self._gossiper.publish(message.statements)
        with suppress(NoSpaceError):
            # Recount now, so that the next command sees the copies that are missing under a changed setting. On a full
            # disk, the auditor tries again later.
            await self._auditor.follow_rule()
        if self._members.own_name != name:
            await self._listeners.update()
        return StatementsPublished(told), ()

    async def _list(self, session: Session, message: ListStatements, payload: memoryview) -> Answer:
        room, taken = BLOBS_SIZE_MAX, list[bytes]()
        left = self._members.gossip.statements_after(message.after, LIST_MAX + 1)
        for blob in left[:LIST_MAX]:
            room -= len(blob)
            if room < 0:
                break
            taken.append(blob)
        return StatementList(tuple(taken), digest_of(taken[-1]) if len(taken) < len(left) else b""), ()

    async def _dial_contacts(self, session: Session, message: DialContacts, payload: memoryview) -> Answer:
        members, others = self._members, [line for line in message.contacts if line.node != self._config.node]
        await members.add_bootstrap_addresses([address for line in others for address in line.addresses])
        answers = await concurrently(self._reach(NodeId(line.node), line.addresses) for line in others)
        reached = (line for line, answered in zip(others, answers, strict=True) if answered)
        owners = {members.roster.owner_of(NodeId(line.node)) or OwnerId(line.owner) for line in reached}
        return ContactsDialled(tuple(sorted(map(members.name_of, owners)))), ()

    async def _reach(self, node: NodeId, addresses: Sequence[str]) -> bool:
        is_new = self._members.admitted and node not in self._members.roster.ledger.certificates
        return await (self._gossiper.dial_joiner if is_new else self._routes.reach)(node, addresses)

    async def _absent(self, session: Session, message: Absent, payload: memoryview) -> Answer:
        absence, told = self._listeners.absence, 0
        if message.until is not None:
            if not self._config.serving:
                raise RefusedError(
                    "The node is not running, so it cannot announce this.", advise("Start it with `capsa up`.")
                )
            absence.set(message.until)
            if news := await self._listeners.tell():
                told = await self._gossiper.spread(news)
        return AbsentReply(absence.until(), told), ()
