"""The node's side of a put: take blocks and claims from a command, and keep the journal of unfinished puts."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence

from capsa.core.batches import BATCH_MAX, MEASURED_SECONDS, batch_at, unpack
from capsa.core.claims import ClaimPart
from capsa.core.control import commands as c
from capsa.core.control.commands import ForgetFiles, Recall, Recalled, Remember
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import Message
from capsa.core.meters import RecentRate
from capsa.errors import ChangedError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import MessageHandler, Session
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.peers.stack import PeerStack
from capsa.node.settings import NodeConfig
from capsa.node.state.emptied import EMPTIED, UNDER_WAY
from capsa.node.storage import Storage
from capsa.runtime import Clock, Lane, Workers


class PutHandlers:
    """Answers the commands that put and release."""

    def __init__(
        self,
        config: NodeConfig,
        *,
        storage: Storage,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        workers: Workers,
        clock: Clock,
    ) -> None:
        self._config = config
        self._store = storage.store
        self._pins = storage.segments.pins
        self._state = storage.state
        self._claims = storage.state.claims
        self._liveness = peers.liveness
        self._gossiper = peers.gossiper
        self._uplink = replication.uplink
        self._arrivals = replication.arrivals
        self._replicator = replication.replicator
        self._releases = replication.releases
        self._collector = maintenance.collector
        self._active = maintenance.active_puts
        self._workers = workers
        self._clock = clock
        self._rate = RecentRate(MEASURED_SECONDS)
        self._now = asyncio.get_running_loop().time

    @property
    def handlers(self) -> Mapping[type[Message], MessageHandler]:
        """What answers each kind of message."""
        return {
            c.Offer: self._offer,
            c.Keep: self._keep,
            c.Commit: self._commit,
            c.OpenPuts: self._open_puts,
            c.ForgetPuts: self._forget_puts,
            c.StalePuts: self._stale_puts,
            c.Copies: self._copies,
            c.CopiesWithout: self._copies_without,
            c.EndClaims: self._end_claims,
            Recall: self._recall,
            Remember: self._remember,
            ForgetFiles: self._forget_files,
            c.Retire: self._retire,
            c.Reprieve: self._reprieve,
        }

    def closed(self, session: Session) -> None:
        """Note that a command has ended."""
        self._active.closed(session)

    async def _offer(self, session: Session, message: c.Offer, payload: memoryview) -> Answer:
        self._active.add(session, [message.claim])
        kept = set(await self._store.claimed([BlockId(block) for block in message.ids]))
        wanted = tuple(index for index, block in enumerate(message.ids) if block not in kept)
        return c.Wanted(wanted, self._batch() if wanted else BATCH_MAX), ()

    async def _keep(self, session: Session, message: c.Keep, payload: memoryview) -> Answer:
        blocks = unpack(message.ids, message.sizes, payload)
        missing = self._arrivals.new(await self._store.missing([block for block, _ in blocks]))
        new = tuple(index for index, (block, _) in enumerate(blocks) if block in missing)
        claim = ClaimId(message.claim)
        self._active.add(session, [claim])
        # What this home has already may be on other nodes, too: `replicate` asks them before it sends.
        fresh = [blocks[index] for index in new]
        copies = message.copies if message.spread else 0
        await self._arrivals.keep(claim, copies, blocks, fresh, record=message.record)
        if not copies:  # they cross no line
            return c.Kept(new, BATCH_MAX), ()
        self._rate.note(sum(len(data) for _, data in fresh), self._now())
        return c.Kept(new, self._batch()), ()

    def _batch(self) -> int:
        """Return how many blocks to send together. Holders have no room to pass on two full batches at once."""
        return 1 if self._uplink.passes_on else batch_at(self._rate.at(self._now()), self._config.batch_rate)

    async def _commit(self, session: Session, message: c.Commit, payload: memoryview) -> Answer:
        part = ClaimPart.parse(message.part, self._config.network)
        if part.owner != self._config.owner:
            raise RefusedError("This home stores only claims of its own owner.")
        missing = await self._store.missing([block for block, _, _ in part.blocks])
        if missing:
            raise ChangedError(f"{len(missing)} blocks of this claim did not reach the home.", "Put the file again.")
        await self._store.claim(part)
        if await self._store.missing([block for block, _, _ in part.blocks]):  # before the claim kept them, none was
            raise ChangedError("Blocks of this claim were deleted while it was signed.", "Put the file again.")
        claims = [item.claim for item in part.items]
        await self._workers.run(Lane.DISK, self._claims.touch, claims, self._clock.now())
        if message.wait:
            await self._gossiper.catch_up()  # a node that has just started knows of nobody to give a copy
        replicate = self._replicator.replicate if message.wait else self._replicator.replicate_later
        return c.Committed(tuple(await replicate(part))), ()

    async def _open_puts(self, session: Session, message: c.OpenPuts, payload: memoryview) -> Answer:
        now = self._clock.now()
        self._active.add(session, message.claims)
        kept = await self._workers.run(
            Lane.DISK, self._claims.open, message.names, message.claims, now, message.secrets
        )
        await self._active.forget_recorded(session)
        return c.PutsOpened(tuple(secret.claim for secret in kept), tuple(secret.sealed for secret in kept)), ()

    async def _forget_puts(self, session: Session, message: c.ForgetPuts, payload: memoryview) -> Answer:
        await self._workers.run(Lane.DISK, self._claims.forget, message.names)
        return c.Done(), ()

    async def _stale_puts(self, session: Session, message: c.StalePuts, payload: memoryview) -> Answer:
        if message.claims:
            return c.PutsStale(tuple(await self._workers.run(Lane.DISK, self._claims.hand_out, message.claims))), ()
        now = self._clock.now()
        before = now - self._config.timing.pending
        # A put that a command works on is not old, whatever a clock says that was set meanwhile.
        await self._workers.run(Lane.DISK, self._claims.touch, sorted(self._active.all()), now)
        return c.PutsStale(tuple(await self._workers.run(Lane.DISK, self._claims.take_due, before))), ()

    async def _copies(self, session: Session, message: c.Copies, payload: memoryview) -> Answer:
        return await self._count(message.claims)

    async def _copies_without(self, session: Session, message: c.CopiesWithout, payload: memoryview) -> Answer:
        return await self._count(message.claims, message.nodes)

    async def _count(self, claims: Sequence[bytes], without: Collection[bytes] = ()) -> Answer:
        statuses = self._liveness.holders() | {NodeId(node): HolderStatus.LOST for node in without}
        told, offline = await self._workers.run(Lane.DISK, self._state.copies.statuses, claims, statuses)
        found = [one or CopyStatus(0, 0) for one in told]
        emptied = await self._workers.run(Lane.DISK, self._state.value, UNDER_WAY) == EMPTIED
        lost = emptied or self._pins.failure is not None or self._config.node in without  # the home's own copies
        offloaded = await self._workers.run(Lane.DISK, self._state.offloaded.whole, claims)
        own = [lost and claim not in offloaded for claim in claims]
        return c.CopiesReply(
            tuple(max(0, one.durable - gone) for one, gone in zip(found, own, strict=True)),
            tuple(one.wanted for one in found),
            tuple(one.offline for one in found),
            tuple(self._liveness.away(offline)),
            tuple(index for index, claim in enumerate(claims) if claim in offloaded),
        ), ()

    async def _end_claims(self, session: Session, message: c.EndClaims, payload: memoryview) -> Answer:
        note = self._releases.parse(message.release)
        await self._collector.abandon(note.claims)  # first: there may be no room to do more
        await self._releases.release(note)
        return c.Done(), ()

    async def _recall(self, session: Session, message: Recall, payload: memoryview) -> Answer:
        found = await self._workers.run(Lane.DISK, self._state.recall, message.names, message.stamps)
        return Recalled(tuple(found)), ()

    async def _remember(self, session: Session, message: Remember, payload: memoryview) -> Answer:
        await self._workers.run(Lane.DISK, self._state.remember, message.names, message.stamps)
        return c.Done(), ()

    async def _forget_files(self, session: Session, message: ForgetFiles, payload: memoryview) -> Answer:
        await self._workers.run(Lane.DISK, self._state.forget_files, message.names)
        return c.Done(), ()

    async def _retire(self, session: Session, message: c.Retire, payload: memoryview) -> Answer:
        if len(message.claims) != len(message.successors):
            raise RefusedError("Each claim that is replaced needs a new one.")
        pairs = list(zip(message.claims, message.successors, strict=True))
        await self._workers.run(Lane.DISK, self._claims.replace, pairs, self._clock.now())
        return c.Done(), ()

    async def _reprieve(self, session: Session, message: c.Reprieve, payload: memoryview) -> Answer:
        await self._workers.run(Lane.DISK, self._claims.keep, message.claims)
        return c.Done(), ()
