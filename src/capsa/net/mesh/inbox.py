"""Queue the messages of other peers until the application reads them. While the queue is full, the senders wait."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from typing import Any, Final, Self

from msgspec import Struct

from capsa.core.mesh.messages import Accepted, Deliver, Purpose, Withdraw
from capsa.errors import BusyError, CapsaError, ProtocolError, RefusedError, UnreachableError, UsageError
from capsa.net.mesh.membership import Member, Membership, RemotePeer
from capsa.net.mesh.streams import Stream, StreamTable
from capsa.net.mesh.values import decode_value, encode_value
from capsa.net.rpc import REQUESTS_MAX, Answer
from capsa.net.session import Handlers, Session
from capsa.runtime import Signal, loop_time

MESSAGES_MAX: Final = 1024
SIZE_MAX: Final = 64 * 1024 * 1024
STALL_SECONDS: Final = 5.0
"""How long the application may leave its full inbox unread before broadcasts are refused instead of waiting."""

_log = logging.getLogger(__name__)


class _Delivery(Struct, eq=False):
    """A message that the application has not read yet."""

    sender: RemotePeer
    purpose: Purpose
    payload: memoryview
    stream: Stream | None
    outcome: asyncio.Future[bytes | CapsaError]
    """What the sender gets in reply."""

    def settle(self, outcome: bytes | CapsaError) -> None:
        if not self.outcome.done():
            self.outcome.set_result(outcome)


class IncomingMessage:
    """A message from another peer. The id of its sender is authenticated."""

    def __init__(self, delivery: _Delivery) -> None:
        self.sender: RemotePeer = delivery.sender
        self.data: Any = decode_value(delivery.payload)
        self.is_request: bool = delivery.purpose is Purpose.REQUEST
        """Whether the sender waits for `reply` or `refuse`."""
        self.stream: Stream | None = delivery.stream
        """The stream that the sender has opened with this message, if any."""
        self._delivery = delivery
        self._is_answered = False

    def __repr__(self) -> str:
        return f"IncomingMessage(sender={self.sender.name!r}, is_request={self.is_request})"

    def reply(self, data: object = None) -> None:
        """Answer a request, now or later from another task. This has no effect if the sender does not wait."""
        self._answer(encode_value(data))

    def refuse(self, reason: str) -> None:
        """Make the sender's request raise `RefusedError` with this reason, or make its stream fail."""
        self._answer(RefusedError(str(reason)))
        if self.stream is not None:
            self.stream.abort()

    def _answer(self, outcome: bytes | CapsaError) -> None:
        if self._is_answered:
            raise UsageError("This message has been answered already.")
        self._is_answered = True
        self._delivery.settle(outcome)


class Inbox:
    """The incoming messages of one peer, in their order of arrival."""

    def __init__(self, membership: Membership, streams: StreamTable) -> None:
        self.handlers: Handlers = {Deliver: self._take, Withdraw: self._withdraw}
        self._membership = membership
        self._streams = streams
        self._queue: deque[_Delivery] = deque()
        self._size = 0
        self._waiting: dict[_Delivery, None] = {}
        """The deliveries that wait for space in the queue, in order. The sessions limit their number."""
        self._unsettled: dict[tuple[Session, int], _Delivery] = {}
        self._withdrawn: dict[Member, dict[int, None]] = {}
        """The numbers of the messages that each member has recently cancelled. A cancellation may arrive first."""
        self._arrived = Signal()
        self._moved_at = 0.0
        """When a message last entered or left the queue."""
        self._is_closed = False

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> IncomingMessage:
        """Wait for the next message, until the peer has stopped. Cancellation loses no message."""
        while not self._is_closed:
            if not self._queue:
                await self._arrived.wait()
                continue
            delivery = self._queue.popleft()
            self._size -= len(delivery.payload)
            self._moved_at = loop_time()
            self._fill()
            # A request that is settled before it was read has been cancelled by its sender.
            if delivery.purpose is Purpose.REQUEST and delivery.outcome.done():
                continue
            try:
                return IncomingMessage(delivery)
            except ProtocolError as error:
                _log.warning("dropped a message of %s: %s", delivery.sender.name, error.message)
                delivery.settle(error)
                if delivery.stream is not None:
                    delivery.stream.abort()
        raise StopAsyncIteration

    def forget(self, member: Member) -> None:
        """Discard the bookkeeping for a member that has left. Its queued messages stay."""
        self._withdrawn.pop(member, None)

    def close(self) -> None:
        """End all reading, and fail the senders that still wait."""
        self._is_closed = True
        for delivery in self._unsettled.values():
            delivery.settle(UnreachableError("The receiver has stopped."))
        self._queue.clear()
        self._arrived.fire()

    async def _take(self, session: Session, message: Deliver, payload: memoryview) -> Answer:
        node = session.peer.node
        member = self._membership.members.get(node) or await self._membership.wait_for_introduction(node)
        if message.number in self._withdrawn.get(member, ()):
            raise _withdrawn()
        stream = self._streams.accept(member, message.stream) if message.purpose is Purpose.STREAM else None
        delivery = _Delivery(member.peer, message.purpose, payload, stream, asyncio.get_running_loop().create_future())
        self._unsettled[session, message.number] = delivery
        self._waiting[delivery] = None
        try:
            self._fill()
            if message.purpose is Purpose.BROADCAST:
                await self._wait_unless_stalled(delivery)
            if isinstance(outcome := await delivery.outcome, CapsaError):
                raise outcome
        except BaseException:
            if stream is not None:
                stream.abort()
            raise
        finally:
            self._unsettled.pop((session, message.number), None)
            self._waiting.pop(delivery, None)
        return Accepted(), (outcome,)

    async def _wait_unless_stalled(self, delivery: _Delivery) -> None:
        """Wait until a broadcast is queued, but raise `BusyError` if the application has stopped reading its inbox.

        Otherwise, one stalled receiver would make every broadcast wait for its whole timeout.
        """
        while not delivery.outcome.done():
            if (patience := self._moved_at + STALL_SECONDS - loop_time()) <= 0:
                raise BusyError("The receiver does not read its messages.")
            await asyncio.wait([delivery.outcome], timeout=patience)

    def _fill(self) -> None:
        """Move waiting deliveries to the queue, as far as it has space."""
        while self._waiting and len(self._queue) < MESSAGES_MAX and self._size < SIZE_MAX:
            delivery = next(iter(self._waiting))
            del self._waiting[delivery]
            if delivery.outcome.done():
                continue
            self._queue.append(delivery)
            self._size += len(delivery.payload)
            self._moved_at = loop_time()
            if delivery.purpose is not Purpose.REQUEST:
                delivery.settle(b"")
            self._arrived.fire()

    async def _withdraw(self, session: Session, message: Withdraw, payload: memoryview) -> Answer:
        if (delivery := self._unsettled.get((session, message.number))) is not None:
            delivery.settle(_withdrawn())
        elif (member := self._membership.members.get(session.peer.node)) is not None:
            numbers = self._withdrawn.setdefault(member, {})
            numbers[message.number] = None
            if len(numbers) > REQUESTS_MAX:
                del numbers[next(iter(numbers))]
        return Accepted(), ()


def _withdrawn() -> RefusedError:
    return RefusedError("The sender has withdrawn this message.")
