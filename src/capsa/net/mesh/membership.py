"""Find the other peers by gossip, keep a session with each of them, and notice when one has left."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from msgspec import Struct

from capsa.core.ids import NodeId, format_id
from capsa.core.mesh.directory import Directory, next_pause
from capsa.core.mesh.messages import (
    MESH_REQUESTS,
    NEW_ADDRESSES,
    PEERS_MAX,
    Accepted,
    GetPeers,
    Goodbye,
    Introduce,
    PeerList,
)
from capsa.core.mesh.records import PeerRecord, parse_record
from capsa.core.messages import Ping, Pong
from capsa.core.peers.failure_detector import FailureDetector, NodeState
from capsa.errors import BusyError, CapsaError, IntegrityError, ProtocolError, UnreachableError, UsageError
from capsa.net.addresses import AddressMemory, OwnAddressError
from capsa.net.base import Transport
from capsa.net.identity import Authenticator
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.secret_choice import UnprovenError
from capsa.net.session import Handler, Handlers, Session
from capsa.runtime import Entropy, Signal, TaskOwner, concurrently, loop_time
from capsa.suppression import log_suppressed, suppress_and_log

GOSSIP_SECONDS: Final = 1.0
"""The length of a gossip round, in which a peer asks one other peer for its list."""
RECONNECT_SECONDS: Final = 4.0
"""How long a peer may be without a connection before it counts as having left."""
_TICK_SECONDS: Final = 0.5
_STALL_SECONDS: Final = 5.0
"""The gap between two ticks that shows that this process was suspended, so the others' silence is ignored."""
_ANSWER_SECONDS: Final = 10.0
_GOODBYE_SECONDS: Final = 2.0
_REPORT_SECONDS: Final = 0.8
"""The backoff from which a failed dial is logged. Early failures are normal, as a busy peer drops handshakes."""
_DIALS_MAX: Final = 32

_log = logging.getLogger(__name__)


class RemotePeer(Struct, frozen=True):
    """Another participant of the network, to which messages can be sent."""

    id: str
    """The peer's public key, which it has proved to own."""
    name: str
    """The name that the peer has chosen. Several peers may choose the same name."""
    addresses: tuple[str, ...]
    """The addresses that the peer advertised when it joined."""


class Member(Struct, eq=False):
    """A peer from the moment that it joins until it leaves. If it joins again, it is a new member."""

    peer: RemotePeer
    record: PeerRecord
    connected_at: float
    """The event loop's time at which the member last had an open session."""
    received: int = 0
    """The number of bytes that the member's session had received at the last liveness check."""
    told: PeerRecord | None = None
    """The record of this peer that was last sent to the member."""


class _NoAddressMemory(AddressMemory):
    """Remembers no address. Peers get a new id with each start, so the memory would grow without bound."""

    def worked(self, node: NodeId, address: str) -> None:
        """Ignore the report that a peer was reached at an address, instead of remembering the address."""


class Membership(TaskOwner):
    """Discovers the other peers, stays connected to them, and detects when they leave. `run` owns the peer's tasks."""

    def __init__(
        self, transports: Mapping[str, Transport], identity: Authenticator, handler: Handler, entropy: Entropy
    ) -> None:
        self.members: dict[NodeId, Member] = {}
        self.changed = Signal()
        """Fires when a member joins, reconnects or leaves, and when this peer stops."""
        self.on_reconnect: Callable[[Member], None] = lambda member: None
        self.on_leave: Callable[[Member], None] = lambda member: None
        self.is_stopped = False
        self.bootstrap_failure = ""
        """Why the last dial of a bootstrap address failed; empty if it worked."""
        self.pool = Pool(
            transports,
            identity,
            handler,
            entropy=entropy,
            messages=MESH_REQUESTS,
            features=(NEW_ADDRESSES,),
            on_open=lambda session: self.changed.fire(),
            keep=self.members.__contains__,
            worked=_NoAddressMemory(),
        )
        self.handlers: Handlers = {
            Ping: self._answer_ping,
            Introduce: self._answer_introduction,
            GetPeers: self._list_peers,
            Goodbye: self._answer_goodbye,
        }
        self._identity = identity
        self._entropy = entropy
        self._record: PeerRecord | None = None
        self._directory = Directory()
        self._detector = FailureDetector(identity.node)
        self._dialling: set[NodeId] = set()

    # --- starting and stopping

    async def run(self) -> None:
        try:
            await concurrently([super().run(), self.pool.run(), self._tick(), self._gossip()])
        except Exception:
            _log.exception("this peer has stopped because of an unexpected error")
            raise
        finally:
            self._stop()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Start a task that must not raise, unless this peer has stopped."""
        if self._tasks is None:
            work.close()
        else:
            self._tasks.create_task(work)

    async def begin(self, record: PeerRecord, bootstrap: Sequence[str]) -> None:
        """Wait until `run` has started, and begin to dial the bootstrap addresses. `record` describes this peer."""
        await self.pool.wait_until_running()
        self._record = record
        for address in bootstrap:
            self.spawn(self._bootstrap(address))

    def change_record(self, record: PeerRecord) -> None:
        """Replace this peer's record after its addresses have changed. The members are told at the next tick."""
        self._record = record

    async def say_goodbye(self) -> None:
        """Tell all members that this peer stops, and give its last replies some seconds to reach them."""

        async def tell(session: Session) -> None:
            with suppress_and_log(CapsaError, reason="The member will notice the silence of this peer."):
                await session.call(Goodbye(), timeout=_GOODBYE_SECONDS)
                session.close()
                await session.wait_closed()

        self._stop()
        await concurrently([tell(session) for session in self.pool.sessions.values()])

    def _stop(self) -> None:
        self.is_stopped = True
        for member in list(self.members.values()):
            self._remove(member)
        self.changed.fire()

    # --- for senders and receivers

    async def session_with(self, member: Member) -> Session:
        """Return a member's session, and wait while it reconnects. Raises `UnreachableError` once it has left."""
        node = member.record.node
        while self.members.get(node) is member:
            if (session := self.pool.current(node)) is not None:
                return session
            await self.changed.wait()
        raise UnreachableError("This peer has stopped." if self.is_stopped else f"{member.peer.name} has left.")

    async def wait_for_introduction(self, node: NodeId) -> Member:
        """Wait until a node whose message arrived early has introduced itself, or raise `UnreachableError`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_ANSWER_SECONDS):
                await self.changed.until(lambda: node in self.members or self.is_stopped)
        if node not in self.members:
            raise UnreachableError("The receiver is no longer connected to this peer.")
        return self.members[node]

    # --- joining

    async def _bootstrap(self, address: str) -> None:
        """Keep dialling a bootstrap address whenever the peer there is not connected.

        This reunites the mesh after a network partition that has lasted so long that the peers have forgotten each
        other.
        """
        pause, reported = 0.0, ""
        while not self.is_stopped:
            try:
                session = await self.pool.meet(address, may_replace=False)
                await self._introduce(session)
            # Reaching ourselves is no error, because all peers may share one list of addresses. The address is tried
            # again, since a host name may lead to another peer next time.
            except OwnAddressError:
                pass
            except CapsaError as error:
                self.bootstrap_failure = _explain(address, error)
                if reported != self.bootstrap_failure and pause >= _REPORT_SECONDS:
                    reported = self.bootstrap_failure
                    is_mistake = isinstance(error, UnprovenError | UsageError)
                    _log.log(logging.WARNING if is_mistake else logging.INFO, "%s", reported)
            else:
                pause, reported, self.bootstrap_failure = 0.0, "", ""
                await self._ask_for_peers(session)
                while session.peer.node in self.members:
                    await self.changed.wait()
            pause = next_pause(pause)
            await asyncio.sleep(pause)

    def _dial_due(self) -> None:
        if not self.is_stopped and len(self.members) < PEERS_MAX:
            for record in self._directory.due(loop_time()):
                if len(self._dialling) < _DIALS_MAX:
                    self._start_dial(record)

    def _start_dial(self, record: PeerRecord) -> None:
        if record.node not in self._dialling:
            self._dialling.add(record.node)
            self.spawn(self._dial(record))

    async def _dial(self, record: PeerRecord) -> None:
        try:
            await self._introduce(await self.pool.session(record.node, record.facts.addresses))
        except CapsaError as error:
            pause = self._directory.postpone(record, loop_time())
            level = logging.INFO if _REPORT_SECONDS <= pause < next_pause(_REPORT_SECONDS) else logging.DEBUG
            _log.log(level, "cannot connect to %s: %s", format_id(record.node), error.message)
        finally:
            self._dialling.discard(record.node)

    async def _introduce(self, session: Session) -> None:
        try:
            own = self._own_record()
            reply = (await session.call(Introduce(own.signed), timeout=_ANSWER_SECONDS)).body
            self._admit(session, reply).told = own
        except CapsaError:
            session.retire()
            raise

    async def _answer_introduction(self, session: Session, message: Introduce, payload: memoryview) -> Answer:
        own = self._own_record()
        self._admit(session, message).told = own
        return Introduce(own.signed), ()

    async def _tell_addresses(self, member: Member, session: Session, own: PeerRecord) -> None:
        try:
            reply = (await session.call(Introduce(own.signed), timeout=_ANSWER_SECONDS)).body
            # The member's addresses may have changed too, and it does not repeat what its reply has said.
            if self.members.get(member.record.node) is member:
                self._admit(session, reply)
        except CapsaError as error:
            log_suppressed(error, reason="The record is sent again at the next tick.")
            member.told = None

    def _own_record(self) -> PeerRecord:
        if self._record is None:
            raise BusyError("The peer is starting.")
        return self._record

    def _admit(self, session: Session, introduction: Introduce) -> Member:
        node, record = session.peer.node, parse_record(introduction.record, self._identity.network)
        if record.node != node:
            raise ProtocolError("A peer has introduced itself with the record of another one.")
        if self.is_stopped:
            raise UnreachableError("The peer has stopped.")
        if (member := self.members.get(node)) is not None and member.record.facts.boot != record.facts.boot:
            self._remove(member)  # The peer has restarted.
        if node in self.members:
            self.members[node].record = record
            self.on_reconnect(self.members[node])
        elif len(self.members) >= PEERS_MAX:
            raise BusyError(f"A peer can be connected to at most {PEERS_MAX} others.")
        else:
            peer = RemotePeer(format_id(node), record.facts.name, record.facts.addresses)
            self.members[node] = Member(peer, record, loop_time())
        self._directory.remove(node)
        self._detector.heard(node, loop_time())
        self.changed.fire()
        return self.members[node]

    # --- gossip

    async def _gossip(self) -> None:
        while True:
            await asyncio.sleep(GOSSIP_SECONDS)
            if sessions := [session for node in self.members if (session := self.pool.current(node))]:
                chosen = sessions[int.from_bytes(self._entropy.take(4)) % len(sessions)]
                self.spawn(self._ask_for_peers(chosen))

    async def _ask_for_peers(self, session: Session) -> None:
        try:
            reply = (await session.call(GetPeers(tuple(self.members)), timeout=_ANSWER_SECONDS)).body
        except CapsaError as error:
            log_suppressed(error, reason="The next gossip round asks a random peer again.")
            return
        verified = self._directory.by_signed()
        for signed in reply.records:
            with suppress(IntegrityError):
                record = verified.get(signed) or parse_record(signed, self._identity.network)
                if record.node != self._identity.node and record.node not in self.members:
                    self._directory.add(record, loop_time())
        self._dial_due()

    async def _list_peers(self, session: Session, message: GetPeers, payload: memoryview) -> Answer:
        known = {session.peer.node, *message.connected}
        records = (member.record for node, member in self.members.items() if node not in known)
        return PeerList(tuple(record.signed for record in records if record.facts.addresses)), ()

    # --- leaving

    async def _tick(self) -> None:
        while True:
            before = loop_time()
            await asyncio.sleep(_TICK_SECONDS)
            now = loop_time()
            for member in list(self.members.values()):
                self._watch(member, now, has_stalled=now - before > _STALL_SECONDS)
            result = self._detector.tick(now)
            for event in result.events:
                if event.state is NodeState.GONE:
                    self._give_up(self.members[event.node])
            for node in result.pings:
                if (session := self.pool.current(node)) is not None:
                    self.spawn(self._ping(session))
            self._dial_due()

    def _watch(self, member: Member, now: float, *, has_stalled: bool) -> None:
        """Update a member's liveness, redial or drop it if its connection is lost, and tell it of new addresses.

        Any received byte counts as a sign of life, because a pong may wait behind a large message on a slow connection.
        """
        node = member.record.node
        session = self.pool.sessions.get(node)
        received = member.received if session is None else session.channel.moved_in()
        if has_stalled or received != member.received:
            member.received = received
            self._detector.heard(node, now)
        if has_stalled or session is not None:
            member.connected_at = now
        if now - member.connected_at > RECONNECT_SECONDS:
            self._give_up(member)
        elif (current := self.pool.current(node)) is None:
            # A member is redialled directly, so that it waits neither for a backoff nor for the dials of dead peers.
            self._start_dial(member.record)
        elif member.told != self._record:
            member.told = self._own_record()
            self.spawn(self._tell_addresses(member, current, member.told))

    async def _ping(self, session: Session) -> None:
        with suppress_and_log(CapsaError, reason="The failure detector notices a peer that stays silent."):
            await session.call(Ping(), timeout=_ANSWER_SECONDS)

    async def _answer_ping(self, session: Session, message: Ping, payload: memoryview) -> Answer:
        return Pong(), ()

    async def _answer_goodbye(self, session: Session, message: Goodbye, payload: memoryview) -> Answer:
        if (member := self.members.get(session.peer.node)) is not None:
            self._remove(member)
        return Accepted(), ()

    def _give_up(self, member: Member) -> None:
        """Remove an unresponsive member, but keep its record so that it is dialled again."""
        self._remove(member)
        self._directory.add(member.record, loop_time())
        if (session := self.pool.sessions.get(member.record.node)) is not None:
            session.abort()

    def _remove(self, member: Member) -> None:
        del self.members[member.record.node]
        self._detector.forget(member.record.node)
        self.on_leave(member)
        self.changed.fire()


def _explain(address: str, error: CapsaError) -> str:
    if isinstance(error, UnprovenError):
        return f"The program at {address} ended the handshake. It may have another secret."
    return error.message
