"""Exchange catalog heads and votes with a majority of the owner's hosts.

Reads and writes both use *rounds*. A round ends when a quorum of hosts has saved the heads and the vote that this node
had at its start, and this node has theirs.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.core.catalog.heads import Head, SeenHead, VerifiedHeads, newest
from capsa.core.encoding import encode
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX, Done, Sync
from capsa.core.quorum.hosts import NO_HOSTS, HostSet
from capsa.core.quorum.messages import CheckQuorum, ExchangeHeads, OverrideQuorum, Sequences, covers, heads_beyond
from capsa.core.quorum.votes import Vote, find_chosen, merge
from capsa.errors import CapsaError, DeadlineError, RefusedError, UnreachableError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.members.membership import Members
from capsa.node.peers.disks import PeerDisks
from capsa.node.peers.links import Links
from capsa.node.periodic import PeriodicWorker
from capsa.node.quorum.servers import Servers
from capsa.runtime import Signal, TaskGroup
from capsa.suppression import log_suppressed

_log = logging.getLogger(__name__)
_VOTE: Final = "vote"
"""The `state.db` key of this host's vote."""
_VOTE_SIZE_MAX: Final = 256 * 1024
_ATTEMPTS_MAX: Final = 4
"""The number of messages after which an exchange fails, if the two hosts still differ."""


class _Host(Struct):
    """The state of the exchanges with one other host. One exchange runs at a time, and serves all waiting rounds."""

    wanted_round: int = 0
    """The latest round that needs an exchange with the host."""
    ended_round: int = 0
    """The latest round for which an exchange has succeeded or failed."""
    answered_round: int = 0
    """The latest round for which an exchange has succeeded."""
    listed: HostSet = NO_HOSTS
    """The hosts that this host listed in its last message."""
    sequences: Sequences = {}
    """The catalog heads that this host had saved by its last message."""


class Rounds(Component):
    """Makes reads and writes meet a majority of the owner's hosts. Every node answers them, whatever its setting."""

    def __init__(
        self,
        context: NodeContext,
        servers: Servers,
        members: Members,
        links: Links,
        gossiper: Gossiper,
        disks: PeerDisks,
    ) -> None:
        super().__init__(context)
        self._servers = servers
        self._members = members
        self._links = links
        self._gossiper = gossiper
        self._disks = disks
        self.vote = Vote()
        """This host's vote. Change it only with `cast`."""
        self._verified = VerifiedHeads()
        self._round = 0
        self._hosts = defaultdict[NodeId, _Host](_Host)
        self._due = asyncio.Queue[NodeId]()
        self._exchange_ended = Signal()
        self.commit_confirmed: Callable[[], Awaitable[None]] = lambda: asyncio.sleep(0)
        """Commits this node's undecided head once it is confirmed (`capsa.node.members.offers`)."""
        self.handlers: Handlers = {CheckQuorum: self._check, OverrideQuorum: self._override}

    async def open(self) -> None:
        """Load this host's vote from `state.db`."""
        self.vote = await self._load_value(_VOTE, Vote, size_max=_VOTE_SIZE_MAX) or Vote()

    async def run(self) -> None:
        """Run the exchanges that rounds need, and confirm added and removed hosts, until cancelled."""
        async with TaskGroup() as group:
            if self._config.is_server:
                watcher = PeriodicWorker(self._confirm_changes, pause=None, log=_log, failure="hosts not confirmed")
                group.create_task(watcher.run_on(self._members.ticks))
            while True:
                group.create_task(self._exchange_while_wanted(await self._due.get()))

    # --- reads and writes

    async def read_heads(self) -> list[Head]:
        """Return catalog heads that include every acknowledged write, and that a quorum has; or raise `NoQuorumError`.

        The heads of a failed write may be on a single host. They are passed to a quorum before they are returned,
        because a request that finds its change already made succeeds without writing.
        """
        return await self.spread_heads(await self.complete_round())

    async def spread_heads(self, listed: HostSet) -> list[Head]:
        """Return this node's catalog heads once a quorum has them. `listed` is the result of the last round."""
        heads = self._members.own_heads()
        if self._is_on_quorum(self._own_sequences(), listed):
            await self._members.save()
        elif await self.complete_round() == listed and self._servers.may_confirm(listed):
            await self._servers.confirm(listed)
        return heads

    async def publish(self, head: Head) -> None:
        """Wait until a quorum has a committed catalog head, or raise `NoQuorumError`."""
        if not self._is_on_quorum({head.device: head.sequence}, self._servers.listed()):
            await self.complete_round()

    async def count_copies(self, head: Head, *, wanted: int) -> int:
        """Return how many other hosts have a published catalog head.

        A quorum may be fewer hosts than the `wanted` number of copies. Further hosts are then awaited briefly, so that
        a write on a healthy cluster reports all its copies.
        """
        this_round, hosts = self._round, self._servers.others(self._servers.listed())

        def count() -> int:
            return sum(covers(self._hosts[host].sequences, {head.device: head.sequence}) for host in hosts)

        def is_over() -> bool:
            return count() >= wanted or not self._pending(hosts - self._disks.states.keys(), this_round)

        with suppress(TimeoutError):
            async with asyncio.timeout(self._timing.hedge):
                await self._exchange_ended.until(is_over)
        return count()

    # --- votes

    def cast(self, vote: Vote) -> None:
        """Change this host's vote. It is saved before any message or round relies on it."""
        if vote != self.vote:
            self.vote = vote
            self._members.save_soon(_VOTE, encode(vote))

    def is_proposal_committed(self) -> bool:
        """Whether this node's catalog contains the head of the highest proposal, or that proposal has no head."""
        return covers(self._own_sequences(), self._sequence_of(self.vote.proposal.head))

    def _sequence_of(self, signed: bytes) -> Sequences:
        """Return the device and the number of a signed head, or nothing for empty bytes; raise if it is invalid."""
        if not signed:
            return {}
        head = self._verified.parse(signed, self._config.network)
        return {head.device: head.sequence}

    async def learn(self, heads: tuple[bytes, ...]) -> None:
        """Add heads that are chosen, or that another host has committed, to this node's catalog."""
        if heads:
            await self._members.absorb_in_memory(Sync(heads=heads))
        await self.commit_confirmed()

    # --- rounds

    async def complete_round(self, *, needs_all: bool = False) -> HostSet:
        """Exchange with a quorum, and return the hosts that were listed meanwhile; or raise `NoQuorumError`."""
        servers = self._servers
        await self._gossiper.catch_up()
        listed = servers.listed()
        if servers.is_unacquainted() and not needs_all:
            raise servers.explain(set(), listed)
        # Hosts that seem offline are dialled too, but then a request gets its error soon.
        is_hopeful = not needs_all and servers.are_quorum(servers.online(listed), listed)
        first_round = self._round + 1
        with suppress(TimeoutError):
            async with asyncio.timeout(self._timing.ask if is_hopeful or needs_all else self._timing.hedge):
                while not await self._try_round(listed, only_online=is_hopeful, needs_all=needs_all):
                    if not is_hopeful and listed == servers.listed():
                        raise servers.explain(self._answering(first_round, listed), listed)
                    is_hopeful = False
                    listed = servers.listed()
                return listed
        raise servers.explain(self._answering(first_round, listed), listed)

    async def _try_round(self, listed: HostSet, *, only_online: bool, needs_all: bool) -> bool:
        """Run one round; return whether a quorum has answered, and the listed hosts are still the same."""
        servers = self._servers
        self._round += 1
        this_round = self._round
        asked = servers.online(listed) if only_online else servers.others(listed)
        for node in sorted(asked):
            host = self._hosts[node]
            if host.ended_round == host.wanted_round:
                self._due.put_nowait(node)
            host.wanted_round = this_round

        def has_quorum() -> bool:
            return (servers.are_all if needs_all else servers.are_quorum)(self._answering(this_round, listed), listed)

        await self._exchange_ended.until(lambda: has_quorum() or not self._pending(asked, this_round))
        is_complete, have_all_answered = has_quorum(), servers.are_all(self._answering(this_round, listed), listed)
        # This node is a part of the quorum, so it must have saved what it has received.
        await self._members.save()
        if listed != servers.listed():
            return False
        if have_all_answered:
            await servers.note_caught_up()
        return is_complete

    def _pending(self, nodes: Iterable[NodeId], this_round: int) -> bool:
        """Whether an exchange with any of these hosts is still running or waiting for a round."""
        hosts = (self._hosts[node] for node in nodes)
        return any(host.ended_round < min(this_round, host.wanted_round) for host in hosts)

    def _answering(self, this_round: int, listed: HostSet) -> set[bytes]:
        """Return the other hosts that have answered since a round began, and that list the same hosts."""
        return {node for node, host in self._agreeing(listed) if host.answered_round >= this_round}

    def _is_on_quorum(self, sequences: Sequences, listed: HostSet) -> bool:
        """Whether the listed hosts are confirmed, and their last messages show that a quorum has these heads."""
        having = {node for node, host in self._agreeing(listed) if covers(host.sequences, sequences)}
        return listed == self._servers.confirmed and self._servers.are_quorum(having, listed)

    def _agreeing(self, listed: HostSet) -> list[tuple[NodeId, _Host]]:
        return [(node, host) for node, host in self._hosts.items() if host.listed == listed]

    # --- exchanges

    async def _exchange_while_wanted(self, node: NodeId) -> None:
        host = self._hosts[node]
        while host.ended_round < host.wanted_round:
            this_round = host.wanted_round
            try:
                if await self._exchange(node):
                    host.answered_round = this_round
            except CapsaError as error:
                log_suppressed(error, reason="The round counts the host as silent.")
                if isinstance(error, DeadlineError):
                    self._disks.suspect(node)
            host.ended_round = this_round
            self._exchange_ended.fire()

    async def _exchange(self, node: NodeId) -> bool:
        """Exchange with a host; return whether each has the other's heads and vote, and both list the same hosts."""
        needed, vote = self._own_sequences(), self.vote
        for _ in range(_ATTEMPTS_MAX):
            reply = await self._links.ask(node, await self._compose(self._hosts[node].sequences))
            has_theirs = await self._take_in(node, reply)
            has_vote = reply.vote is None or merge(reply.vote, vote) == reply.vote
            if reply.listed != self._servers.listed():
                # One side has not heard of an added or revoked computer yet.
                await self._gossiper.sync_with(node)
            elif has_theirs and has_vote and covers(reply.sequence_by_device, needed):
                return True
        return False

    async def answer(self, session: Session, message: ExchangeHeads, payload: memoryview) -> Answer:
        """Save another host's catalog heads and vote, and reply with this host's vote and the heads that it lacks."""
        if self._members.roster.owner_of(session.peer.node) != self._config.owner:
            raise RefusedError("Only the hosts of one owner form a quorum.")
        await self._take_in(session.peer.node, message)
        if message.vote is None and self._config.node in self._servers.restored:
            raise UnreachableError("This host was restored from a backup, and has not caught up yet.")
        return await self._compose(message.sequence_by_device), ()

    async def _compose(self, theirs: Sequences) -> ExchangeHeads:
        """Describe this node's hosts, heads and vote as they are at one moment, and wait until all of that is saved."""
        heads, servers = self._newest_heads(), self._servers
        if len(heads) > LIST_MAX:
            raise RefusedError(f"A quorum is possible with the catalogs of at most {LIST_MAX} computers.")
        message = ExchangeHeads(
            servers.listed(),
            servers.confirmed,
            tuple(SeenHead(head.device, head.sequence) for head in heads),
            heads_beyond(heads, theirs),
            self.vote,
            is_restored=self._config.node in servers.restored,
        )
        await self._members.save()
        return message

    async def _take_in(self, node: NodeId, message: ExchangeHeads) -> bool:
        """Take in another host's message, and return whether this node now has all its heads and its vote."""
        await self.learn(message.heads)
        host = self._hosts[node]
        host.listed = message.listed
        host.sequences = message.sequence_by_device
        # Other hosts may have a head that this node has withdrawn, and that it therefore never takes.
        if not covers({**self._own_sequences(), **self._sequence_of(self._members.offers.withdrawn)}, host.sequences):
            return False
        theirs = message.vote or Vote()
        # An invalid head is refused here, before it is saved.
        self._sequence_of(theirs.proposal.head)
        self.cast(merge(self.vote, theirs))
        await self._servers.hear(node, message)
        # Two of three hosts are a majority, so the receiver of a proposal need not be told that it is chosen.
        if (chosen := find_chosen(self.vote, theirs)) and not self.is_proposal_committed():
            listed = self._servers.listed()
            if message.listed == listed and not self._servers.restored and self._servers.are_quorum({node}, listed):
                await self.learn((chosen,))
        return True

    def _newest_heads(self) -> Collection[Head]:
        return newest(head for head in self._members.gossip.heads() if head.owner == self._config.owner).values()

    def _own_sequences(self) -> Sequences:
        return {head.device: head.sequence for head in self._newest_heads()}

    # --- adding and removing hosts

    async def _confirm_changes(self) -> None:
        """Confirm a change of the hosts without waiting for a request, so that the next change can follow."""
        if self._servers.awaits_round():
            if self._config.node in self._servers.restored:
                await self.complete_round(needs_all=True)
            await self.read_heads()

    async def _check(self, session: Session, message: CheckQuorum, payload: memoryview) -> Answer:
        await self._gossiper.catch_up()
        if (fault := self._servers.find_fault(set(message.without))) is not None:
            raise fault
        return Done(), ()

    async def _override(self, session: Session, message: OverrideQuorum, payload: memoryview) -> Answer:
        """Collect the heads of all remaining hosts, pass them to all, and confirm these hosts."""
        listed = await self.complete_round(needs_all=True)
        if await self.complete_round(needs_all=True) == listed:
            await self._servers.confirm(listed)
        # This round tells the other hosts, or fails if the hosts have changed again meanwhile.
        await self.complete_round()
        return Done(), ()
