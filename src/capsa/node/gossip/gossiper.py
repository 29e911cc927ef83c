"""Exchange membership statements, node records and catalog heads with connected peers, and forward updates.

A node that is given one address learns all members from the node there, and they learn of it
(docs/specifications/protocol.md).
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Collection, Sequence
from contextlib import suppress
from itertools import compress
from typing import Final

from msgspec.structs import asdict, replace

from capsa.core.catalog.heads import Head
from capsa.core.gossip.sync import Learned, within
from capsa.core.gossip.values import check_value
from capsa.core.ids import NodeId
from capsa.core.members.statements import AwayRecord, NodeRecord, record
from capsa.core.messages import LIST_MAX, HeadMark, Notice, Sync
from capsa.core.seeded_random import SeededRandom
from capsa.core.signatures import encode_signed
from capsa.errors import CapsaError, DeadlineError, NotMemberError
from capsa.net.pool import JOINER_SECONDS, Pool
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.peers.disks import PassedOverError, PeerDisks
from capsa.node.peers.links import Links
from capsa.node.peers.prober import Prober
from capsa.node.periodic import PeriodicWorker
from capsa.runtime import TaskGroup, concurrently, loop_time, wait_at_most
from capsa.suppression import log_suppressed, suppress_and_log

_log = logging.getLogger(__name__)
_EXCHANGE_ROUNDS = 4
_SYNC_ROUNDS_MAX = 64
"""The maximum number of gossip exchanges in a full sync with one node. The largest allowed state needs far fewer."""
_ASKED_AT_ONCE: Final = 64
"""The maximum number of nodes with which a full sync runs concurrently."""
_STREAM_SECONDS: Final = 0.5
_STREAM_HEADS: Final = 16
_INCARNATION = "incarnation"
FANOUT: Final = 8
"""The number of nodes to which an update is forwarded in a large network.

This reaches all but one in e^8 nodes. The rest learn the update in the periodic exchanges.
"""


class Gossiper(Component):
    """Synchronises membership statements, node records and catalog heads with the peers by gossip."""

    def __init__(self, context: NodeContext, pool: Pool, members: Members, links: Links, disks: PeerDisks) -> None:
        super().__init__(context)
        self._pool = pool
        self._members = members
        self._links = links
        self._disks = disks
        self._saver = PeriodicWorker(members.save, pause=None, log=_log, failure="saving gossip postponed")
        self.prober = Prober(context, pool, members, links)
        self._news: asyncio.Queue[tuple[Sync, NodeId | None]] = asyncio.Queue()
        self._telling: set[NodeId] = set()
        self._late: set[NodeId] = set()
        """The nodes that need another gossip exchange, because more updates arrived while one was being sent."""
        self._opened: asyncio.Queue[Session] = asyncio.Queue()
        self._retry_at: dict[str, tuple[float, float]] = {}
        self._untried = set(self._config.bootstrap)
        self._leads = set(self._config.bootstrap) - set(self._config.named)
        """The bootstrap addresses from the invite or contact card, until a member has answered at one of them."""
        self._answered: dict[str, NodeId] = {}
        """The node that last answered at each bootstrap address."""
        self._synced_nodes: set[NodeId] = set()
        self._streams: dict[NodeId, tuple[float, int]] = {}
        """For each peer, when it last sent a catalog head, and how many it has sent in quick succession."""
        self._held_back: dict[NodeId, Learned] = {}
        """For each peer that sends catalog heads in quick succession, the newest one that is not forwarded yet."""
        self._stream_forwarder = PeriodicWorker(self._forward_streams, pause=None, log=_log, failure="not forwarded")
        self._caught_up = asyncio.Event()

    # --- called by the pool and by requests

    def opened(self, session: Session) -> None:
        """Schedule a gossip exchange on a new session. In a large network, only a node's first session gets one."""
        if session.peer.admitted:
            self.prober.opened(session)
            self._links.changed()
            if session.peer.node not in self._synced_nodes or not self._members.table.probing:
                self._opened.put_nowait(session)

    async def answer(self, session: Session, sync: Sync) -> Sync:
        """Merge a peer's gossip message, forward anything new, and return the values that the peer lacks.

        Catalog heads that the message displaces are sent back to their owner's devices, because a clone of a data
        directory may have signed them.
        """
        learned = await self._members.absorb(sync)
        if self._is_in_stream(learned, session.peer.node):
            self._held_back[session.peer.node] = learned
            self._stream_forwarder.wake()
        else:
            self.pass_on(learned, session.peer.node)
        reply, owner = self._members.answer(sync), self._members.roster.owner_of(session.peer.node)
        doubtful = [head.signed for head in learned.doubtful if head.owner == owner and not head.grown]
        return replace(reply, heads=(*doubtful, *reply.heads)[:LIST_MAX]) if doubtful else reply

    async def take_notice(self, session: Session, sync: Sync) -> None:
        """Merge a peer's gossip in memory, so that commands see it at once, and save it in the background.

        Its catalog heads are not forwarded, because a head that this node sends counts as stored here.
        """
        learned = await self._members.absorb_in_memory(sync)
        self._saver.wake()
        self.pass_on(replace(learned, heads=()), session.peer.node)

    def _is_in_stream(self, learned: Learned, node: NodeId) -> bool:
        """Whether an update is only part of a rapid series of the sender's catalog heads, and is not forwarded at once.

        The sender informs all its peers itself, so forwarding matters only to the nodes that it cannot reach.
        """
        has_more = learned.statements or learned.records or learned.others
        if has_more or [head.device for head in learned.heads] != [node]:
            return False
        last, count = self._streams.get(node, (0.0, 0))
        self._streams[node] = _, count = loop_time(), count + 1 if loop_time() - last < _STREAM_SECONDS else 1
        return count > _STREAM_HEADS

    async def _forward_streams(self) -> None:
        """After a moment, forward the newest catalog head of each rapid series."""
        await asyncio.sleep(_STREAM_SECONDS)
        while self._held_back:
            node, learned = self._held_back.popitem()
            self.pass_on(learned, node)

    def settled(self) -> bool:
        """Whether this node has asked which other nodes exist, and each of them is connected or was tried in vain."""
        if self._untried and not self._pool.sessions:
            return False
        if others := self._members.others():
            return all(node in self._pool.sessions or node in self.prober.tried for node in others)
        # A new node learns of the others only from its first gossip exchange, and not from the handshake.
        return self._has_synced_with_connected()

    def _has_synced_with_connected(self) -> bool:
        return self._synced_nodes >= self._pool.sessions.keys()

    @property
    def is_caught_up(self) -> bool:
        """Whether `catch_up` would return at once."""
        return self._caught_up.is_set()

    async def catch_up(self) -> None:
        """Wait until this node has synchronised with every reachable node once since it started.

        That is how a node whose data directory was rolled back learns of its own newest catalog head before it signs
        another. Unresponsive nodes delay this by at most `Timing.ask`.
        """
        await wait_at_most(self._timing.ask, self._caught_up)
        self._caught_up.set()

    def await_new_members(self) -> None:
        """Mark the initial gossip sync as unfinished, because members were added without gossip and not dialled yet."""
        self._caught_up.clear()
        self._members.ticks.note_change()

    async def ask_all(self) -> set[NodeId]:
        """Fully synchronise the gossip state with every reachable node, and return the nodes that answered."""
        await self.catch_up()
        answered: set[NodeId] = set()
        in_turn = asyncio.Semaphore(_ASKED_AT_ONCE)

        async def hear_in_turn(node: NodeId) -> bool:
            async with in_turn:
                return await self.sync_with(node)

        while asked := set(self._links.within_reach()) - answered:
            heard = await concurrently(map(hear_in_turn, asked))
            there = set(compress(asked, heard))
            if not there:
                break
            answered |= there
        return answered

    async def sync_with(self, node: NodeId) -> bool:
        """Exchange gossip with a node until it has nothing new; return whether it answered."""
        try:
            session = self._pool.sessions.get(node) or await self._links.session(node)
        except CapsaError as error:
            log_suppressed(error, reason="The result says that the node did not answer.")
            return False
        for _ in range(_SYNC_ROUNDS_MAX):
            learned = await self._exchange(session)
            if learned is None:
                return False
            if not learned:
                break
        return True

    async def ask_for_own_heads(self) -> tuple[set[NodeId], set[Head]]:
        """Ask all nodes for this owner's catalog heads, without storing them; return who answered, and the heads."""
        await self.catch_up()
        answered, heads, in_turn = set[NodeId](), dict[bytes, Head](), asyncio.Semaphore(_ASKED_AT_ONCE)

        async def ask(node: NodeId) -> None:
            async with in_turn:
                with suppress_and_log(CapsaError, reason="The result says that the node did not answer."):
                    for offer in self._members.gossip.ask_for_heads(self._config.owner):
                        await self._take_own_heads(node, offer, heads)
                    answered.add(node)

        await concurrently(ask(node) for node in self._members.others())
        return answered, set(heads.values())

    async def _take_own_heads(self, node: NodeId, offer: Sync, heads: dict[bytes, Head]) -> None:
        """Download this owner's catalog heads (signed root pointers) from a node, and add them to `heads` by digest.

        `offer` is the gossip request to send, which covers one shard of all digests.
        """
        for _ in range(_SYNC_ROUNDS_MAX):
            came = [head for head in heads.values() if within(head.digest, offer.shard, offer.shards)]
            marks = [HeadMark(head.owner, head.device, head.sequence, head.digest) for head in came]
            reply = await self._links.ask(node, replace(offer, head_marks=(*marks, *offer.head_marks)[:LIST_MAX]))
            values = (check_value(blob, self._config.network) for blob in (*reply.heads, *(reply.others or ())))
            own = {one.digest: one for one in values if isinstance(one, Head) and one.owner == self._config.owner}
            if own.keys() <= {head.digest for head in came}:
                return
            heads |= own

    # --- what this node says

    async def announce(self, addresses: Sequence[str], free: int, full: bool, away_until: int = 0) -> Sync:
        """Sign and gossip this node's addresses, free space and planned absence, and return that gossip message.

        This does nothing for a command's temporary node, or for a node that is not admitted to the network.
        """
        if not self._config.serving or not self._members.admitted:
            return Sync()
        floor = int(self._clock.now())
        incarnation = await self._on_disk(self._state.next_number, _INCARNATION, floor)
        values = NodeRecord(
            owner=self._config.owner,
            addresses=tuple(addresses)[:16],
            capacity=self._storage.capacity,
            free=free,
            zone=self._config.zone,
            full=full,
            incarnation=incarnation,
            name=self._members.own_name,
        )
        if away_until:
            values = AwayRecord(**asdict(values), away_until=away_until)
        signed = encode_signed(record(self._config.device, self._config.network, values))
        learned = await self._members.learn(records=(signed,))
        self.pass_on(learned, None)
        return learned.news()

    async def spread(self, news: Sync, *, besides: Collection[NodeId] = ()) -> int:
        """Send a gossip update to all connected nodes now, and return how many have saved it.

        A node whose disk hangs or crawls only takes notice of the update, and is not counted. Such nodes, and silent
        servers, are waited for only if no other node has saved the update. `besides` has nodes that get the update in
        another way.
        """
        nodes = [node for node in self._links.connected() if node not in besides]
        outcomes = await concurrently(self._tell_promptly(news, node) for node in nodes)
        if (told := outcomes.count(True)) or besides:
            return told
        passed_over = [node for node, outcome in zip(nodes, outcomes, strict=True) if outcome is None]
        return sum(await concurrently(self._tell(news, node) for node in passed_over))

    async def _tell_promptly(self, news: Sync, node: NodeId) -> bool | None:
        """Send a gossip update to one node; return whether it has saved it, or None if it was passed over."""
        if node not in self._disks.states:
            with suppress(PassedOverError):
                async with self._disks.waiting_for(node, unless=lambda: True):
                    return await self._tell(news, node)
        if node in self._pool.sessions:
            values = (*news.statements, *news.records, *news.heads, *(news.others or ()))
            with suppress_and_log(CapsaError, reason="A node that does not answer counts as cut off."):
                async with self._disks.waiting_for(node, unless=lambda: True, needs_disk=False):
                    await self._links.ask(node, Notice(values[:LIST_MAX]))
        return None

    async def publish(self, statements: Sequence[bytes]) -> int:
        """Send new signed membership records to all connected nodes, and return how many acknowledged them.

        Sessions with revoked nodes are closed first.
        """
        self._end_revoked()
        self._links.changed()
        return await self.spread(Sync(statements=tuple(statements)))

    # --- tasks

    async def run(self) -> None:
        """Ping peers, exchange gossip, forward updates and dial the bootstrap addresses, until cancelled."""
        async with TaskGroup() as group:
            group.create_task(self.prober.run(group, self._on_tick))
            group.create_task(self._exchange_with_new(group))
            group.create_task(self._exchange_with_random())
            group.create_task(self._saver.run())
            group.create_task(self._pass_on_news(group))
            group.create_task(self._dial_bootstrap(group))
            await self._stream_forwarder.run()

    def _on_tick(self) -> None:
        """Check whether the initial sync is complete, and disconnect revoked nodes.

        This runs regularly, because a revocation can also arrive in a handshake, without any gossip message.
        """
        self._look_whether_caught_up()
        self._end_revoked()

    def _look_whether_caught_up(self) -> None:
        if self._members.admitted and self.settled() and self._has_synced_with_connected():
            self._caught_up.set()

    async def _exchange_with_new(self, group: TaskGroup) -> None:
        while True:
            group.create_task(self._exchange(await self._opened.get()))

    async def _exchange_with_random(self) -> None:
        while True:
            await asyncio.sleep(self._timing.sync)
            connected = self._links.connected()
            if connected and self._members.admitted:
                choice = int.from_bytes(self._entropy.take(4), "big") % len(connected)
                await self._exchange(self._pool.sessions[connected[choice]])

    async def _exchange(self, session: Session) -> bool | None:
        """Synchronise the gossip state with a peer, for at most a few rounds; a large difference continues next time.

        Returns whether anything new was received, or None if the peer did not answer.
        """
        news = False
        try:
            reply = await session.call(self._members.gossip.compare(), timeout=self._timing.ask)
            self.prober.heard(session)
            news = await self._take_in(reply.body, session)
            for offer in self._members.gossip.offers(reply.body):
                news = await self._reconcile_shard(offer, session) or news
        except CapsaError as error:
            _log.debug("could not exchange lists of members with %s: %s", session.remote, error.message)
            return None
        finally:
            if session.peer.node not in self._synced_nodes:
                self._synced_nodes.add(session.peer.node)
                self._members.ticks.note_change()
        self._look_whether_caught_up()
        return news

    async def _reconcile_shard(self, say: Sync, session: Session) -> bool:
        """Reconcile a shard of gossip with a peer by exchanging ids and missing values; return if any were new."""
        news = False
        sent: set[bytes] = set()
        for _ in range(_EXCHANGE_ROUNDS):
            reply = await session.call(say, timeout=self._timing.ask)
            self.prober.heard(session)
            news = await self._take_in(reply.body, session) or news
            say = self._members.answer(reply.body)
            blobs = {*say.statements, *say.records, *say.heads, *(say.others or ())}
            if blobs <= sent:
                break
            sent |= blobs
        return news

    async def _take_in(self, sync: Sync, session: Session) -> bool:
        learned = await self._members.absorb(sync)
        self.pass_on(learned, session.peer.node)
        return bool(learned)

    def pass_on(self, learned: Learned, source: NodeId | None) -> None:
        """Queue newly received gossip for forwarding to the connected nodes, except its source."""
        if learned.statements:
            self._end_revoked()
        if learned:
            self._links.changed()
            self._news.put_nowait((learned.news(), source))

    def _end_revoked(self) -> None:
        """Close the sessions with nodes that no longer belong to a member."""
        for node, session in list(self._pool.sessions.items()):
            if self._members.roster.owner_of(node) is None:
                _log.warning("node %s no longer belongs to a member: its session ends", node.hex()[:8])
                session.abort(NotMemberError("This node no longer belongs to a member."))

    async def _pass_on_news(self, group: TaskGroup) -> None:
        while True:
            news, source = await self._news.get()
            for node in self._some_connected():
                if node in self._telling:
                    self._late.add(node)
                elif node != source:
                    self._telling.add(node)
                    group.create_task(self._send_updates(news, node))

    def _some_connected(self) -> list[NodeId]:
        """Return the nodes to forward gossip to: all connected nodes, or a random subset in a large network."""
        connected = self._links.connected()
        if not self._members.table.probing or len(connected) <= FANOUT:
            return connected
        return SeededRandom(self._entropy.take(16)).shuffled(connected)[:FANOUT]

    async def _send_updates(self, news: Sync, node: NodeId) -> None:
        """Send news to a node, then all later news in one exchange, so that none piles up for a slow node."""
        try:
            there = await self._tell(news, node)
            while there and node in self._late:
                self._late.discard(node)
                session = self._pool.sessions.get(node)
                there = session is not None and await self._exchange(session) is not None
        finally:
            self._telling.discard(node)
            self._late.discard(node)

    async def _tell(self, news: Sync, node: NodeId) -> bool:
        """Send a gossip update to one node, and return whether the node acknowledged it."""
        try:
            reply = await self._links.ask(node, news)
            await self._members.absorb(reply)
            return True
        except CapsaError as error:
            _log.debug("news did not reach node %s: %s", node.hex()[:8], error.message)
            if isinstance(error, DeadlineError):
                self._disks.suspect(node)
            return False

    async def _dial_bootstrap(self, group: TaskGroup) -> None:
        """Dial the bootstrap addresses with exponential backoff, for as long as they are needed."""
        while True:
            needed = self._needed_addresses() if self._members.admitted else ()
            for address in needed:
                due, pause = self._retry_at.get(address, (0.0, self._timing.dial_retry))
                if loop_time() >= due:
                    self._retry_at[address] = (loop_time() + pause, min(2 * pause, self._timing.dial_retry_max))
                    group.create_task(self._dial(address))
            await self._members.ticks.wait(min((self._retry_at[address][0] for address in needed), default=math.inf))

    def _needed_addresses(self) -> Sequence[str]:
        """Return the bootstrap addresses that should be dialled now: all of them while no node is connected.

        Members' own addresses are pinged anyway. An address that was given for this run is dialled until its node is
        connected, because that node may be waiting to be admitted.
        """
        sessions = self._pool.sessions
        if not sessions:
            return self._members.bootstrap()
        missing = [one for one in self._config.named if self._answered.get(one) not in sessions]
        return [*missing, *sorted(self._leads)] if self._may_be_partitioned() else missing

    def _may_be_partitioned(self) -> bool:
        """Whether the network may be partitioned: no known member has any of the unanswered bootstrap addresses."""
        if not self._leads or not self._has_synced_with_connected():
            return False
        return all(self._leads.isdisjoint(self._members.addresses(node)) for node in self._members.others())

    async def dial_joiner(self, node: NodeId, addresses: Sequence[str]) -> bool:
        """Dial a node that may wait to be admitted, and cannot reach this one; return whether it is connected then."""
        async with TaskGroup() as group:
            dials = {group.create_task(self._dial(address)) for address in addresses}
            while dials and node not in self._pool.sessions:
                _, dials = await asyncio.wait(dials, return_when=asyncio.FIRST_COMPLETED)
            for dial in dials:
                dial.cancel()
        return node in self._pool.sessions

    async def _dial(self, address: str) -> None:
        try:
            session = await self._pool.meet(address)
            if not session.peer.admitted:
                await self._wait_for_admission(session, address)
                session = await self._pool.meet(address)
            self._answered[address] = session.peer.node
            if session.peer.admitted:
                self._retry_at.pop(address, None)
                if address in self._leads:
                    self._leads.clear()
            else:
                session.close()
        except CapsaError as error:
            # The address is not dialled again, because a revoked device there would keep learning this node's location.
            if isinstance(error, NotMemberError):
                self._leads.discard(address)
            _log.debug("no member of the network answers at %s: %s", address, error.message)
        finally:
            self._untried.discard(address)
            self._members.ticks.note_change()

    async def _wait_for_admission(self, session: Session, address: str) -> None:
        """Wait while a node that is no member's yet asks to be admitted; it ends the session then."""
        self._untried.discard(address)
        _, pause = self._retry_at.get(address, (0.0, self._timing.dial_retry))
        self._retry_at[address] = (loop_time() + JOINER_SECONDS, pause)
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(JOINER_SECONDS):
                    await session.wait_closed()
        finally:
            session.close()
            self._retry_at[address] = (loop_time() + pause, pause)
