"""Exchange catalog heads with a majority of the owner's hosts, for the setting `consistency = "quorum"`.

Reads and writes both use *rounds*. A round ends when a quorum of hosts has saved the heads that this node had at its
start, and this node has theirs. `capsa.core.gossip.quorum` decides what a quorum is.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from collections.abc import Collection, Iterable, Set
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.core.catalog.heads import Head, SeenHead, newest
from capsa.core.gossip.quorum import (
    NO_HOSTS,
    CheckQuorum,
    ExchangeHeads,
    HostSet,
    OverrideQuorum,
    Sequences,
    advise_on_eventual_consistency,
    advise_on_missing_quorum,
    covers,
    describe_missing_quorum,
    heads_beyond,
    is_quorum,
)
from capsa.core.ids import NodeId
from capsa.core.members.features import NEEDS_QUORUM
from capsa.core.messages import LIST_MAX, Done, Sync
from capsa.core.peers.failure_detector import NodeState
from capsa.core.text.quantities import join
from capsa.errors import CapsaError, DeadlineError, DiskError, NoQuorumError, NoSpaceError, RefusedError
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.members.membership import Members
from capsa.node.members.node_lists import name_nodes
from capsa.node.peers.disks import PeerDisks
from capsa.node.peers.links import Links, supports
from capsa.node.periodic import PeriodicWorker
from capsa.runtime import Signal, TaskGroup
from capsa.suppression import log_suppressed, suppress_and_log

_log = logging.getLogger(__name__)
_CONFIRMED: Final = "confirmed hosts"
"""The `state.db` key of the confirmed hosts."""
_CONFIRMED_SIZE_MAX: Final = 64 * 1024
_ATTEMPTS_MAX: Final = 4
"""The number of messages after which an exchange fails, if the two hosts still differ."""
_NAMED_MAX: Final = 8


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


class Quorum(Component):
    """Makes reads and writes meet a majority of the owner's hosts. Every node answers them, whatever its setting."""

    def __init__(
        self, context: NodeContext, pool: Pool, members: Members, links: Links, gossiper: Gossiper, disks: PeerDisks
    ) -> None:
        super().__init__(context)
        self._pool = pool
        self._members = members
        self._links = links
        self._gossiper = gossiper
        self._disks = disks
        self._confirmed = NO_HOSTS
        self._round = 0
        self._hosts = defaultdict[NodeId, _Host](_Host)
        self._due = asyncio.Queue[NodeId]()
        self._exchange_ended = Signal()
        self.handlers: Handlers = {CheckQuorum: self._check, OverrideQuorum: self._override}

    async def open(self) -> None:
        """Load the confirmed hosts from `state.db`."""
        self._confirmed = await self._load_value(_CONFIRMED, HostSet, size_max=_CONFIRMED_SIZE_MAX) or NO_HOSTS

    async def run(self) -> None:
        """Run the exchanges that rounds need, and confirm added and removed hosts, until cancelled."""
        async with TaskGroup() as group:
            if self._config.needs_quorum:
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
        listed = await self._complete_round()
        heads, sequences = self._members.own_heads(), self._own_sequences()
        if listed == self._confirmed and self._is_on_quorum(sequences, listed):
            await self._members.save()
        elif await self._complete_round() == listed:
            await self._confirm(listed)
        return heads

    def other_hosts(self) -> set[NodeId]:
        """Return the owner's other hosts."""
        return self._members.other_computers()

    async def publish(self, head: Head, *, wanted: int) -> int:
        """Send a committed catalog head to the other hosts, and return how many have it; or raise `NoQuorumError`.

        A quorum may be fewer hosts than the `wanted` number of copies. Further hosts are then awaited briefly, so that
        a write on a healthy cluster reports all its copies.
        """
        await self._complete_round()
        this_round, hosts = self._round, self.other_hosts()

        def count() -> int:
            return sum(covers(self._hosts[host].sequences, {head.device: head.sequence}) for host in hosts)

        def is_over() -> bool:
            return count() >= wanted or not self._pending(hosts - self._disks.states.keys(), this_round)

        with suppress(TimeoutError):
            async with asyncio.timeout(self._timing.hedge):
                await self._exchange_ended.until(is_over)
        return count()

    def find_fault(self, without: Set[bytes] = frozenset()) -> NoQuorumError | None:
        """Return why the hosts that are online are no quorum; None if they are one, or if none is required.

        `without` has computers that are about to be revoked.
        """
        if not self._config.needs_quorum:
            return None
        if self._is_unacquainted():
            return _unacquainted()
        listed = self._list_hosts().without(without)
        answering = self._online_hosts(listed)
        return None if is_quorum(answering, listed, self._confirmed) else self._error(answering, listed)

    def find_exempt_hosts(self) -> set[NodeId]:
        """Return the hosts that require no quorum although another host does, among this host and those connected."""
        hosts, sessions = self.other_hosts(), self._pool.sessions
        requires = {node: supports(sessions[node], NEEDS_QUORUM) for node in hosts & sessions.keys()}
        requires[self._config.node] = self._config.needs_quorum
        return {node for node in requires if not requires[node]} if any(requires.values()) else set()

    # --- rounds

    async def _complete_round(self, *, needs_all: bool = False) -> HostSet:
        """Exchange heads with a quorum, and return the hosts that were listed meanwhile; or raise `NoQuorumError`."""
        await self._gossiper.catch_up()
        if self._is_unacquainted() and not needs_all:
            raise _unacquainted()
        listed = self._list_hosts()
        # Hosts that seem offline are dialled too, but then a request gets its error soon.
        is_hopeful = not needs_all and is_quorum(self._online_hosts(listed), listed, self._confirmed)
        first_round = self._round + 1
        with suppress(TimeoutError):
            async with asyncio.timeout(self._timing.ask if is_hopeful or needs_all else self._timing.hedge):
                while not await self._try_round(listed, only_online=is_hopeful, needs_all=needs_all):
                    if not is_hopeful and listed == self._list_hosts():
                        raise self._error(self._answering(first_round, listed), listed)
                    is_hopeful = False
                    listed = self._list_hosts()
                return listed
        raise self._error(self._answering(first_round, listed), listed)

    async def _try_round(self, listed: HostSet, *, only_online: bool, needs_all: bool) -> bool:
        """Run one round; return whether a quorum has answered, and the listed hosts are still the same."""
        self._round += 1
        this_round = self._round
        asked = {NodeId(host) for host in (self._online_hosts(listed) if only_online else listed.hosts)}
        asked.discard(self._config.node)
        for node in sorted(asked):
            host = self._hosts[node]
            if host.ended_round == host.wanted_round:
                self._due.put_nowait(node)
            host.wanted_round = this_round

        def has_quorum() -> bool:
            return is_quorum(self._answering(this_round, listed), listed, NO_HOSTS if needs_all else self._confirmed)

        await self._exchange_ended.until(lambda: has_quorum() or not self._pending(asked, this_round))
        # This node is a part of the quorum, so it must have saved what it has received.
        await self._members.save()
        return has_quorum() and listed == self._list_hosts()

    def _pending(self, nodes: Iterable[NodeId], this_round: int) -> bool:
        """Whether an exchange with any of these hosts is still running or waiting for a round."""
        hosts = (self._hosts[node] for node in nodes)
        return any(host.ended_round < min(this_round, host.wanted_round) for host in hosts)

    def _answering(self, this_round: int, listed: HostSet) -> set[bytes]:
        """Return this node, and the hosts that have answered since a round began and that list the same hosts."""
        return self._with_self(node for node, host in self._agreeing(listed) if host.answered_round >= this_round)

    def _is_on_quorum(self, sequences: Sequences, listed: HostSet) -> bool:
        """Whether the hosts' last messages show that a quorum has these catalog heads."""
        having = self._with_self(node for node, host in self._agreeing(listed) if covers(host.sequences, sequences))
        return is_quorum(having, listed, self._confirmed)

    def _agreeing(self, listed: HostSet) -> list[tuple[NodeId, _Host]]:
        return [(node, host) for node, host in self._hosts.items() if host.listed == listed]

    def _with_self(self, nodes: Iterable[bytes]) -> set[bytes]:
        return {*nodes, self._config.node} if self._members.admitted else set(nodes)

    def _online_hosts(self, listed: HostSet) -> set[bytes]:
        """Return the listed hosts that answer pings."""
        alive = {view.node for view in self._members.views() if view.state is NodeState.ALIVE}
        online = self._with_self(alive.intersection(self._links.within_reach()))
        return online.intersection(listed.hosts)

    def _error(self, answering: Set[bytes], listed: HostSet) -> NoQuorumError:
        if not self._members.admitted or self._pool.is_shut_out:
            return NoQuorumError(
                "There is no quorum: the other hosts do not accept this host.", advise_on_eventual_consistency()
            )
        silent = name_nodes(self._members, (NodeId(host) for host in listed.hosts if host not in answering))
        names = sorted(one.called for one in silent)[:_NAMED_MAX]
        message = describe_missing_quorum(join(names) if names else "", is_first=not self._confirmed.hosts)
        return NoQuorumError(message, advise_on_missing_quorum())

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
        """Exchange heads with a host; return whether each side now has the other's, and both list the same hosts."""
        needed = self._own_sequences()
        for _ in range(_ATTEMPTS_MAX):
            reply = await self._links.ask(node, await self._compose(self._hosts[node].sequences))
            await self._take_in(node, reply)
            theirs = reply.sequence_by_device
            if covers(theirs, needed) and covers(self._own_sequences(), theirs) and reply.listed == self._list_hosts():
                return True
            # One side has not heard of an added or revoked computer yet.
            await self._gossiper.sync_with(node)
        return False

    async def answer(self, session: Session, message: ExchangeHeads, payload: memoryview) -> Answer:
        """Save another host's catalog heads, and reply with those that it lacks."""
        if self._members.roster.owner_of(session.peer.node) != self._config.owner:
            raise RefusedError("Only the hosts of one owner form a quorum.")
        await self._take_in(session.peer.node, message)
        return await self._compose(message.sequence_by_device), ()

    async def _compose(self, theirs: Sequences) -> ExchangeHeads:
        """Describe this node's hosts and heads as they are at one moment, and wait until all of that is saved."""
        heads = self._newest_heads()
        if len(heads) > LIST_MAX:
            raise RefusedError(f"A quorum is possible with the catalogs of at most {LIST_MAX} computers.")
        sequences = tuple(SeenHead(head.device, head.sequence) for head in heads)
        message = ExchangeHeads(self._list_hosts(), self._confirmed, sequences, heads_beyond(heads, theirs))
        await self._members.save()
        return message

    async def _take_in(self, node: NodeId, message: ExchangeHeads) -> None:
        if message.heads:
            await self._members.absorb_in_memory(Sync(heads=message.heads))
        host = self._hosts[node]
        host.listed = message.listed
        host.sequences = message.sequence_by_device
        if message.listed == self._list_hosts() and message.confirmed.follows(self._confirmed):
            await self._confirm(message.confirmed)

    def _newest_heads(self) -> Collection[Head]:
        return newest(head for head in self._members.gossip.heads() if head.owner == self._config.owner).values()

    def _own_sequences(self) -> Sequences:
        return {head.device: head.sequence for head in self._newest_heads()}

    # --- adding and removing hosts

    def _list_hosts(self) -> HostSet:
        records = self._members.records_by_node()
        hosts = sorted(node for node, record in records.items() if record.values.owner == self._config.owner)
        return HostSet(tuple(hosts), len(self._members.revoked_devices()))

    def _is_unacquainted(self) -> bool:
        """Whether this node has joined a network, but knows none of its nodes, as after the loss of `state.db`.

        It would take itself for the owner's only host.
        """
        return self._confirmed == NO_HOSTS and not self._members.others() and bool(self._members.bootstrap())

    async def _confirm(self, hosts: HostSet) -> None:
        """Count on these hosts alone from now on, because a majority of them has the heads of the former hosts."""
        if hosts == self._confirmed or self._confirmed.follows(hosts):
            return
        self._confirmed = hosts
        with suppress_and_log(NoSpaceError, DiskError, reason="After a restart, the other hosts report the change."):
            await self._save_value(_CONFIRMED, hosts)

    async def _confirm_changes(self) -> None:
        """Confirm a change of the hosts without waiting for a request, so that the next change can follow."""
        if self._list_hosts() != self._confirmed and self.find_fault() is None:
            await self.read_heads()

    async def _check(self, session: Session, message: CheckQuorum, payload: memoryview) -> Answer:
        await self._gossiper.catch_up()
        if (fault := self.find_fault(set(message.without))) is not None:
            raise fault
        return Done(), ()

    async def _override(self, session: Session, message: OverrideQuorum, payload: memoryview) -> Answer:
        """Collect the heads of all remaining hosts, pass them to all, and confirm these hosts."""
        listed = await self._complete_round(needs_all=True)
        if await self._complete_round(needs_all=True) == listed:
            await self._confirm(listed)
        # This round tells the other hosts, or fails if the hosts have changed again meanwhile.
        await self._complete_round()
        return Done(), ()


def _unacquainted() -> NoQuorumError:
    return NoQuorumError(
        "There is no quorum: this host has not learned yet which other hosts exist.",
        advise_on_missing_quorum(),
    )
