"""Tell a command which nodes are online or cut off, and which of the owner's claim parts they have."""

from __future__ import annotations

from capsa.core.control.visits import FetchPartAt, ListOnlineNodes, ListOutages, ListPartsAt, Outages, Presence
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX, GetPart, Got, Inventory, Message, Parts, Request
from capsa.errors import LostConnectionError, UnreachableError
from capsa.net.rpc import Answer, Reply
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.members.node_lists import name_nodes
from capsa.node.peer_stack import PeerStack


class VisitHandlers(Component):
    """Handles the requests of a restore that must collect blocks from holders that are online at different times."""

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        super().__init__(context)
        self._members = peers.members
        self._links = peers.links
        self._outdated = peers.outdated
        self._prober = peers.gossiper.prober
        self.handlers: Handlers = {
            ListOnlineNodes: self._presence,
            ListOutages: self._outages,
            ListPartsAt: self._list,
            FetchPartAt: self._fetch,
        }

    async def _presence(self, session: Session, message: ListOnlineNodes, payload: memoryview) -> Answer:
        others = set(self._members.others())
        online = others.intersection(self._links.within_reach())
        offline = name_nodes(self._members, others - online)
        return Presence(tuple(sorted(online)[:LIST_MAX]), offline, self._outdated.named()), ()

    async def _outages(self, session: Session, message: ListOutages, payload: memoryview) -> Answer:
        silent = self._prober.fallen_silent(message.milliseconds / 1000)
        return Outages(name_nodes(self._members, silent)), ()

    async def _list(self, session: Session, message: ListPartsAt, payload: memoryview) -> Answer:
        if message.node == self._config.node:
            digests = await self._storage.store.parts(self._config.owner)
            return Parts(tuple(sorted(digest for digest in digests if digest > message.after)[:LIST_MAX])), ()
        reply = await self._ask(NodeId(message.node), Inventory(message.after, self._config.owner))
        return reply.body, ()

    async def _fetch(self, session: Session, message: FetchPartAt, payload: memoryview) -> Answer:
        if message.node == self._config.node:
            return Got(), (await self._storage.store.part(message.digest),)
        return Got(), ((await self._ask(NodeId(message.node), GetPart(message.digest))).payload,)

    async def _ask[R: Message](self, node: NodeId, request: Request[R]) -> Reply[R]:
        try:
            return await (await self._links.session(node)).call(request, timeout=self._timing.transfer)
        except LostConnectionError as error:
            # The command would take this error to mean that it has lost the connection to its own node.
            raise UnreachableError(error.message) from None
