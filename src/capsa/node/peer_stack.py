"""Assemble the components that communicate with other nodes: sessions, membership, gossip, clocks and admission."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Mapping
from typing import cast

from capsa.core.ids import NodeId
from capsa.core.members.features import ABILITIES, IGNORES_QUORUM, METERED, NEEDS_QUORUM, RELAY
from capsa.core.messages import Hello, Message
from capsa.core.quorum.requirement import Consistency
from capsa.net.base import Transport
from capsa.net.lan import Discovery
from capsa.net.pool import VERSION, Pool, SessionMaker
from capsa.net.router.base import RouterLink
from capsa.net.rpc import Answer
from capsa.net.session import Handler, Session
from capsa.node.context import NodeContext
from capsa.node.gossip.features import NodeFeatures
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.gossip.publications import PublicationExchange
from capsa.node.gossip.rotation import SecretExchange
from capsa.node.gossip.succession import TakeoverWitness
from capsa.node.members.admission import Admissions
from capsa.node.members.duplicates import Duplicates
from capsa.node.members.identity import Identity
from capsa.node.members.membership import Members
from capsa.node.members.secrets import NetworkSecrets
from capsa.node.peers.addresses import AddressBookStore
from capsa.node.peers.clocks import Clocks
from capsa.node.peers.disks import PeerDisks
from capsa.node.peers.heartbeats import Heartbeats
from capsa.node.peers.links import Links
from capsa.node.peers.listeners import Listeners
from capsa.node.peers.liveness import Liveness
from capsa.node.peers.neighbours import Neighbours
from capsa.node.peers.outdated import OutdatedNodes
from capsa.node.peers.port_mapper import PortMapper
from capsa.node.peers.reachability import Reachability
from capsa.node.peers.relays import Relays
from capsa.node.peers.reputation import Reputations
from capsa.node.peers.routes import Routes
from capsa.node.quorum.proposer import Proposer
from capsa.node.quorum.rounds import Rounds
from capsa.node.quorum.servers import Servers
from capsa.node.quorum.turns import Turns
from capsa.runtime import TaskGroup


class PeerStack:
    """The components that share the sessions with other nodes. No session opens before `serve` is called."""

    def __init__(
        self,
        context: NodeContext,
        *,
        transports: Mapping[str, Transport],
        make_session: SessionMaker,
        discovery: Discovery | None,
        boot: bytes,
        router: RouterLink | None = None,
    ) -> None:
        config, entropy = context.config, context.entropy
        self._clock = context.clock
        self._boot = boot
        optional = {
            RELAY: bool(config.relay),
            METERED: context.storage.bucket is not None,
            NEEDS_QUORUM: config.consistency is Consistency.QUORUM,
            IGNORES_QUORUM: config.consistency is Consistency.EVENTUAL,
        }
        self._abilities = (*ABILITIES, *(name for name, applies in optional.items() if applies))
        self._answer: Handler
        self._on_open: Callable[[Session], None]
        self.members = members = Members(context)
        self.secrets = secrets = NetworkSecrets(context, members)
        self.reputations = Reputations(context)
        self.liveness = Liveness(context, members, self.reputations)
        self.admissions = Admissions(context, members)
        self.outdated = OutdatedNodes(members)
        self.duplicates = Duplicates(config, boot)
        self.relays = relays = Relays(config.node, limit=config.relay, pool=lambda: self.pool, entropy=entropy)
        self._addresses = AddressBookStore(context)
        self.pool = pool = Pool(
            ChainMap({relays.transport.scheme: relays.transport}, cast("dict[str, Transport]", transports)),
            Identity(context, members, secrets),
            self._handle,
            entropy=entropy,
            greet=self._greet,
            check_hello=self.outdated.check,
            on_open=self._opened,
            on_close=self._closed,
            on_rival=self.duplicates.suspect,
            keep=self._keeps,
            worked=self._addresses.memory,
            make_session=make_session,
        )
        self.links = links = Links(pool, members, config.timing, relays.addresses)
        self.disks = PeerDisks(pool, config.timing)
        self.clocks = Clocks(context, members, links, self.disks, self._greet, self._clock_witnesses)
        self.gossiper = gossiper = Gossiper(context, pool, members, links, self.disks)
        self.features = features = NodeFeatures(context, members, gossiper)
        self.servers = servers = Servers(context, pool, members, links, features)
        self._heartbeats = Heartbeats(pool, links, self.disks, config.timing, self.other_servers)
        self._is_server = config.is_server
        self.rounds = Rounds(context, servers, members, links, gossiper, self.disks)
        self.turns = Turns(context, servers, pool, members, self.disks)
        self.proposer = Proposer(context, self.rounds, self.turns)
        self.secret_exchange = SecretExchange(context, pool, members, secrets, gossiper)
        self.publications = PublicationExchange(context, pool, members)
        self.witness = TakeoverWitness(context, members, gossiper)
        self.reachability = Reachability(context, pool, members)
        self.routes = Routes(context, pool, members, on_moved=self._moved)
        self.listeners = listeners = Listeners(context, pool, members, gossiper.announce, features.tell)
        self.mapper = None if router is None else PortMapper(context, router, pool, listeners, self.reachability.moved)
        self._neighbours = None
        if discovery is not None:
            self._neighbours = Neighbours(context, discovery, pool, members, secrets, listeners)

    async def open(self) -> None:
        """Load what `state.db` has of the other nodes."""
        await self.members.open()
        await self.servers.open()
        await self.rounds.open()
        await self.secrets.open()
        await self.reputations.open()
        await self.liveness.open()
        await self._addresses.open()
        await self.publications.open()

    async def serve(self, answer: Handler, on_open: Callable[[Session], None]) -> None:
        """Run all peer sessions until cancelled. `on_open` is told of returning peers; `answer` handles requests."""
        self._answer, self._on_open = answer, on_open
        try:
            async with TaskGroup() as group:
                group.create_task(self.relays.run())
                await self.pool.run()
        finally:
            await self.members.close()

    async def run(self) -> None:
        """Become a member if this node is none, and stay in touch with the others, until cancelled."""
        await self.pool.listen(self.relays.address)
        async with TaskGroup() as group:
            group.create_task(self.gossiper.run())
            group.create_task(self.rounds.run())
            group.create_task(self.turns.run())
            group.create_task(self.disks.run())
            group.create_task(self.duplicates.run())
            group.create_task(self.witness.run())
            group.create_task(self.reachability.run())
            group.create_task(self.routes.run())
            group.create_task(self.secret_exchange.run())
            group.create_task(self.publications.run())
            group.create_task(self._addresses.run())
            group.create_task(self.links.run())
            if self._is_server:
                group.create_task(self._heartbeats.run())
            if self.mapper is not None:
                group.create_task(self.mapper.run())
            if self._neighbours is not None:
                group.create_task(self._neighbours.run())
            await self.admissions.seek(self.pool)
            await self.listeners.announce()

    def other_servers(self) -> set[NodeId]:
        """Return the other servers of this node's cluster; none if this node is not one of its servers."""
        return self.servers.others(self.servers.listed()) if self.servers.size() else set()

    def _clock_witnesses(self) -> set[NodeId]:
        """Return the other servers of the owner's cluster, even if this computer is none of its servers."""
        return self.other_servers() or self.servers.clustered().intersection(self.members.others())

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        return await self._answer(session, message, payload)

    def _opened(self, session: Session) -> None:
        self.members.floods.on_connected(self.members.roster.owner_of(session.peer.node))
        back = self.gossiper.prober.is_back(session)
        self.admissions.opened(session)
        self.gossiper.opened(session)
        self.clocks.on_connected(session)
        self.disks.on_connected(session)
        self._heartbeats.on_connected(session)
        self.publications.opened(session)
        self.reachability.opened(session)
        if back:
            self._on_open(session)

    def _moved(self) -> None:
        self.reachability.moved()
        if self.mapper is not None:
            self.mapper.wake()

    def _keeps(self, node: NodeId) -> bool:
        return self.gossiper.prober.keeps(node)

    def _closed(self, session: Session) -> None:
        self.relays.closed(session)
        self.links.changed()
        self.gossiper.prober.closed(session)

    def _greet(self, session: Session) -> Hello:
        return Hello(VERSION, self._clock.now(), self._boot, self._abilities, observed=session.remote)
