"""Answer the requests of other members: one handler for each kind of message."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import takewhile

from capsa.core.batches import pack, unpack
from capsa.core.claims import ClaimPart, ReleaseNote, make_receipt
from capsa.core.copies.proofs import SAMPLE_SIZE, proof, sample_offset
from capsa.core.ids import BlockId, Buffer, ClaimId, NodeId, OwnerId
from capsa.core.members.admission import is_among
from capsa.core.members.secrets import GetSecrets, TakeSecret
from capsa.core.messages import (
    LIST_MAX,
    PAYLOAD_SIZE_MAX,
    WHOLE_SIZE_MAX,
    Admit,
    CheckDisk,
    CheckOwnCopies,
    Claim,
    Claimed,
    DialBack,
    DiskChecked,
    Duplicate,
    Find,
    FindName,
    Found,
    Get,
    GetKeptHeads,
    GetKeptSize,
    GetOldHeads,
    GetPart,
    GetPartHolders,
    GetPartSums,
    GetReleases,
    GetSeveral,
    GetSums,
    GivenUp,
    Got,
    GotSeveral,
    Have,
    HaveWhole,
    Held,
    HeldWhole,
    Inventory,
    Message,
    Missed,
    NameFound,
    Notice,
    PagesReplaced,
    Parts,
    PassedOn,
    PassOn,
    Ping,
    Pong,
    Put,
    PutDone,
    Release,
    Released,
    RepairCopies,
    ReviewClaims,
    Sync,
)
from capsa.core.peers.rate_limits import Work
from capsa.core.peers.relays import RELAY_MESSAGES
from capsa.core.peers.rumours import ProbeFor, ProbePing, Stopping
from capsa.core.publications import ComparePublications, TradePublications
from capsa.core.quorum.messages import EndTurn, ExchangeHeads, TakeTurn
from capsa.core.store.unclaimed import UnclaimedPuts
from capsa.errors import (
    DeadlineError,
    IntegrityError,
    NoSpaceError,
    NotFoundError,
    NotMemberError,
    ProtocolError,
    RefusedError,
    UnknownKindError,
)
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, MessageHandler, Session
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.disk_watch import DiskWatch
from capsa.node.maintenance import Maintenance
from capsa.node.peer_stack import PeerStack
from capsa.runtime import flat_task_group, in_parallel, loop_time


class PeerHandlers(Component):
    """Answers the nodes of members, and joiners that ask to be admitted."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        disk_watch: DiskWatch,
    ) -> None:
        super().__init__(context)
        self._disk_watch = disk_watch
        self._store = self._storage.store
        self._guests = self._storage.guests
        self._members = peers.members
        self._gossiper = peers.gossiper
        self._admissions = peers.admissions
        self._duplicates = peers.duplicates
        self._sender = replication.sender
        self._pause = replication.pause
        self._transfers = replication.transfers
        self._releases = replication.releases
        self._reputations = peers.reputations
        self._offloader = replication.offloader
        self._rebalancer = replication.rebalancer
        self._collector = maintenance.collector
        self._limits = maintenance.limits
        self._allowance = maintenance.allowance
        self._former_members = maintenance.former_members
        self._auditor = replication.auditor
        self._replicator = replication.replicator
        self._orphans = replication.orphans
        self._unclaimed = UnclaimedPuts()
        self._reading_whole = asyncio.Lock()
        self._replaced_pages = maintenance.replaced_pages
        self._reading_heads = asyncio.Lock()
        self._handlers: Handlers = {
            Ping: self._ping,
            Sync: self._sync,
            Notice: self._notice,
            ExchangeHeads: peers.rounds.answer,
            TakeTurn: peers.turns.answer,
            EndTurn: peers.turns.answer,
            CheckDisk: self._check_disk,
            Admit: self._admit,
            FindName: self._find_name,
            Duplicate: self._duplicate,
            Put: self._put,
            PassOn: self._pass_on,
            Have: self._have,
            HaveWhole: self._have_whole,
            Claim: self._claim,
            Release: self._release,
            Get: self._get,
            GetSeveral: self._get_several,
            Find: self._find,
            Inventory: self._inventory,
            GetPart: self._get_part,
            GetReleases: self._get_releases,
            Missed: self._missed,
            RepairCopies: self._repair_copies,
            ReviewClaims: self._review_claims,
            GivenUp: self._given_up,
            DialBack: peers.reachability.answer,
            GetKeptSize: maintenance.balances.tell,
            GetOldHeads: self._get_old_heads,
            GetKeptHeads: maintenance.replaced_pages.answer,
            PagesReplaced: self._pages_replaced,
            GetSums: replication.sums.tell,
            GetPartSums: replication.sums.answer_part_sums,
            GetPartHolders: replication.last_count.answer_part_holders,
            CheckOwnCopies: replication.writers.answer,
            GetSecrets: peers.secret_exchange.tell,
            TakeSecret: peers.secret_exchange.take,
            ComparePublications: peers.publications.compare,
            TradePublications: peers.publications.trade,
            **dict.fromkeys(RELAY_MESSAGES, peers.relays.answer),
            ProbePing: peers.gossiper.prober.answer,
            ProbeFor: peers.gossiper.prober.probe_for,
            Stopping: peers.gossiper.prober.note_stopping,
        }
        self.requests = tuple(self._handlers)
        """The types of all requests that another node may send."""

    async def handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        """Answer one request; raises a `CapsaError`, which becomes the typed reply."""
        handler = self._handlers.get(type(message))
        if handler is None:
            raise UnknownKindError("This node does not serve that kind of message.")
        if not session.peer.admitted and not isinstance(message, Admit | FindName):
            raise NotMemberError("This session is for admission only.", "Ask to be admitted first.")
        if not isinstance(message, Ping | ProbePing):
            work = Work.RELEASES if isinstance(message, Release) else Work.REQUESTS
            await self._members.floods.wait(self._members.roster.owner_of(session.peer.node), work)
        if session.peer.admitted and self._members.roster.owner_of(session.peer.node) is None:
            # The session may have been opened before the node was revoked.
            session.retire()
            raise NotMemberError("This node belongs to no member of the network.")
        self._gossiper.prober.heard(session)
        # A relayed connection needs no disk, and may be slow for other reasons.
        if self._disk_watch.is_hung_for_long and type(message) not in RELAY_MESSAGES:
            return await self._handle_without_disk(handler, session, message, payload)
        return await handler(session, message, payload)

    async def _handle_without_disk(
        self, handler: MessageHandler, session: Session, message: Message, payload: memoryview
    ) -> Answer:
        """Answer a request while the disk hangs. Requests that waited for it would use up their session's slots.

        Writes are refused at once, and other requests if they take long. The error is a `DeadlineError`, after which
        every release leaves this node alone for a while.
        """
        if isinstance(message, Sync):
            await self._gossiper.take_notice(session, message)
        elif not isinstance(message, Put | PassOn | Claim | Release):
            with suppress(TimeoutError):
                async with asyncio.timeout(self._timing.hung_disk):
                    return await handler(session, message, payload)
        raise DeadlineError("This node's disk does not respond.")

    async def _ping(self, session: Session, message: Ping, payload: memoryview) -> Answer:
        return Pong(), ()

    async def _sync(self, session: Session, message: Sync, payload: memoryview) -> Answer:
        return await self._gossiper.answer(session, message), ()

    async def _notice(self, session: Session, message: Notice, payload: memoryview) -> Answer:
        await self._gossiper.take_notice(session, Sync(others=message.values))
        return Pong(), ()

    async def _check_disk(self, session: Session, message: CheckDisk, payload: memoryview) -> Answer:
        return DiskChecked(await self._disk_watch.examine()), ()

    async def _admit(self, session: Session, message: Admit, payload: memoryview) -> Answer:
        admitted, news = await self._admissions.admit(session.peer, message)
        # The admission is spread at once, before another member admits somebody else with the same invite.
        self._gossiper.pass_on(news, None)
        return admitted, ()

    async def _find_name(self, session: Session, message: FindName, payload: memoryview) -> Answer:
        roster = self._members.roster
        return NameFound(is_among(message.name, map(roster.name_of, roster.members))), ()

    async def _duplicate(self, session: Session, message: Duplicate, payload: memoryview) -> Answer:
        return self._duplicates.answer(message), ()

    async def _put(self, session: Session, message: Put, payload: memoryview) -> Answer:
        self._check_stores()
        self._pause.check_accepts()
        owner, claim = self._owner_of(session), ClaimId(message.claim)
        self._rebalancer.check_not_evicted(owner)
        await self._former_members.check(claim)
        batch = unpack(message.ids, message.sizes, payload)
        self._unclaimed.note_put(claim, owner)
        try:
            async with self._limits.taking(owner, batch):
                await self._guests.put(claim, batch)
        except NoSpaceError as refusal:
            await self._allowance.put(owner, claim, batch, refusal)
        if self._unclaimed.is_abandoned(claim):
            await self._collector.abandon_released([claim], owner)
        self._transfers.taken(session.peer.node, len(payload))
        return PutDone(), ()

    def _check_stores(self) -> None:
        if not self._storage.capacity:
            raise RefusedError("This node stores nothing for others.")

    def _owner_of(self, session: Session) -> OwnerId:
        owner = self._members.roster.owner_of(session.peer.node)
        if owner is None:
            raise NotMemberError("This node belongs to no member of the network.")
        return owner

    async def _pass_on(self, session: Session, message: PassOn, payload: memoryview) -> Answer:
        await self._put(session, Put(message.claim, message.ids, message.sizes), payload)
        batch = unpack(message.ids, message.sizes, payload)
        route = [NodeId(node) for node in message.route if node != self._config.node]
        return PassedOn(tuple(await self._sender.pass_on(ClaimId(message.claim), batch, route))), ()

    async def _have(self, session: Session, message: Have, payload: memoryview) -> Answer:
        blocks = [BlockId(block) for block in message.ids]
        held = await self._held(session, blocks)
        asked = [block for block in dict.fromkeys(blocks) if block in held]
        made = await in_parallel(partial(self._prove, nonce=message.nonce), asked, self._storage.segments.reads_at_once)
        proofs = dict(zip(asked, made, strict=True))
        return Held(tuple(proofs.get(block, b"") for block in blocks)), ()

    async def _have_whole(self, session: Session, message: HaveWhole, payload: memoryview) -> Answer:
        blocks = [BlockId(block) for block in message.ids]
        held = await self._held(session, blocks)
        proofs, damaged, size = dict[BlockId, bytes](), set[BlockId](), 0
        # The reply is limited in time as well as in size, because a bucket takes long to read many small blocks.
        due = loop_time() + self._timing.transfer / 2
        # These requests are expensive, so they run one at a time, which leaves the disk available for other work.
        async with self._reading_whole:
            for block in dict.fromkeys(blocks):
                data: Buffer = b""
                try:
                    data = await self._store.get(block) if block in held else b""
                except IntegrityError:
                    damaged.add(block)
                except NotFoundError:
                    pass
                proofs[block] = proof(message.nonce, self._config.node, block, data, len(data)) if data else b""
                size += len(data)
                if size >= WHOLE_SIZE_MAX or loop_time() > due:
                    break
        read = list(takewhile(proofs.__contains__, blocks))
        indexes = tuple(index for index, block in enumerate(read) if block in damaged)
        return HeldWhole(tuple(proofs[block] for block in read), indexes), ()

    async def _held(self, session: Session, blocks: Sequence[BlockId]) -> set[BlockId]:
        """Return the given blocks that this node will keep: claimed or retained, and not about to be moved away."""
        held = set(await self._store.claimed(blocks))
        if others := [block for block in blocks if block not in held]:
            held.update(await self._storage.segments.retained(others))
        return self._staying(session, held)

    def _staying(self, session: Session, held: set[BlockId]) -> set[BlockId]:
        """Return the given stored blocks that are not about to be moved away."""
        kept = {block for block in held - self._offloader.pending_deletion if not self._rebalancer.is_leaving(block)}
        if kept != held:
            self._reputations.note_withheld(session.peer.node, len(held - kept))
        return kept

    async def _prove(self, block: BlockId, nonce: bytes) -> bytes:
        """Return a block's proof of storage, or empty bytes if it is lost, so that the rest of the request succeeds."""
        try:
            sample, length = await self._store.sample(block, sample_offset(nonce, block), SAMPLE_SIZE)
        except IntegrityError, NotFoundError:
            return b""
        return proof(nonce, self._config.node, block, sample, length)

    async def _claim(self, session: Session, message: Claim, payload: memoryview) -> Answer:
        # Even a node that stores nothing for others accepts its owner's claims on its blocks, as for a snapshot.
        if self._owner_of(session) != self._config.owner:
            self._check_stores()
        part = ClaimPart.parse(message.part, self._config.network)
        self._rebalancer.check_not_evicted(part.owner)
        if not self._members.roster.is_member(part.owner):
            raise NotMemberError("The owner of this claim is not a member of the network.")
        if max(message.indexes, default=0) >= len(part.ids):
            raise ProtocolError("A claim names blocks that its part does not have.")
        asked = [part.ids[index] for index in message.indexes]
        if payload:
            held = await self._store_with_blocks(session, part, asked, payload)
        else:
            await self._store_part(part, asked)
            held = await self._held(session, asked)
        for item in part.items:
            self._unclaimed.note_claimed(item.claim, part.owner)
        missing = tuple([index for index in message.indexes if part.ids[index] not in held])
        promised = [block for block in asked if block in held]
        self._limits.claimed(part, self._owner_of(session), [block for block in asked if block not in held])
        receipt = make_receipt(self._config.device, self._config.network, part.digest, promised, message.nonce)
        return Claimed(receipt, missing), ()

    async def _store_part(self, part: ClaimPart, asked: Sequence[BlockId]) -> None:
        if self._pause.reason is not None and await self._store.missing(asked):
            # Refuse at this early point, so that the blocks are not uploaded in vain.
            self._pause.check_accepts()
        try:
            await self._limits.check_claim(part, asked)
            await self._guests.claim(part)
        except NoSpaceError as refusal:
            await self._allowance.claim(part, refusal)

    async def _store_with_blocks(
        self, session: Session, part: ClaimPart, asked: Sequence[BlockId], payload: memoryview
    ) -> set[BlockId]:
        """Store a claim part and the blocks that came with it, and return the blocks that this node will keep.

        If possible, both reach the store at the same moment, so that its group commit syncs them once.
        """
        ids = tuple(dict.fromkeys(asked))
        put = Put(part.items[0].claim, ids, tuple(part.sizes[block] for block in ids))
        # The concurrent checks of the quota may count the blocks twice.
        is_near_quota = not await self._limits.has_room(part.owner, 2 * sum(part.sizes.values()))
        # A store in a bucket confirms only the blocks that it got before the part.
        if is_near_quota or self._storage.bucket is not None:
            await self._put(session, put, payload)
            await self._store_part(part, asked)
            return await self._held(session, asked)
        async with flat_task_group() as group:
            group.create_task(self._put(session, put, payload))
            group.create_task(self._store_part(part, asked))
        # The claims are new, so only a release that has overtaken this request can have ended them.
        if self._unclaimed.has_recently_released(part.owner, (item.claim for item in part.items)):
            return await self._held(session, asked)
        # The store has just confirmed both writes, so it need not be asked for them.
        return self._staying(session, set(ids))

    async def _release(self, session: Session, message: Release, payload: memoryview) -> Answer:
        # A paused node refuses the pages of a new catalog, so it must not release those of the old catalog either.
        self._pause.check_accepts()
        note = ReleaseNote.parse(message.release, self._config.network)
        if not self._members.roster.is_member(note.owner):
            raise NotMemberError("The owner of this release is not a member of the network.")
        await self._store.release(note)
        await self._releases.ended(note, sender=session.peer.node)
        abandoned = self._unclaimed.note_released(note.claims, note.owner)
        await self._collector.abandon_released([*abandoned, *self._collector.own_uploads(note.claims)], note.owner)
        return Released(), ()

    async def _get(self, session: Session, message: Get, payload: memoryview) -> Answer:
        read = self._storage.read_unverified if message.unverified else self._store.get
        block = await read(BlockId(message.id))
        self._transfers.served(session.peer.node, len(block))
        return Got(), (block,)

    async def _get_several(self, session: Session, message: GetSeveral, payload: memoryview) -> Answer:
        blocks = [BlockId(block) for block in message.ids]
        if message.unverified:
            found = await self._storage.read_run(blocks, verify=False)
        else:
            found = await self._storage.records.serve_several(blocks, PAYLOAD_SIZE_MAX)
        self._transfers.served(session.peer.node, sum(map(len, found.values())))
        return several(found)

    async def _find(self, session: Session, message: Find, payload: memoryview) -> Answer:
        missing = set(await self._store.missing([BlockId(block) for block in message.ids]))
        return Found(tuple(index for index, block in enumerate(message.ids) if block not in missing)), ()

    async def _inventory(self, session: Session, message: Inventory, payload: memoryview) -> Answer:
        parts = await self._store.parts(OwnerId(message.owner) or None)
        later = sorted(digest for digest in parts if digest > message.after)
        return Parts(tuple(later[:LIST_MAX])), ()

    async def _get_part(self, session: Session, message: GetPart, payload: memoryview) -> Answer:
        return Got(), (await self._store.part(message.digest),)

    async def _missed(self, session: Session, message: Missed, payload: memoryview) -> Answer:
        self._reputations.reported(session.peer.node, message.blocks)
        return Pong(), ()

    async def _given_up(self, session: Session, message: GivenUp, payload: memoryview) -> Answer:
        await self._offloader.given_up(session.peer.node, message.part, message.indexes)
        return Pong(), ()

    async def _repair_copies(self, session: Session, message: RepairCopies, payload: memoryview) -> Answer:
        if session.peer.owner == self._config.owner and self._config.serving:
            await self._auditor.audit_all()
            await self._replicator.repair_all()
        if session.peer.owner is not None:
            await self._orphans.repair_urgently(session.peer.owner)
        return Pong(), ()

    async def _review_claims(self, session: Session, message: ReviewClaims, payload: memoryview) -> Answer:
        await self._releases.review(session.peer.node, self._owner_of(session))
        return Pong(), ()

    async def _get_old_heads(self, session: Session, message: GetOldHeads, payload: memoryview) -> Answer:
        # These requests are expensive, so they run one at a time.
        async with self._reading_heads:
            return await self._on_disk(self._state.old_heads.reply, self._owner_of(session), message.before), ()

    async def _pages_replaced(self, session: Session, message: PagesReplaced, payload: memoryview) -> Answer:
        self._replaced_pages.note_replaced(self._owner_of(session), message, session.peer.node)
        return Pong(), ()

    async def _get_releases(self, session: Session, message: GetReleases, payload: memoryview) -> Answer:
        return await self._releases.answer(message), ()


def several(found: Mapping[BlockId, Buffer]) -> Answer:
    """Return the answer that carries these blocks."""
    ids, sizes, payload = pack(tuple(found.items()))
    return GotSeveral(ids, sizes), payload
