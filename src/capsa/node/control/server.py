"""Dispatch the requests on `control.sock` to their handlers, and handle greetings, block reads and shutdown."""

from __future__ import annotations

import asyncio
from weakref import WeakSet

from capsa.advice import advise
from capsa.core.control import commands as c
from capsa.core.control.adjustments import DescribeRouter, RouterReport
from capsa.core.control.catalog import FetchRemoteBlock
from capsa.core.control.changes import CHANGING, needs_valid_settings
from capsa.core.control.status import DescribeStanding, Standing
from capsa.core.control.targets import (
    DescribeWaits,
    Waits,
)
from capsa.core.control.visits import FetchOnline
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import Done, Got, Message
from capsa.core.peers.failure_detector import NodeState
from capsa.core.peers.port_mapping import WORDS, Outcome
from capsa.errors import DiskError, NotFoundError, RefusedError, UnknownKindError, UnreachableError, UsageError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.net.throttle import RateLimit
from capsa.node.blocks.fetcher import NO_CLAIM, FetchPacer
from capsa.node.context import Component, NodeContext
from capsa.node.control.adjustments import AdjustmentHandlers
from capsa.node.control.bin import BinHandlers
from capsa.node.control.catalog import CatalogHandlers
from capsa.node.control.claims import ClaimHandlers
from capsa.node.control.departure import DepartureHandlers
from capsa.node.control.grades import GradeHandlers
from capsa.node.control.keyring import KeyringHandlers
from capsa.node.control.last_copies import LastCopyHandlers
from capsa.node.control.lifecycle import LifecycleHandlers
from capsa.node.control.members import MemberHandlers
from capsa.node.control.packs import PackHandlers
from capsa.node.control.puts import PutHandlers
from capsa.node.control.status import StatusHandlers
from capsa.node.control.target_drill import TargetDrillHandlers
from capsa.node.control.targets import TargetBinHandlers, TargetHandlers
from capsa.node.control.verification import Verifier
from capsa.node.control.visits import VisitHandlers
from capsa.node.copies.stack import ReplicationStack
from capsa.node.disk_watch import DiskWatch
from capsa.node.maintenance import Maintenance
from capsa.node.peer_handlers import several
from capsa.node.peer_stack import PeerStack
from capsa.node.store.outages import OFFLINE_HINT
from capsa.node.targets.keeper import TargetKeeper


class Shutdown:
    """A signal that the owner has asked the node to stop or restart. The code that runs the node waits for it."""

    def __init__(self) -> None:
        self._asked = asyncio.Event()
        self._again = False

    def ask(self, *, again: bool) -> None:
        """Request a shutdown, or a restart if `again` is true. Only the first request counts."""
        if not self._asked.is_set():
            self._again = again
            self._asked.set()

    @property
    def is_asked(self) -> bool:
        return self._asked.is_set()

    def check(self) -> None:
        """Raise `UnreachableError` if a shutdown was requested, so that a new command waits for the next node."""
        if self.is_asked:
            raise UnreachableError("This node is stopping.")

    async def asked(self) -> bool:
        """Wait until the owner asks the node to shut down; return whether the node should then restart."""
        await self._asked.wait()
        return self._again


class CommandHandlers(Component):
    """Dispatches the requests of local commands.

    Any process that can open the control socket is trusted as the owner.
    """

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        targets: TargetKeeper,
        shutdown: Shutdown,
        upload: RateLimit | None,
        disk_watch: DiskWatch,
    ) -> None:
        super().__init__(context)
        self._shutdown = shutdown
        self._disk_watch = disk_watch
        self._greeted = WeakSet[Session]()
        self._peers = peers
        self._fetcher = replication.fetcher
        self._placement = replication.placement
        self._pacer = FetchPacer()
        self.was_asked_to_change = False
        """Whether any command has sent a modifying request since the node started."""
        self._catalog = CatalogHandlers(context, peers, replication, maintenance.replaced_pages, targets)
        self._puts = PutHandlers(context, peers, replication, maintenance, targets)
        self._departure = DepartureHandlers(context, peers, replication)
        self._transfers = replication.transfers
        self._targets = TargetHandlers(context, targets)
        self._handlers: Handlers = {
            c.Greet: self._greet,
            c.End: self._end,
            DescribeStanding: self._describe_standing,
            DescribeWaits: self._describe_waits,
            c.Fetch: self._fetch,
            FetchRemoteBlock: self._fetch_elsewhere,
            FetchOnline: self._fetch_online,
            c.FetchSeveral: self._fetch_several,
            **self._catalog.handlers,
            **self._puts.handlers,
            **self._departure.handlers,
            **AdjustmentHandlers(context, peers, replication, upload).handlers,
            **BinHandlers(context, peers, replication, maintenance, targets).handlers,
            **ClaimHandlers(context, peers, replication).handlers,
            **KeyringHandlers(context).handlers,
            **LastCopyHandlers(context, peers, replication).handlers,
            **LifecycleHandlers(context, peers).handlers,
            **MemberHandlers(context, peers, replication.auditor).handlers,
            **PackHandlers(context).handlers,
            **GradeHandlers(context, peers, replication, maintenance, self._catalog, targets).handlers,
            **StatusHandlers(context, peers, replication, maintenance, self._departure).handlers,
            **Verifier(context, peers, replication, targets).handlers,
            **VisitHandlers(context, peers).handlers,
            **self._targets.handlers,
            **TargetBinHandlers(targets).handlers,
            **TargetDrillHandlers(context, targets).handlers,
            **peers.publications.handlers,
            **peers.rounds.handlers,
            **(peers.mapper.handlers if peers.mapper else {DescribeRouter: self._describe_unused_router}),
            **maintenance.collector.handlers,
            **replication.rebalancer.handlers,
            **replication.offloader.handlers,
            **replication.inheritance_search.handlers,
        }
        self.requests = tuple(self._handlers)
        """The types of all requests that `handle` answers."""

    async def handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        """Answer one command; raises a `CapsaError`, which becomes the typed reply."""
        handler = self._handlers.get(type(message))
        if handler is None:
            raise UnknownKindError("This node does not know that request.")
        if self._config.settings_error and needs_valid_settings(message):
            raise UsageError(self._config.settings_error, "Correct the file, and start the program again.")
        if type(message) in CHANGING:
            self._peers.duplicates.check_no_duplicate()
            self._departure.check_not_departed()
            if self._config.read_only:
                raise DiskError(
                    "The data directory's disk is mounted read-only: files can be listed and read, but not stored.",
                    "Mount it for writing again. The system log shows whether the disk failed.",
                )
            self.was_asked_to_change = True
            self._targets.note_writing(session)
        return await handler(session, message, payload)

    def closed(self, session: Session) -> None:
        """Release the locks and jobs of a command whose session has ended."""
        self._catalog.closed(session)
        self._storage.heads_in_use.closed(session)
        self._puts.closed(session)
        self._targets.closed(session)

    async def _greet(self, session: Session, message: c.Greet, payload: memoryview) -> Answer:
        # The gateways greet again every few seconds, also while they finish their requests in a stopping node.
        if session not in self._greeted:
            self._shutdown.check()
            self._greeted.add(session)
            self._targets.opened()
        if message.large:
            session.channel.agree(large=True)
        roster = self._peers.members.roster
        admitted = roster.is_member(self._config.owner)
        refusal, rule = self._peers.admissions.refusal, roster.copy_rule(self._config.owner)
        return c.Greeted(
            network=self._config.network,
            owner=self._config.owner,
            node=self._config.node,
            copies=rule.usual,
            raised_by=rule.usual - rule.lowest,
            lowered=rule.lowered,
            admitted=admitted,
            members=1 + len(self._peers.members.others()),
            settled=admitted and self._peers.gossiper.settled(),
            refusal=refusal.message if refusal and not admitted else "",
            serving=self._config.serving,
            version=self._config.version,
            large=True,
            shut_out=self._peers.members.admitted and self._peers.pool.is_shut_out,
            outdated=self._peers.outdated.named(),
        ), ()

    async def _end(self, session: Session, message: c.End, payload: memoryview) -> Answer:
        if not self._config.serving:
            raise RefusedError("The node is not running.", advise("Start one with `capsa up`."))
        self._shutdown.ask(again=message.again)
        return Done(), ()

    async def _describe_standing(self, session: Session, message: DescribeStanding, payload: memoryview) -> Answer:
        members, gossiper = self._peers.members, self._peers.gossiper
        if message.wait and not gossiper.is_caught_up and members.other_computers():
            await gossiper.catch_up()
        is_expelled = (
            self._peers.pool.is_shut_out if members.admitted else members.roster.was_admitted(self._config.node)
        )
        if message.brief:
            return Standing(is_expelled=is_expelled), ()
        record = members.record(self._config.node)
        with_space = self._placement.takers() - self._peers.disks.states.keys()
        return Standing(
            is_stopping=self._shutdown.is_asked,
            is_expelled=is_expelled,
            has_bad_disk=self._storage.segments.failure is not None or self._disk_watch.is_hung,
            is_caught_up=members.admitted and gossiper.is_caught_up,
            other_hosts=len(members.other_computers()),
            alive_nodes=sum(view.state is NodeState.ALIVE for view in members.views()),
            lacks_quorum=self._peers.servers.find_fault() is not None,
            # Hosts that run full together would otherwise all rely on each other until their announcements arrive.
            is_full=self._storage.store.full and record is not None and record.full,
            servers_with_space=len(with_space & self._peers.other_servers()),
            nodes_with_space=len(with_space),
            wants_copies=self._storage.own_rule.usual > 0,
        ), ()

    async def _describe_unused_router(self, session: Session, message: DescribeRouter, payload: memoryview) -> Answer:
        """Answer for a node that never asks the router, such as a command's temporary node."""
        return RouterReport((), self._config.public_host, *WORDS[Outcome.OFF]), ()

    async def _describe_waits(self, session: Session, message: DescribeWaits, payload: memoryview) -> Answer:
        targets = self._targets.waits()
        is_transferring = targets.is_transferring or self._transfers.has_blocks_under_way(but=self._config.node)
        return Waits(is_transferring, targets.silent), ()

    async def _fetch(self, session: Session, message: c.Fetch, payload: memoryview) -> Answer:
        block, among = BlockId(message.id), self._peers.links.reachable() if message.skips_gone else None
        async with self._pacer.fetching(message.size):
            try:
                claim = ClaimId(message.claim or NO_CLAIM)
                found = await self._fetcher.fetch(block, keep=message.keep, claim=claim, size=message.size, among=among)
                return Got(), (found,)
            except NotFoundError as error:
                raise self._targets.explain_missing(error) from None
            except (DiskError, UnreachableError) as error:
                error.advice = OFFLINE_HINT if self._peers.pool.suspension else error.advice
                raise

    async def _fetch_elsewhere(self, session: Session, message: FetchRemoteBlock, payload: memoryview) -> Answer:
        async with self._pacer.fetching(message.size):
            # Only reachable nodes are asked, because otherwise every block would wait for the offline nodes.
            near = set(self._peers.links.within_reach())
            found = await self._fetcher.fetch_remote(BlockId(message.id), message.size, among=near, or_targets=False)
            return Got(), (found,)

    async def _fetch_online(self, session: Session, message: FetchOnline, payload: memoryview) -> Answer:
        async with self._pacer.fetching(message.size):
            online = set(self._peers.links.within_reach())
            return Got(), (await self._fetcher.fetch(BlockId(message.id), size=message.size, among=online),)

    async def _fetch_several(self, session: Session, message: c.FetchSeveral, payload: memoryview) -> Answer:
        blocks = [BlockId(block) for block in message.ids]
        if not message.sizes:
            return several(await self._fetcher.fetch_several(blocks))
        async with self._pacer.fetching(sum(message.sizes)):
            return several(await self._fetcher.fetch_run(dict(zip(blocks, message.sizes, strict=False))))
