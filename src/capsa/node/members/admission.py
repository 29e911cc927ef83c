"""Admit new members that present an invite, and get this node admitted to the network."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress

from capsa.core.gossip.sync import Learned
from capsa.core.ids import NodeId
from capsa.core.members.admission import check_joiner
from capsa.core.members.statements import Certificate, admit, read_statement
from capsa.core.messages import Admit, Admitted, Sync
from capsa.core.signatures import decode_signed, encode_signed
from capsa.errors import CapsaError, LostConnectionError, NotMemberError, RefusedError
from capsa.net.addresses import OwnAddressError
from capsa.net.dialler import order_addresses, race
from capsa.net.identity import Peer
from capsa.net.pool import Pool
from capsa.net.secret_choice import UnprovenError
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.runtime import concurrently, loop_time
from capsa.suppression import log_suppressed, suppress_and_log

_log = logging.getLogger(__name__)
_ASKED_AT_ONCE = 8
_CALLERS_MAX = 16
_ROUNDS = 16
"""The maximum number of gossip exchanges in which a recovered device must learn that its owner is a member."""


class Admissions(Component):
    """Admits invited nodes to the network, and requests this node's own admission."""

    def __init__(self, context: NodeContext, members: Members) -> None:
        super().__init__(context)
        self._members = members
        self._one_at_a_time = asyncio.Lock()
        self.refusal: CapsaError | None = None
        """Why a member would not admit this node, when last asked."""
        self._failures: dict[str, CapsaError] = {}
        self._logged: set[str] = set()
        self._callers: asyncio.Queue[Session] = asyncio.Queue(_CALLERS_MAX)
        """Sessions that members opened with this node before it was admitted."""

    def opened(self, session: Session) -> None:
        """Queue an incoming session from a member, so that this node can use it to request its admission."""
        if session.peer.admitted and not session.dialled and not self._members.admitted:
            # If the queue is full, the session is ignored, because members connect again later.
            with suppress(asyncio.QueueFull):
                self._callers.put_nowait(session)

    async def admit(self, peer: Peer, message: Admit) -> tuple[Admitted, Learned]:
        """Countersign a new member's invite; return the reply, and the new statements to gossip.

        A repeated request gets the original admission.
        """
        # Requests are handled one at a time, so that a second use of an invite sees the first admission.
        async with self._one_at_a_time:
            statements = [decode_signed(blob) for blob in message.statements]
            now = int(self._clock.now())
            roster = self._members.roster
            request = check_joiner(roster, statements, now, admitter=self._config.node)
            if request.node != peer.node:
                raise NotMemberError("A joiner asks to admit a device that is not its own.")
            signed = list(message.statements)
            if not request.admitted:
                admission = admit(
                    self._config.device,
                    self._config.network,
                    join_digest=request.join_digest,
                    owner=request.owner,
                    admitted=now,
                )
                signed.append(encode_signed(admission))
            learned = await self._members.learn(statements=signed)
            known = [encode_signed(statement) for statement in self._members.roster.proof(NodeId(request.node))]
            return Admitted(tuple(known)), learned

    async def seek(self, pool: Pool) -> None:
        """Contact members at the bootstrap addresses, with backoff, until this node is admitted to the network.

        A new member asks one node at a time, because a second admission would be wasted work. It also asks members that
        connect to it, since they may be behind routers that block incoming connections. An existing member's new device
        must find out which nodes still exist, so it asks several at once.
        """
        returning = self._returning()
        pause = self._timing.dial_retry
        while not self._members.admitted:
            if returning:
                await self._ask_all(pool)
            else:
                await self._ask_in_turn(pool)
            if not self._members.admitted:
                self._log_failures()
                await (asyncio.sleep(pause) if returning else self._ask_callers(pause))
                pause = min(2 * pause, self._timing.dial_retry_max)

    def _returning(self) -> bool:
        """Whether this device has only its owner's certificate and no invite, so its owner must already be a member."""
        credentials = [read_statement(decode_signed(blob)) for blob in self._members.joiner_credentials()]
        return all(isinstance(body, Certificate) for body in credentials)

    async def _ask_all(self, pool: Pool) -> None:
        at_once = asyncio.Semaphore(_ASKED_AT_ONCE)

        async def ask(address: str) -> None:
            async with at_once:
                if self._members.admitted:
                    return
                with suppress_and_log(CapsaError, reason="The failure to dial has been recorded already."):
                    session = await self._dial(pool, address, returning=True)
                    try:
                        await self._learn_membership(session)
                    except CapsaError as error:
                        self._note(address, error, returning=True)

        await concurrently(map(ask, order_addresses(self._members.bootstrap())))

    async def _ask_in_turn(self, pool: Pool) -> None:
        """Request admission from the member that connects first, and from the next one after each refusal."""
        left = order_addresses(self._members.bootstrap())

        async def dial(address: str, turn: asyncio.Lock) -> tuple[str, Session]:
            try:
                return address, await self._dial(pool, address, returning=False, turn=turn)
            except CapsaError:
                left.remove(address)
                raise

        while left and not self._members.admitted:
            try:
                address, session = await race(tuple(left), dial)
            except CapsaError as error:
                log_suppressed(error, reason="All addresses have failed, and their errors are recorded already.")
                return
            left.remove(address)
            try:
                await self._be_admitted(session)
            except CapsaError as error:
                self._note(address, error, returning=False)

    async def _ask_callers(self, seconds: float) -> None:
        """Request admission from each member that has connected to this node, or connects within the given time."""
        end = loop_time() + seconds
        while not self._members.admitted:
            try:
                async with asyncio.timeout_at(end):
                    session = await self._callers.get()
            except TimeoutError:
                return
            if session.closed:
                continue
            try:
                await self._be_admitted(session)
            except CapsaError as error:
                self._note(session.remote, error, returning=False)

    async def _dial(self, pool: Pool, address: str, *, returning: bool, turn: asyncio.Lock | None = None) -> Session:
        """Open a session to an address, and record the reason if that fails."""
        try:
            return await pool.dial(address, turn=turn)
        except NotMemberError as error:
            # This does not count as a refusal, because only a member can refuse admission.
            _log.warning("no member of the network answers at %s: %s", address, error.message)
            raise
        except CapsaError as error:
            self._note(address, error, returning=returning)
            raise

    def _note(self, address: str, error: CapsaError, *, returning: bool) -> None:
        """Record why an attempt at admission failed, distinguishing a refusal from an unreachable address."""
        if isinstance(error, LostConnectionError) and not isinstance(error, UnprovenError):
            # A member ends the connection of an unknown device without giving a reason.
            self.refusal = NotMemberError(
                "A member refused this node: its owner may no longer be a member."
                if returning
                else "A member refused this node: the invite may have expired, or was used before."
            )
            _log.warning("not admitted by %s: it ended the connection", address)
        elif isinstance(error, RefusedError) and not isinstance(error, OwnAddressError):
            # Reaching this node itself is no refusal, because different households often use the same private
            # addresses.
            self.refusal = error
            _log.warning("not admitted by %s: %s", address, error.message)
        else:
            _log.debug("no member of the network answers at %s: %s", address, error.message)
            self._failures.setdefault(address, error)

    def _log_failures(self) -> None:
        """Log why each address failed and what to do about it, once for each, when none of them worked."""
        for address, error in self._failures.items():
            if address not in self._logged:
                self._logged.add(address)
                reason = f"{error.message} {error.hint}".rstrip()
                _log.warning("no member of the network answers at %s: %s", address, reason)

    async def _be_admitted(self, session: Session) -> None:
        try:
            ask = Admit(tuple(self._members.joiner_credentials()))
            reply = await session.call(ask, timeout=self._timing.ask)
            await self._members.absorb(Sync(statements=reply.body.statements))
        finally:
            # This session is valid only for admission. The next session's handshake proves the new membership.
            session.close()

    async def _learn_membership(self, session: Session) -> None:
        """Receive a member's gossip until it proves that this node's owner is a member. The session stays open."""
        say = self._members.gossip.offer()
        for _ in range(_ROUNDS):
            reply = await session.call(say, timeout=self._timing.ask)
            await self._members.absorb(reply.body)
            if self._members.admitted:
                return
            say = self._members.answer(reply.body)
        raise NotMemberError("A member does not know yet that the owner of this node is a member, too.")
