"""A node's session pool: at most one session with each peer, opened on demand and used in both directions.

The callers choose which peers to connect to. If two sessions with one peer exist, `Pool._should_replace` decides which
stays.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from types import MappingProxyType
from typing import Final, TypeAlias
from weakref import WeakValueDictionary

from capsa.core.ids import NodeId
from capsa.core.members.features import LARGE_RECORDS
from capsa.core.messages import Hello, Message
from capsa.core.wire.envelope import Codec
from capsa.errors import (
    BusyError,
    CapsaError,
    DeadlineError,
    LostConnectionError,
    NotMemberError,
    RefusedError,
    UnreachableError,
)
from capsa.net.accept_limiter import AcceptLimiter
from capsa.net.addresses import AddressMemory, OtherNodeError, OwnAddressError
from capsa.net.base import Listener, NoTransportError, Server, Transport
from capsa.net.channel import Channel, ChannelOwner
from capsa.net.dialler import fail, order_addresses, race, resolve
from capsa.net.identity import Authenticator, Peer, Role
from capsa.net.memory import BulkMemory
from capsa.net.rpc import Answer
from capsa.net.secret_choice import SecretChooser
from capsa.net.secure import SecureChannel
from capsa.net.session import Handler, Session
from capsa.net.transports.table import cost_of
from capsa.runtime import Entropy, loop_time, shielded

HANDSHAKE_TIMEOUT_SECONDS: Final = 10.0
"""The time that a peer has, after its connection is accepted, to finish the handshake and send its hello."""
JOINER_SECONDS: Final = 60.0
"""The lifetime of a session with a node that is still joining.

One invite can open any number of such sessions, so the oldest is also closed when there are too many.
"""
DIAL_TIMEOUT_SECONDS: Final = 10.0
"""The time limit for dialling an address, including the handshake and the peer's hello."""
SESSIONS_MAX: Final = 256
"""The number of open sessions above which idle ones are closed, the least recently used first."""
SIMULTANEOUS_SECONDS: Final = 10.0
"""The interval within which two sessions that were dialled in opposite directions count as a simultaneous open."""
SHUT_OUT_SECONDS: Final = 60.0
"""How long a member's hang-up after the handshake is remembered as a rejection. Redials happen more often."""
VERSION: Final = 1

SessionMaker: TypeAlias = Callable[[Callable[[ChannelOwner], Channel], Codec, Handler], Session]

_log = logging.getLogger(__name__)


def _nothing(session: Session) -> None: ...


def _end_old(old: Session, new: Session) -> None:
    """Abort a peer's old session after the peer has restarted. This is the default for `on_rival`."""
    old.abort()


class Pool(Server):
    """Dials and accepts a node's encrypted sessions, and keeps one with each peer.

    Nothing works before `run` has started, and cancelling `run` closes everything. A peer that is not a member yet gets
    a session too, but is not listed in `sessions`; `handler` decides which requests it may make.

    - `messages` has the requests that `handler` answers, and those replies that no `Request` names.
    - `on_open` is called for each session that is kept after the exchange of hellos, and `on_close` when it ends.
    - `on_rival` is called with the old and the new session when a peer reconnects with another boot id. It must end the
      old session, at once or after probing it.
    - `keep` returns whether a node's idle session must stay open even when there are too many sessions.
    - `worked` records the addresses at which nodes have answered.
    - `greet` builds our hello. By default, that has the protocol version, a random boot id and `features`.
    - `check_hello` gets each peer's hello before the session is used. If it raises, the session is refused with that
      error, which a peer that has dialled gets as its reply.
    - `make_session` creates the session for each dialled or accepted connection.
    """

    def __init__(
        self,
        transports: Mapping[str, Transport],
        authenticator: Authenticator,
        handler: Handler,
        *,
        entropy: Entropy,
        messages: Sequence[type[Message]] = (),
        greet: Callable[[Session], Hello] | None = None,
        features: tuple[str, ...] = (),
        check_hello: Callable[[Peer, Hello], None] = lambda peer, hello: None,
        on_open: Callable[[Session], None] = _nothing,
        on_close: Callable[[Session], None] = _nothing,
        on_rival: Callable[[Session, Session], None] = _end_old,
        keep: Callable[[NodeId], bool] = lambda _: False,
        worked: AddressMemory | None = None,
        make_session: SessionMaker = Session,
    ) -> None:
        super().__init__()
        self._transports = transports
        self._authenticator = authenticator
        self._handler = handler
        self._entropy = entropy
        self.set_messages(messages)
        self._static_private = entropy.take(32)
        boot = entropy.take(16)
        self._greet = greet or (lambda session: Hello(VERSION, 0.0, boot, features, observed=session.remote))
        self._check_hello = check_hello
        self._on_open = on_open
        self._on_close = on_close
        self._on_rival = on_rival
        self._keep = keep
        self._make_session = make_session
        self._sessions: dict[NodeId, Session] = {}
        self._opened_at: dict[Session, float] = {}
        self._dials: dict[NodeId, asyncio.Future[Session]] = {}
        self._worked = worked or AddressMemory()
        # Each side keeps the session that it greeted last. Two hellos to one peer must therefore not overlap: their
        # answers could arrive in another order, and each side would retire the session that the other one keeps.
        self._greeting_locks: WeakValueDictionary[NodeId, asyncio.Lock] = WeakValueDictionary()
        self._accept_limiter = AcceptLimiter()
        self._joiners = AcceptLimiter()
        self._secrets = SecretChooser(authenticator, lambda secret: self._session(Role.INITIATOR, secret))
        self._memory = BulkMemory()
        self._shut_out_until = float("-inf")
        self.suspension = ""
        """The reason that was given to `suspend`; empty while the pool is not suspended."""
        self.sessions: Mapping[NodeId, Session] = MappingProxyType(self._sessions)
        """The session with each admitted peer."""

    # --- public interface ------------------------------------------------------------------------

    @property
    def is_shut_out(self) -> bool:
        """Whether this node seems revoked: it has no session, and a member recently hung up after identifying it."""
        return not self._sessions and loop_time() < self._shut_out_until

    def set_messages(self, messages: Sequence[type[Message]]) -> None:
        """Replace `messages` for all later sessions, for an owner whose handlers are made after the pool."""
        self._codec = Codec((Hello, *messages))

    def suspend(self, reason: str) -> None:
        """Abort all sessions, and open none until `resume` is called. Dials fail with `reason` as their message."""
        self.suspension = reason
        for session in list(self._opened_at):
            session.abort()

    def resume(self) -> None:
        """Allow new sessions again after `suspend`."""
        self.suspension = ""

    def _check_suspension(self) -> None:
        if self.suspension:
            raise UnreachableError(self.suspension)

    async def listen(self, address: str) -> Listener:
        """Accept peers at `address`, until the listener is closed; raises as `Transport.listen`."""
        return await self._listen(self._transport(address), address, self._accept)

    async def dial(self, address: str, *, expect: NodeId | None = None, turn: asyncio.Lock | None = None) -> Session:
        """Dial an address, exchange hellos, and return the session with the node that answers.

        If both nodes dial at the same time, the other node's session may be returned. Of several dials that share the
        lock `turn`, at most one succeeds, and it keeps the lock. Cancellation leaves nothing open.

        Raises `NotMemberError` if the other side is not a member, or is not the node in `expect`. Also raises
        `UnreachableError`, `UsageError` and `ProtocolError`.
        """
        async with self._authenticated_session(address, expect) as session:
            turn = turn or asyncio.Lock()
            await turn.acquire()
            try:
                async with self._greeting(session.peer.node):
                    return await self._say_hello(session, address)
            except BaseException:
                turn.release()
                raise

    async def meet(self, address: str, *, may_replace: bool = True) -> Session:
        """Dial an address without knowing which node is there, and return a session with that node.

        An existing session is kept if it uses a cheaper transport, or if a concurrent dial has reached another address
        of the node sooner. If `may_replace` is False, any usable session is kept, so that its long calls continue. A
        node that is not a member yet gets a session too, in which it may ask for admission.
        """
        started = loop_time()
        async with (
            self._authenticated_session(address, None, joiners=True) as session,
            self._greeting(session.peer.node),
        ):
            current = self._sessions.get(session.peer.node) if may_replace else self.current(session.peer.node)
            if current is None or (may_replace and not self._is_better(current, address, started)):
                return await self._say_hello(session, address)
            session.abort()
            return current

    def _is_better(self, current: Session, address: str, dialled_at: float) -> bool:
        """Whether the current session with a node takes a cheaper or a faster route than a new dial of `address`."""
        if cost_of(current.remote) != cost_of(address):
            return cost_of(current.remote) < cost_of(address)
        is_usable = current is self.current(current.peer.node)
        return is_usable and current.dialled and current.remote != address and self._opened_at[current] >= dialled_at

    def _greeting(self, node: NodeId) -> asyncio.Lock:
        return self._greeting_locks.setdefault(node, asyncio.Lock())

    async def _say_hello(
        self, session: Session, address: str, *, last: bool = False, is_retry: bool = False
    ) -> Session:
        self._spawn(session)
        try:
            reply = await session.call(self._greet(session), timeout=DIAL_TIMEOUT_SECONDS)
        except LostConnectionError:
            if is_retry or loop_time() < self._shut_out_until or not session.peer.admitted:
                self._shut_out_until = loop_time() + SHUT_OUT_SECONDS
                raise
            # A node that stops at this moment hangs up too, but only a node that refuses this one does so twice.
            async with self._authenticated_session(address, session.peer.node) as again:
                return await self._say_hello(again, address, last=last, is_retry=True)
        self._shut_out_until = float("-inf")
        self._check_hello(session.peer, reply.body)
        if await self._secrets.renew(session, address, reply.body, seconds=DIAL_TIMEOUT_SECONDS, last=last):
            session.close()
            async with self._authenticated_session(address, session.peer.node) as renewed:
                return await self._say_hello(renewed, address, last=True)
        stands = self._register_session(session, reply.body)
        if session.peer.admitted:
            self._worked.worked(session.peer.node, address)
        return stands

    async def check(self, address: str, *, expect: NodeId) -> None:
        """Test that the expected node answers at an address, without affecting its sessions. Raises like `dial`."""
        async with self._authenticated_session(address, expect) as session:
            session.abort()

    @asynccontextmanager
    async def _authenticated_session(
        self, address: str, expect: NodeId | None, *, joiners: bool = False
    ) -> AsyncIterator[Session]:
        """Dial an address, and yield the session once the peer is authenticated. An error in the body aborts it."""
        await self._running.wait()
        self._check_suspension()
        transport = self._transport(address)
        session: Session | None = None
        try:
            async with asyncio.timeout(DIAL_TIMEOUT_SECONDS):
                session = await self._secrets.open(transport, address)
                peer = session.peer
                if peer.node == self._authenticator.node:
                    raise OwnAddressError(f"The node at {address} is this node, or has its device key.")
                if expect is not None and peer.node != expect:
                    mismatch = OtherNodeError(f"The node at {address} is not the expected one.")
                    mismatch.member = peer.node if peer.admitted else None
                    raise mismatch
                if not (peer.admitted or joiners):
                    raise NotMemberError(f"The node at {address} is not a member of the network yet.")
                yield session
        except BaseException as error:
            if session is not None:
                session.abort()
            if isinstance(error, TimeoutError):
                raise DeadlineError(f"No answer from {address} within {DIAL_TIMEOUT_SECONDS:g} seconds.") from None
            raise

    def current(self, node: NodeId) -> Session | None:
        """Return the session with `node`, if one is open and takes new work."""
        session = self._sessions.get(node)
        return None if session is None or session.closed or session.retiring else session

    async def session(self, node: NodeId, addresses: Sequence[str]) -> Session:
        """Return the open session with a node, or dial its addresses and return the first session that succeeds.

        Addresses at which the node has answered before are tried after the given ones. Concurrent callers share one
        attempt, which continues if one of them is cancelled. Raises `UnreachableError` if no address works.
        """
        await self._running.wait()
        if (current := self.current(node)) is not None:
            return current
        dial = self._dials.get(node)
        if dial is None:
            if self._tasks is None:
                raise LostConnectionError("This node is stopping.")
            dial = self._dials[node] = asyncio.get_running_loop().create_future()
            self._tasks.create_task(self._race(node, tuple(addresses), dial))
        return await shielded(dial)

    async def redial(self, node: NodeId, addresses: Sequence[str], former: Sequence[str] = ()) -> Session:
        """Open a new session with a node by racing its addresses, and replace any existing session.

        The addresses in `former` are tried after the other direct ones.
        """
        known = [one for one in (*addresses, *former) if self.can_dial(one)]
        ordered = order_addresses(known or addresses, worked=self._worked.last(node), former=former)
        if not ordered:
            raise UnreachableError("No address of the node is known.")

        async def attempt(address: str, turn: asyncio.Lock) -> Session:
            with self._worked.trying(node, address, online=bool(self._sessions)):
                return await self.dial(address, expect=node, turn=turn)

        return await race(ordered, attempt)

    # --- dialling --------------------------------------------------------------------------------

    async def _race(self, node: NodeId, addresses: Sequence[str], dial: asyncio.Future[Session]) -> None:
        """Dial a node's addresses, and complete the future `dial`, for which all callers wait, with the outcome."""
        try:
            resolve(dial, await self.redial(node, addresses, self._worked.former(node, addresses)))
        except CapsaError as error:
            fail(dial, UnreachableError(f"The node cannot be reached: {error.message}", error.advice))
        finally:
            if self._dials.get(node) is dial:
                del self._dials[node]
            # This releases the callers after a cancellation, and does nothing if they already have an outcome.
            fail(dial, LostConnectionError("This node is stopping."))

    def can_dial(self, address: str) -> bool:
        """Whether there is a transport for the scheme of an address."""
        return address.partition(":")[0] in self._transports

    def _transport(self, address: str) -> Transport:
        scheme = address.partition(":")[0]
        if scheme not in self._transports:
            known = ", ".join(self._transports)
            raise NoTransportError(
                f"{address!r} is not an address that this node can use without a plug-in.",
                f"It can use {known}.",
            )
        return self._transports[scheme]

    # --- accepting -------------------------------------------------------------------------------

    def _accept(self) -> Channel:
        session = self._session(Role.RESPONDER)
        if self._tasks is None or self.suspension:
            session.abort()
            return session.channel
        self._accept_limiter.enter(session)
        welcoming = self._tasks.create_task(self._serve_accepted(session))
        # A task that is cancelled before it starts runs no cleanup, so this callback closes the session.
        welcoming.add_done_callback(lambda _: session.abort())
        return session.channel

    async def _serve_accepted(self, session: Session) -> None:
        """Serve an accepted connection until it ends. It is aborted if the peer does not send its hello in time."""
        loop = asyncio.get_running_loop()
        alarms = [loop.call_later(HANDSHAKE_TIMEOUT_SECONDS, self._abort_without_hello, session)]
        try:
            peer = await session.opened()
            self._accept_limiter.leave(session)
            if not peer.admitted:
                self._joiners.enter(session)
                alarms.append(loop.call_later(JOINER_SECONDS, session.close))
            await session.run()
        except CapsaError as error:
            _log.debug("refused a connection from %s: %s", session.remote or "an unknown address", error.message)
        finally:
            for alarm in alarms:
                alarm.cancel()
            self._accept_limiter.leave(session)
            self._joiners.leave(session)
            self._closed(session)

    def _abort_without_hello(self, session: Session) -> None:
        if session.hello is None:
            session.abort(DeadlineError("The other side did not finish its handshake in time."))

    # --- sessions --------------------------------------------------------------------------------

    def _session(self, role: Role, secret: bytes | None = None) -> Session:
        return self._make_session(
            lambda owner: SecureChannel(
                owner,
                role,
                self._authenticator,
                self._memory,
                static_private=self._static_private,
                ephemeral_private=self._entropy.take(32),
                secret=secret,
            ),
            self._codec,
            self._handle,
        )

    def _spawn(self, session: Session) -> None:
        if self._tasks is None:
            raise LostConnectionError("This node is stopping.")
        self._tasks.create_task(self._serve(session))

    async def _serve(self, session: Session) -> None:
        try:
            await session.run()
        finally:
            self._closed(session)

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        """Answer hellos; pass on other requests once the peer has said hello."""
        if isinstance(message, Hello):
            self._check_hello(session.peer, message)
            hello = self._secrets.greet(session, message, self._greet(session))
            if not session.outdated:
                self._register_session(session, message)
            return hello, ()
        # A dialled peer's first requests follow its hello closely, and may still arrive after that was refused.
        if session.hello is None and (not session.dialled or session.channel.is_closing):
            raise BusyError("Say hello first.")
        self._secrets.check(session, message)
        return await self._handler(session, message, payload)

    def _register_session(self, session: Session, hello: Hello) -> Session:
        """Register a session whose peer has sent its hello, and return the session that is kept for that peer.

        Raises `RefusedError` if the peer speaks another version of the protocol.
        """
        if hello.version != VERSION:
            raise RefusedError(
                f"Two nodes cannot talk: one speaks version {VERSION} of the protocol, the other {hello.version}.",
                "Update capsa on the one with the lower version.",
            )
        self._check_suspension()
        known = session.hello is not None
        session.hello = hello
        if known:
            return session
        if session.closed:
            raise LostConnectionError("The session ended right after the handshake.")
        session.channel.agree(large=LARGE_RECORDS in hello.features and LARGE_RECORDS in self._greet(session).features)
        node = session.peer.node
        if node == self._authenticator.node:
            raise RefusedError("This node was dialled by itself, or by another one with the same device key.")
        if session.peer.admitted:
            current = self._sessions.get(node)
            if current is not None and not self._should_replace(session, current):
                session.retire(spare=True)
                return current
            self._sessions[node] = session
            if current is not None and current.hello is not None and current.hello.boot != hello.boot:
                self._on_rival(current, session)
            elif current is not None:
                current.retire(spare=True)
            self._close_idle()
        self._opened_at[session] = asyncio.get_running_loop().time()
        self._on_open(session)
        dial = self._dials.get(node)
        if dial is not None and session.peer.admitted:
            resolve(dial, session)
        return session

    def _should_replace(self, new: Session, current: Session) -> bool:
        """Whether a new session should replace the current session with the same peer.

        It normally should, because a peer only dials again if it has restarted or found the old session dead. If both
        sides have dialled at the same time, the session that the lower node id has dialled wins.
        """
        assert new.hello is not None and current.hello is not None
        if current.closed or current.retiring or new.dialled == current.dialled or new.hello.boot != current.hello.boot:
            return True
        if asyncio.get_running_loop().time() - self._opened_at[current] > SIMULTANEOUS_SECONDS:
            return True
        return new.dialled == (self._authenticator.node < new.peer.node)

    def _close_idle(self) -> None:
        for session in sorted(self._sessions.values(), key=lambda one: one.used_at):
            if len(self._sessions) <= SESSIONS_MAX:
                return
            if session.idle and not self._keep(session.peer.node):
                session.retire()
                del self._sessions[session.peer.node]

    def _closed(self, session: Session) -> None:
        if self._opened_at.pop(session, None) is None:
            return
        if self._sessions.get(session.peer.node) is session:
            del self._sessions[session.peer.node]
        self._on_close(session)
