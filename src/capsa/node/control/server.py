"""`control.sock`: answer the requests of the owner's own commands."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from capsa.core.catalog.chains import ChainReply, ChangeChain, TellChain, first_number
from capsa.core.catalog.heads import Head
from capsa.core.control import catalog as h
from capsa.core.control import commands as c
from capsa.core.control import commands as keys
from capsa.core.control.claims import Adopt, TakeBack
from capsa.core.control.commands import End
from capsa.core.control.copies import Evict
from capsa.core.copies.offload import Offload
from capsa.core.gossip.sync import Learned
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.members.secrets import ChangeSecret
from capsa.core.members.statements import CHAIN_NAME
from capsa.core.messages import LIST_MAX, Got, Message
from capsa.core.publications import Publish
from capsa.errors import DiskError, RefusedError, UnknownKindError
from capsa.net.rpc import Answer
from capsa.net.session import MessageHandler, Session
from capsa.node.blocks.pacer import FetchPacer
from capsa.node.context import NodeContext
from capsa.node.control.absence import AbsenceHandlers
from capsa.node.control.bin import BinHandlers
from capsa.node.control.claims import ClaimHandlers
from capsa.node.control.departure import DepartureHandlers
from capsa.node.control.head_lock import HeadLock
from capsa.node.control.keyring import Keyring
from capsa.node.control.members import StatementHandlers
from capsa.node.control.puts import PutHandlers
from capsa.node.control.shutdown import Shutdown
from capsa.node.control.status import Inquiries
from capsa.node.control.verification import Verifier
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.peer_handlers import several
from capsa.node.peers.stack import PeerStack
from capsa.node.state.claims import PageChange
from capsa.runtime import Lane

_SEQUENCE = "head sequence"
_HEADS_SIZE_MAX: Final = 256 * 1024
"""Bytes of heads in one answer, which may have an earlier one beside each, and claims: all below `BODY_SIZE_MAX`."""

_CHANGING: Final = frozenset(
    (
        *(c.Keep, c.Commit, c.OpenPuts, c.ForgetPuts, c.StalePuts, c.TakeHeadLock, c.PublishHead, c.EndClaims),
        *(c.EmptyBin, Evict, TakeBack, Offload, ChangeChain, Adopt, Publish),
    )
)
"""What stores, claims, releases or names something for the owner."""


class Control:
    """Answers the home's commands. Whoever can open the socket is the home's user."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        shutdown: Shutdown,
    ) -> None:
        config, storage, workers, clock = context.config, context.storage, context.workers, context.clock
        self._config = config
        self._shutdown = shutdown
        self._state = storage.state
        self._segments = storage.segments
        self._members = peers.members
        self._gossiper = peers.gossiper
        self._admissions = peers.admissions
        self._duplicates = peers.duplicates
        self._fetcher = replication.fetcher
        self._pacer = FetchPacer()
        self._releases = replication.releases
        self._puts = puts = PutHandlers(
            config,
            storage=storage,
            peers=peers,
            replication=replication,
            maintenance=maintenance,
            workers=workers,
            clock=clock,
        )
        self._workers = workers
        self._leaving = DepartureHandlers(context, peers, replication)
        self._clock = clock
        self._head_lock = HeadLock()
        self._keyring = Keyring(config.owner, clock)
        inquiries = Inquiries(
            config, storage=storage, peers=peers, replication=replication, maintenance=maintenance, workers=workers
        )
        verifier = Verifier(context, peers, replication)
        claiming = ClaimHandlers(config, storage=storage, peers=peers, replication=replication, workers=workers)
        bins = BinHandlers(config, store=storage.store, members=self._members, links=peers.links, fetcher=self._fetcher)
        self._handlers: dict[type[Message], MessageHandler] = {
            c.Greet: self._greet,
            c.Fetch: self._fetch,
            c.FetchSeveral: self._fetch_several,
            c.TakeHeadLock: self._take_head_lock,
            c.FreeHeadLock: self._free_head_lock,
            c.PublishHead: self._publish_head,
            h.HearAll: self._hear_all,
            h.FallBack: self._fall_back,
            h.Gather: self._gather,
            h.TellDevice: self._tell_device,
            h.FindReleased: self._find_released,
            c.Heads: self._heads,
            End: self._end,
            keys.KeepKeys: self._keep_keys,
            keys.DropKeys: self._drop_keys,
            keys.TakeKeys: self._take_keys,
            keys.AreKeysKept: self._are_keys_kept,
            ChangeSecret: peers.secret_exchange.change,
            TellChain: self._tell_chain,
            ChangeChain: self._change_chain,
            **AbsenceHandlers(config, peers).handlers,
            **self._leaving.handlers,
            **StatementHandlers(self._members, self._gossiper).handlers,
            **peers.publications.handlers,
            **puts.handlers,
            **bins.handlers,
            **claiming.handlers,
            **maintenance.collector.handlers,
            **replication.rebalancer.handlers,
            **replication.offloader.handlers,
            **inquiries.handlers,
            **verifier.handlers,
        }

    async def handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        """Answer one command; raises a `CapsaError`, which becomes the typed reply."""
        handler = self._handlers.get(type(message))
        if handler is None:
            raise UnknownKindError(
                "This node does not know that command.", "Restart the node with this version of capsa."
            )
        if type(message) in _CHANGING:
            self._duplicates.check_alone()
            self._leaving.check_stays()
            if self._config.read_only:
                raise DiskError(
                    "The disk of this home is mounted read-only: files can be listed and read, but not stored.",
                    "Mount it for writing again. The system log shows whether the disk failed.",
                )
        return await handler(session, message, payload)

    def closed(self, session: Session) -> None:
        """A command went away."""
        self._head_lock.free(session)
        self._puts.closed(session)

    async def _greet(self, session: Session, message: c.Greet, payload: memoryview) -> Answer:
        self._shutdown.check()
        if message.large:
            session.channel.agree(large=True)
        roster = self._members.roster
        admitted = roster.is_member(self._config.owner)
        facts = (self._config.network, self._config.owner, self._config.node)
        refusal = self._admissions.refusal
        return c.Greeted(
            *facts,
            copies=roster.founding.copies,
            admitted=admitted,
            members=1 + len(self._members.others()),
            settled=admitted and self._gossiper.settled(),
            refusal=refusal.message if refusal and not admitted else "",
            serving=self._config.serving,
            version=self._config.version,
            large=True,
        ), ()

    async def _end(self, session: Session, message: End, payload: memoryview) -> Answer:
        if not self._config.serving:
            raise RefusedError("No node runs in this home.", "Start one with 'capsa up'.")
        self._shutdown.ask(again=message.again)
        return c.Done(), ()

    # --- reading

    async def _fetch(self, session: Session, message: c.Fetch, payload: memoryview) -> Answer:
        async with self._pacer.fetching(message.size):
            return Got(), (await self._fetcher.fetch(BlockId(message.id), keep=message.keep, size=message.size),)

    async def _fetch_several(self, session: Session, message: c.FetchSeveral, payload: memoryview) -> Answer:
        return several(await self._fetcher.fetch_several([BlockId(block) for block in message.ids]))

    async def _heads(self, session: Session, message: c.Heads, payload: memoryview) -> Answer:
        heads, last = _fitting([head for head in self._members.own_heads() if head.device > message.after])
        return c.HeadsReply(tuple(head.signed for head in heads), last), ()

    # --- heads

    async def _take_head_lock(self, session: Session, message: c.TakeHeadLock, payload: memoryview) -> Answer:
        await self._head_lock.take(session)
        await self._gossiper.catch_up()
        heads, last = _fitting(self._members.own_heads())
        device = self._members.chain.own.device
        floor, key = self._members.floor(device), _SEQUENCE
        if device != self._config.node:
            floor, key = max(floor, first_number(device)), f"{_SEQUENCE} {device.hex()}"
        sequence = await self._workers.run(Lane.DISK, self._state.next_number, key, floor)
        own = [head.digest for head, _ in self._members.own_newest() if head.device == device]
        standing = await self._workers.run(Lane.DISK, self._state.claims.check_pages, own[0] if own else b"")
        return c.HeadLockTaken(
            sequence,
            tuple(head.signed for head in heads),
            standing.complete,
            tuple(standing.due),
            last=last,
            folds=self._members.folds()[:LIST_MAX],
            revoked=tuple(self._members.revoked()[:LIST_MAX]),
        ), ()

    async def _free_head_lock(self, session: Session, message: c.FreeHeadLock, payload: memoryview) -> Answer:
        self._head_lock.free(session)
        return c.Done(), ()

    async def _publish_head(self, session: Session, message: c.PublishHead, payload: memoryview) -> Answer:
        head = self._parse_head(message.head)
        if head.owner != self._config.owner or head.device != self._members.chain.own.device:
            raise RefusedError("This home publishes only its own heads.")
        if not self._head_lock.held_by(session):
            raise RefusedError("A command must hold the head lock to publish a head.", "Run the command again.")
        change = PageChange(head.previous, message.complete, message.written, message.replaced)
        withheld = [self._releases.parse(signed) for signed in message.releases]
        await self._members.publish(head, message.closes, withheld, change, message.folds)
        news = replace(Learned(heads=(head,)).news(), statements=self._members.chain.own.statements)
        told = await self._gossiper.spread(news)
        return c.HeadPublished(told, not await self._releases.release_withheld(told=told)), ()

    async def _tell_chain(self, session: Session, message: TellChain, payload: memoryview) -> Answer:
        own = self._members.chain.own
        return ChainReply(own.device, own.ended, own.joined), ()

    async def _change_chain(self, session: Session, message: ChangeChain, payload: memoryview) -> Answer:
        if not self._head_lock.held_by(session):
            raise RefusedError("A command must hold the head lock to change the chain.", "Run the command again.")
        ends, chain = [self._parse_head(signed) for signed in message.ends], self._members.chain
        if any(head.owner != self._config.owner or head.device not in chain.own.ended for head in ends):
            raise RefusedError("This home ends only chains of its own.")
        if message.device:
            await chain.move(NodeId(message.device), message.statements)
        learned = await self._members.learn(statements=message.statements, heads=message.ends)
        await self._gossiper.spread(learned.news())
        if ends:
            await chain.close([head.device for head in ends], int(self._clock.now()))
        return c.Done(), ()

    async def _hear_all(self, session: Session, message: h.HearAll, payload: memoryview) -> Answer:
        asked = set() if message.after else await self._gossiper.ask_all()
        answered = {self._members.roster.owner_of(node) for node in asked} - {None}
        others = {self._members.roster.owner_of(node) for node in self._members.others()} - {None, self._config.owner}
        known = {head.device: complete for head, complete in self._members.own_newest()}
        newest, last = _fitting([head for head, _ in self._members.own_newest() if head.device > message.after])
        behind = self._members.behind()
        return h.HeardAll(
            tuple(sorted(owner for owner in answered if owner)),
            len(others | answered),
            tuple(
                h.DeviceHeads(head.signed, earlier.signed if (earlier := known[head.device]) else b"")
                for head in newest
            ),
            tuple(h.DeviceBehind(device, behind[device]) for device in sorted(behind)[:LIST_MAX]),
            last,
        ), ()

    async def _fall_back(self, session: Session, message: h.FallBack, payload: memoryview) -> Answer:
        return c.Done(), ()

    async def _gather(self, session: Session, message: h.Gather, payload: memoryview) -> Answer:
        missing, lost = await self._fetcher.gather([BlockId(block) for block in message.ids])
        return h.Gathered(tuple(missing), lost), ()

    async def _find_released(self, session: Session, message: h.FindReleased, payload: memoryview) -> Answer:
        claims = [ClaimId(claim) for claim in message.claims]
        released = await self._segments.released(self._config.owner, claims)
        return h.ReleasedFound(tuple(index for index, claim in enumerate(claims) if claim in released)), ()

    async def _tell_device(self, session: Session, message: h.TellDevice, payload: memoryview) -> Answer:
        device, chain = NodeId(message.device), self._members.chain.own
        record, earlier = self._members.record(device), self._members.earlier_heads(device)
        certificates = self._members.roster.ledger.certificates.get(device, ())
        names = [one.body.name for one in certificates if one.signer == self._config.owner]
        names = [*(name for name in names if name != CHAIN_NAME), record.name if record else ""]
        while sum(len(head.signed) for head in earlier) > _HEADS_SIZE_MAX:
            del earlier[-2]  # the last one is the complete one
        return h.DeviceReport(
            next(filter(None, names), ""),
            own=device in (self._config.node, chain.device, *chain.ended),
            revoked=self._members.roster.owner_of(device) != self._config.owner and self._members.admitted,
            earlier=tuple(head.signed for head in earlier),
        ), ()

    def _parse_head(self, signed: bytes) -> Head:
        return Head.parse(signed, self._config.network)

    # --- keys

    async def _keep_keys(self, session: Session, message: keys.KeepKeys, payload: memoryview) -> Answer:
        if not self._config.serving:
            raise RefusedError(
                "No node runs in this home that could keep the keys unlocked.", "Start one with 'capsa up'."
            )
        self._keyring.keep(message.entropy, message.seconds)
        return keys.KeysKept(message.seconds), ()

    async def _drop_keys(self, session: Session, message: keys.DropKeys, payload: memoryview) -> Answer:
        self._keyring.drop()
        return c.Done(), ()

    async def _take_keys(self, session: Session, message: keys.TakeKeys, payload: memoryview) -> Answer:
        return keys.KeysTaken(self._keyring.take()), ()

    async def _are_keys_kept(self, session: Session, message: keys.AreKeysKept, payload: memoryview) -> Answer:
        return keys.KeysKept(math.ceil(self._keyring.seconds_left())), ()


def _fitting(heads: Sequence[Head]) -> tuple[Sequence[Head], bytes]:
    """The first heads, as many as an answer has room for; if there are more, also the last one's device.

    All of one device, of which there are a few at the most, are in one answer.
    """
    size = end = 0
    for place, head in enumerate(heads):
        size += len(head.signed)
        if place and head.device != heads[place - 1].device:
            end = place
        if end and (place == LIST_MAX or size > _HEADS_SIZE_MAX):
            return heads[:end], heads[end - 1].device
    return heads, b""
