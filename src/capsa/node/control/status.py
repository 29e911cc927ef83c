"""Answer what commands ask about this node and its network: the messages of `capsa.core.control.status`."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from msgspec.structs import astuple, replace

from capsa.core.control import status as q
from capsa.core.copies.grades import ShortLine
from capsa.core.copies.holder_status import SILENT, HolderStatus
from capsa.core.ids import BlockId, NodeId
from capsa.core.members.named_nodes import AwayLine
from capsa.core.messages import LIST_MAX
from capsa.core.store.owner_limits import is_reached
from capsa.errors import CapsaError, DiskError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.control.departure import DepartureHandlers
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.members.node_lists import (
    contacts,
    name_nodes,
    name_silent,
    name_slowed,
    other_lines,
    page_of,
    peer_lines,
)
from capsa.node.peer_stack import PeerStack
from capsa.node.state.tables import REFILLING
from capsa.node.store.outages import OFFLINE_HINT
from capsa.stores.base import StoreStats

_FAILURE_SIZE_MAX: Final = 1024


class StatusHandlers(Component):
    """Handles the control requests that query the status of the node and its peers."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        departure: DepartureHandlers,
    ) -> None:
        super().__init__(context)
        self._peers = peers
        self._replication = replication
        self._maintenance = maintenance
        self._departure = departure
        self.handlers: Handlers = {
            q.Status: self._status,
            q.MaintenanceStatus: self._describe_maintenance,
            q.Unfinished: self._unfinished,
            q.Examine: self._examine,
            q.Probe: self._probe,
            q.ProbeAddresses: self._find_routes,
            q.Peers: self._list_peers,
            q.Contacts: self._contacts,
            q.Transfers: self._transfers,
            q.Holders: self._holders,
            q.Balance: self._balance,
        }

    # --- this node

    async def _status(self, session: Session, message: q.Status, payload: memoryview) -> Answer:
        peers, storage = self._peers, self._storage
        stats, damaged, failure = await self._store_statistics()
        repairs = (self._replication.replicator.progress, self._replication.orphans.progress)
        blocks = await self._on_disk(self._state.copies.holders)
        lines = other_lines(peers.members, self._config.node)
        states = [line.state for line in lines]
        holders = self._counted_holders(blocks)
        without_bin = peers.features.without_bin(holders)
        if storage.bucket is not None:
            failure = failure or storage.bucket.read_failure
        return q.StatusReply(
            admitted=peers.members.roster.is_member(self._config.owner),
            blocks=stats.blocks,
            size_bytes=stats.size_bytes,
            alive=states.count("alive"),
            suspect=states.count("suspect"),
            gone=states.count("gone"),
            underreplicated=await self._replication.writers.count_lacking_claims(),
            reachable=peers.reachability.state(),
            listening=tuple(peers.listeners.addresses()),
            damaged=damaged,
            serving=self._config.serving,
            alarms=len(peers.members.alarms()),
            forks=len(peers.members.open_forks()),
            duplicate=peers.duplicates.found,
            full=await storage.is_full(),
            failure=failure.message[:_FAILURE_SIZE_MAX] if failure else "",
            outdated=peers.outdated.named(),
            away=self._away(blocks),
            repair_size=sum(repair.left for repair in repairs),
            repair_seconds=max(repair.remaining_s for repair in repairs),
            distrusted=name_nodes(peers.members, peers.reputations.distrusted),
            missed=peers.reputations.missed,
            vanished=peers.liveness.vanished().nodes,
            refusing=name_nodes(peers.members, await self._without_space()),
            holders=name_nodes(peers.members, holders, people=True),
            left=self._departure.left,
            slowed=name_slowed(peers.members),
            announced=sum(line.away_until > 0 for line in lines if line.state != "alive"),
            joining=peers.members.chain.own.unsettled,
            joined=peers.members.chain.own.joined,
            shut_out=peers.members.admitted and peers.pool.is_shut_out,
            flooding=tuple(peers.members.flooding()[:LIST_MAX]),
            bin_days=self._timing.bin_days,
            shortest_bin=peers.features.shortest_bin(set(holders) - without_bin),
            bucket=await self._describe_bucket(failure),
            stalled=name_nodes(peers.members, peers.disks.stalled()),
            quorum_fault=fault.message if (fault := peers.servers.find_fault()) else "",
            exempt_hosts=name_nodes(peers.members, peers.servers.find_exempt()),
            unupgraded_hosts=name_nodes(peers.members, peers.servers.find_outdated()),
            full_nodes=name_nodes(
                peers.members, self._replication.placement.full() | self._replication.sender.refusing()
            ),
            lacks_holder=self._lacks_holder(),
            has_own_bin=self._timing.own_bin is None,
            holders_without_bin=name_nodes(peers.members, without_bin),
            binned_size=stats.binned_size_bytes,
            disk=q.DiskSpace(storage.store.free, storage.store.total) if storage.bucket is None else None,
        ), ()

    def _lacks_holder(self) -> bool:
        """Whether this node is a server whose writes need a copy on another node, and no node takes one."""
        is_serving = self._config.is_server and self._config.serving
        needs_holder = self._storage.own_rule.usual > 0 and bool(self._peers.members.others())
        return is_serving and needs_holder and not self._replication.sender.takers()

    async def _without_space(self) -> set[NodeId]:
        """Return the nodes that refused blocks for lack of space; also the full ones, if too few others take copies."""
        refusing, placement = self._replication.sender.refusing(), self._replication.placement
        if not (full := placement.full()):
            return refusing
        lines = await self._on_disk(self._state.copies.under_replicated_lines, self._storage.own_rule)
        wanted_elsewhere = max((wanted - 1 for _, wanted, *_ in lines), default=0)
        return refusing | full if len(placement.takers() - refusing) < wanted_elsewhere else refusing

    async def _describe_bucket(self, failure: CapsaError | None) -> q.BucketLine | None:
        if (bucket := self._storage.bucket) is None:
            return None
        size, remedy = 0, failure.hint if failure else ""
        # If the bucket cannot be read, its size stays 0, and the status reports the failure.
        with suppress(DiskError):
            size = await bucket.size()
        if self._peers.pool.suspension:
            remedy = f"{remedy} {OFFLINE_HINT}"
        return q.BucketLine(bucket.usage, bucket.budget, size, bucket.spool_size, remedy[:_FAILURE_SIZE_MAX])

    async def _store_statistics(self) -> tuple[StoreStats, int, CapsaError | None]:
        """Return the block store's statistics, its number of damaged blocks, and its failure, if any.

        The numbers are zero if the store cannot be read.
        """
        storage = self._storage
        try:
            stats, damaged = await storage.store.stats(), await storage.tier.damaged()
            # Damaged blocks without a claim are not reported, because there may be no other copy to repair them from.
            if damaged:
                damaged = await storage.tier.known_damaged()
            return stats, len(damaged), storage.segments.failure
        except DiskError as error:
            return StoreStats(0, 0, 0, 0), 0, error

    def _away(self, blocks: Mapping[NodeId, int]) -> tuple[AwayLine, ...]:
        """Return the offline holders whose copies of this node's blocks still count."""
        liveness = self._peers.liveness
        statuses = liveness.holders()
        offline = [node for node in blocks if statuses.get(node) in SILENT]
        return tuple(replace(line, blocks=blocks[NodeId(line.node)]) for line in liveness.away(offline)[:LIST_MAX])

    def _counted_holders(self, blocks: Mapping[NodeId, int]) -> list[NodeId]:
        statuses = self._peers.liveness.holders()
        holders = {*blocks, *self._replication.census.holders()}
        return [node for node in holders if statuses.get(node, HolderStatus.LOST) is not HolderStatus.LOST]

    async def _describe_maintenance(
        self, session: Session, message: q.MaintenanceStatus, payload: memoryview
    ) -> Answer:
        stats, _, _ = await self._store_statistics()
        progress = await self._maintenance.scrubber.progress()
        return q.MaintenanceStatusReply(
            binned=stats.binned,
            binned_size=stats.binned_size_bytes,
            hindrance=await self._maintenance.collector.hindrance(),
            scrub_percent=progress.percent(stats.size_bytes),
            scrub_since=progress.began,
            scrub_finished=progress.finished,
            scrub_damaged=progress.damaged,
        ), ()

    async def _unfinished(self, session: Session, message: q.Unfinished, payload: memoryview) -> Answer:
        catching_up = await self._maintenance.refiller.is_catching_up()
        lines = await self._on_disk(self._state.copies.under_replicated_summary, self._storage.own_rule)
        refilling = await self._on_disk(self._state.value, REFILLING)
        short, search = tuple(ShortLine(*line) for line in lines), self._replication.inheritance_search
        unasked = tuple(self._peers.liveness.away(search.unasked)[:LIST_MAX])
        return q.UnfinishedReply(short, bool(refilling), search.under_way, unasked, catching_up), ()

    async def _examine(self, session: Session, message: q.Examine, payload: memoryview) -> Answer:
        peers, roster, bucket = self._peers, self._peers.members.roster, self._storage.bucket
        return q.Examined(
            listening=tuple(peers.listeners.addresses())[:16],
            advertised=tuple(peers.listeners.advertised())[:16],
            clocks_ahead=tuple(peers.clocks.ahead())[:1024],
            duplicate=peers.duplicates.found,
            capacity=self._storage.capacity,
            used=self._storage.guests.used,
            copies=roster.copy_rule(self._config.owner).usual,
            owners=len({roster.owner_of(node) for node in (self._config.node, *peers.members.others())} - {None}),
            versioned=bucket is not None and await bucket.is_versioned(),
        ), ()

    # --- others

    async def _list_peers(self, session: Session, message: q.Peers, payload: memoryview) -> Answer:
        return page_of(peer_lines(self._peers.members, self._config.node), message.after), ()

    async def _contacts(self, session: Session, message: q.Contacts, payload: memoryview) -> Answer:
        # Wait for the router's port mapping, because an invite made right after the start needs the external address.
        if self._peers.mapper is not None:
            await self._peers.mapper.settle()
        await self._peers.listeners.follow_hosts()
        members = self._peers.members
        lines = contacts(members, self._config.node)
        # A node that is still joining lists its own address, so that a member can connect to it.
        if not members.admitted and not lines and self._peers.listeners.outer:
            lines = [q.ContactLine(self._config.node, self._config.owner, self._peers.listeners.advertised())]
        return q.ContactsReply(tuple(lines), members.founding), ()

    async def _transfers(self, session: Session, message: q.Transfers, payload: memoryview) -> Answer:
        totals = self._replication.transfers.tallies().items()
        lines = [q.NodeTransfers(node, *astuple(total)) for node, total in totals]
        if len(lines) > LIST_MAX:
            lines.sort(key=lambda line: (line.node == self._config.node, sum(astuple(line)[1:])), reverse=True)
        return q.TransfersReply(tuple(lines[:LIST_MAX])), ()

    async def _balance(self, session: Session, message: q.Balance, payload: memoryview) -> Answer:
        balances, limits, roster = self._maintenance.balances, self._maintenance.limits, self._peers.members.roster
        me, told, lines = self._config.owner, await balances.ask(), []
        kept_by = await balances.kept_by({node: reply.size for node, reply in told.items()})
        estimated = {roster.owner_of(node) for node in self._peers.members.others() if node not in told}
        # The owners of stored claims are included, because an owner who was revoked or lost their computer has no node.
        for owner in sorted({*balances.others(), *await self._storage.segments.claimants()} - {me}):
            kept_for, limit = await balances.kept_for(owner), await limits.limit(owner)
            # A temporary node that serves one command stores nothing for others, so its limit says nothing about this
            # owner.
            limited = self._config.serving and kept_for > 0 and is_reached(kept_for, limit)
            name, about = roster.name_of(owner), owner in estimated
            if kept_for or owner in roster.members:
                lines.append(q.BalanceLine(owner, name, kept_for, kept_by[owner], limit, limited, about))
        if len(lines) > LIST_MAX:
            lines.sort(key=lambda line: line.kept_for + line.kept_by, reverse=True)
        own = q.BalanceLine(me, "", await balances.kept_for(me), kept_by[me], estimated=me in estimated)
        rooms, unmeasured = list[int](), set[NodeId]()
        if servers := self._peers.other_servers():
            found = {node: told[node].room if node in told else None for node in servers}
            found[self._config.node] = await balances.room_for_owner()
            rooms = [room for room in found.values() if room is not None][:LIST_MAX]
            unmeasured = {node for node, room in found.items() if room is None}
        named = name_nodes(self._peers.members, unmeasured)
        return q.BalanceReply(tuple(lines[:LIST_MAX]), own, tuple(rooms), named), ()

    async def _holders(self, session: Session, message: q.Holders, payload: memoryview) -> Answer:
        blocks = tuple(BlockId(block) for block in message.ids)
        here = set(await self._storage.tier.present(blocks))
        others = () if message.here_only else self._peers.links.within_reach()
        with self._state.copies.asking() as asking:
            found = await self._replication.survey.prove(blocks, dict.fromkeys(range(len(blocks)), others), here=here)
            if not all(found.holders[index] or block in here for index, block in enumerate(blocks)):
                await self._replication.damage.record_missing(found.lacking_among(blocks), asking)
        lines = [q.NodeHolds(self._config.node, tuple(i for i, block in enumerate(blocks) if block in here))]
        lines += [
            q.NodeHolds(node, tuple(i for i in range(len(blocks)) if node in found.holders[i])) for node in others
        ]
        on_targets = await self._storage.tier.only_on_targets(blocks)
        holding, drops_local_copies = (
            tuple(line for line in lines if line.indexes),
            self._state.offloaded.drops_local_copies,
        )
        silent = name_silent(self._peers.members, set(others) - found.silent)
        return q.HoldersReply(holding, drops_local_copies, sum(block in on_targets for block in blocks), silent), ()

    async def _probe(self, session: Session, message: q.Probe, payload: memoryview) -> Answer:
        outcome, detail = await self._peers.routes.probe(message.address, NodeId(message.node))
        return q.Probed(outcome, detail[:1024]), ()

    async def _find_routes(self, session: Session, message: q.ProbeAddresses, payload: memoryview) -> Answer:
        return q.AddressesProbed(await self._peers.routes.find()), ()
