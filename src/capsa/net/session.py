"""A session: calls in both directions over one channel, with a task for each request."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final, TypeAlias

from capsa.core.ids import Buffer
from capsa.core.messages import PAYLOAD_SIZE_MAX, Failure, Hello, Message, Request
from capsa.core.wire.envelope import Codec, Envelope, Type, parse_envelope
from capsa.core.wire.frames import Outgoing
from capsa.errors import (
    CapsaError,
    DeadlineError,
    LostConnectionError,
    ProtocolError,
    UnknownKindError,
)
from capsa.net.channel import Channel, ChannelOwner
from capsa.net.deadline import MovingDeadline
from capsa.net.identity import Peer
from capsa.net.rpc import (
    HANDLERS_MAX,
    REPLY_BYTES_MAX,
    REQUEST_BYTES_MAX,
    REQUESTS_MAX,
    Answer,
    CallLimits,
    Reply,
)
from capsa.runtime import TaskGroup, shielded

LIFETIME_SECONDS: Final = 24 * 3600.0
"""The age at which a session is retired, so that it is replaced by a session with new keys."""
RETIRE_GRACE_SECONDS: Final = 30.0
"""How long a retired session may take to finish what is under way."""
_LINGER_SECONDS: Final = 1.0
"""How long a retired session stays open after becoming idle, so that requests in transit still get answers."""
_REQUEST_NUMBERS: Final = 2**32

_log = logging.getLogger(__name__)

Handler: TypeAlias = "Callable[[Session, Message, memoryview], Awaitable[Answer]]"
"""A function that answers a request. It gets the session, the message and its payload, and returns the reply's.

It may keep the request's payload, but must not change the payload that it returns. A `CapsaError` that it raises is
raised again at the caller. Other errors are logged, and reach the caller as a generic failure.
"""

MessageHandler: TypeAlias = "Callable[[Session, Any, memoryview], Awaitable[Answer]]"
"""A request handler like `Handler`, for one particular type of message."""
Handlers: TypeAlias = "Mapping[type[Message], MessageHandler]"


class _Call:
    """A request of ours that the other side has not answered yet, even if its caller no longer waits."""

    __slots__ = ("answer_size", "reply", "reply_type", "size")

    def __init__(self, request: Message, size: int, answer_size: int, reply: asyncio.Future[Reply[Any]]) -> None:
        self.reply_type = request.reply_type() if isinstance(request, Request) else None
        """The type that the reply must have; None if it may be any that the session knows."""
        self.size = size
        self.answer_size = answer_size
        self.reply = reply


class _Request:
    """A request of the other side that waits for its handler."""

    __slots__ = ("message", "number", "payload")

    def __init__(self, number: int, message: Message, payload: memoryview) -> None:
        self.number = number
        self.message = message
        self.payload = payload


class Session:
    """Carries concurrent requests and replies, in both directions, over one connection to a peer.

    A session is created before its connection. Pass its attribute `channel` to the transport as the receiver.
    """

    def __init__(self, channel: Callable[[ChannelOwner], Channel], codec: Codec, handler: Handler) -> None:
        self.channel = channel(self)
        self.hello: Hello | None = None
        """The peer's hello message; None until it has arrived, or if this kind of session has none."""
        self.dialled = False
        """Whether this side dialled."""
        self.retiring = False
        """Whether the session is being phased out: it should get no new calls, and closes once it is idle."""
        self.outdated = False
        """Whether the session was opened with an old network secret, and so may only exchange newer secrets."""
        loop = asyncio.get_running_loop()
        self.used_at = loop.time()
        """The event loop's time at which a request was last sent or received."""
        self._loop = loop
        self._codec = codec
        self._handler = handler
        self._peer: Peer | None = None
        self._opened: asyncio.Future[Peer] = loop.create_future()
        self._ended: asyncio.Future[None] = loop.create_future()
        self._error: CapsaError | None = None
        self._next_request = 0
        self._calls: dict[int, _Call] = {}
        self._call_limits = CallLimits()
        self._requests: deque[_Request] = deque()
        self._handled: dict[int, int] = {}
        self._handled_bytes = 0
        self._paused = False
        self._reply_bytes = 0
        self._tasks: TaskGroup | None = None
        self._handlers: dict[int, asyncio.Task[None]] = {}
        self._direct_requests: set[asyncio.Task[Answer | Failure]] = set()
        """The running handlers of `handle_directly`, whether this side answers the requests or has made them."""
        self._timers: list[asyncio.TimerHandle] = []
        self._spare = False
        self._linger: asyncio.TimerHandle | None = None

    def __repr__(self) -> str:
        return f"Session({self.channel.remote or 'not connected'})"

    # --- public interface ------------------------------------------------------------------------

    @property
    def peer(self) -> Peer:
        """Return the proven identity of the other end, once the session is open."""
        assert self._peer is not None
        return self._peer

    @property
    def remote(self) -> str:
        """Return the other end's address, for display."""
        return self.channel.remote

    @property
    def closed(self) -> bool:
        """Whether the session has ended."""
        return self._ended.done()

    @property
    def idle(self) -> bool:
        """Whether no request is outstanding in either direction."""
        return not self._calls and not self._handled and not self._direct_requests

    async def opened(self) -> Peer:
        """Wait for the handshake, and return the peer's identity or raise the failure.

        The caller must set a timeout.
        """
        return await shielded(self._opened)

    async def wait_closed(self) -> None:
        """Wait until the session has ended."""
        await shielded(self._ended)

    async def call[R: Message](
        self,
        message: Request[R],
        payload: Sequence[Buffer] = (),
        *,
        timeout: float | None,
        while_moving: bool = True,
        answer_size: int = 0,
    ) -> Reply[R]:
        """Send a request with a payload of at most `PAYLOAD_SIZE_MAX` bytes, and return the reply.

        The call waits while too many requests are in flight. The buffers of `payload` must stay unchanged until it
        returns. Cancellation withdraws a request whose transmission has not begun.

        The reply has the type that the request names, or else `ProtocolError` is raised. A program may also send a
        plain `Message`, whose reply can have any type that the session knows.

        Raises the error that the other side has replied with, `DeadlineError` after `timeout` seconds without
        progress, and `LostConnectionError` when the session ends. After the last two, the request may or may not have
        been handled, and the caller decides whether to repeat it.

        `MovingDeadline` defines progress. If `while_moving` is false, `timeout` limits the whole call instead.
        `answer_size` is the expected size of a large reply. Calls with small replies overtake those that wait for a
        large one.
        """
        size = sum(memoryview(part).nbytes for part in payload)
        assert size <= PAYLOAD_SIZE_MAX, size
        request = self._next_request
        self._next_request = (request + 1) % _REQUEST_NUMBERS
        if timeout is None:
            return await self._call(request, message, payload, size, answer_size)
        try:
            async with asyncio.timeout(None if while_moving else timeout) as limit:
                if not while_moving:
                    return await self._call(request, message, payload, size, answer_size)
                with MovingDeadline(limit, timeout, self.channel, partial(self._calls_before, request)) as deadline:
                    return await self._call(request, message, payload, size, answer_size, deadline.restart)
        except TimeoutError:
            raise DeadlineError(f"No answer came within {timeout:g} seconds.") from None

    async def handle_directly(self, other_side: Session, message: Message, payload: memoryview) -> Answer:
        """Answer a request of the other side without the connection, because that side runs in this event loop.

        The outcome is the same as that of the other side's `call`. The handler continues if the caller is cancelled,
        and is cancelled when the session ends. Until it has ended, neither side is idle.
        """
        if self._tasks is None or self.closed:
            raise self._lost()
        self.used_at = self._loop.time()
        task = self._tasks.create_task(self._outcome_of(message, payload))

        def finish(_: object) -> None:
            for side in (self, other_side):
                side._direct_requests.remove(task)
                side._close_if_retired()

        for side in (self, other_side):
            side._direct_requests.add(task)
        task.add_done_callback(finish)
        await asyncio.wait((task,))
        if task.cancelled():
            raise self._lost()
        if isinstance(outcome := task.result(), Failure):
            raise outcome.as_error()
        return outcome

    def close(self) -> None:
        """Close the session after sending the queued messages. Unanswered calls fail."""
        self.channel.close()

    def abort(self, error: CapsaError | None = None) -> None:
        """Close the session at once, dropping the queued messages. `error` is reported as the reason."""
        self.channel.abort(error)

    def retire(self, *, spare: bool = False) -> None:
        """Phase the session out: close it once it is idle, or after `RETIRE_GRACE_SECONDS` at the latest.

        Set `spare` if the only reason is that another session replaces it. It then stays open while requests follow
        each other closely.
        """
        self._spare = spare and (self._spare or not self.retiring)
        if not self.retiring and not self.closed:
            self.retiring = True
            self._timers.append(self._loop.call_later(RETIRE_GRACE_SECONDS, self.close))
            self._close_if_retired()

    async def run(self) -> None:
        """Handle the other side's requests until the session ends; cancelling this ends it."""
        try:
            async with TaskGroup() as tasks:
                self._tasks = tasks
                try:
                    self._start_handlers()
                    await self.wait_closed()
                    for task in (*self._handlers.values(), *self._direct_requests):
                        task.cancel()
                finally:
                    # A task group that is shutting down accepts no new tasks.
                    self._tasks = None
        finally:
            self.abort()

    # --- called by the channel -------------------------------------------------------------------

    def proven(self, peer: Peer) -> None:
        self._peer = peer
        self._timers.append(self._loop.call_later(LIFETIME_SECONDS, self.retire))
        self._opened.set_result(peer)

    def received(self, message: memoryview) -> None:
        envelope = parse_envelope(message)
        if envelope.type is Type.REPLY:
            self._answered(envelope)
            return
        number, size = envelope.request, len(envelope.payload)
        if len(self._handled) >= REQUESTS_MAX or number in self._handled:
            raise ProtocolError("The other side sent more requests at once than a session allows.")
        self.used_at = self._loop.time()
        self._handled[number] = size
        self._handled_bytes += size
        if self._handled_bytes > REQUEST_BYTES_MAX:
            self._paused = True
            self.channel.pause_reading()
        try:
            body = self._codec.decode(envelope)
        except UnknownKindError as error:
            self._reply(number, self._encode(number, self._codec.failure.of(error)))
            return
        self._requests.append(_Request(number, body, envelope.payload))
        self._start_handlers()

    def worn(self) -> None:
        self.retire()

    def ended(self, error: CapsaError | None) -> None:
        self._error = error
        for timer in self._timers:
            timer.cancel()
        lost = self._lost()
        if not self._opened.done():
            self._opened.set_exception(
                error
                or LostConnectionError(
                    "The other side ended the connection during the handshake.",
                    "It may belong to another network, or not admit this node.",
                )
            )
            # Retrieving the exception keeps asyncio from logging it if no caller is waiting.
            self._opened.exception()
        for call in self._calls.values():
            if not call.reply.done():
                call.reply.set_exception(lost)
                call.reply.exception()
        self._calls.clear()
        self._call_limits.close(lost)
        self._requests.clear()
        self._ended.set_result(None)

    # --- calls -----------------------------------------------------------------------------------

    def _lost(self) -> LostConnectionError:
        because = f" ({self._error.message})" if self._error is not None else ""
        return LostConnectionError(f"The session ended before the answer came{because}.")

    def _calls_before(self, request: int) -> frozenset[int]:
        """Return the numbers of the unanswered calls that were made before the given one. Numbers wrap around."""
        return frozenset(one for one in self._calls if 0 < (request - one) % _REQUEST_NUMBERS < _REQUEST_NUMBERS // 2)

    async def _call(
        self,
        request: int,
        message: Message,
        payload: Sequence[Buffer],
        size: int,
        answer_size: int,
        on_sent: Callable[[], None] | None = None,
    ) -> Reply[Any]:
        if self.closed:
            raise self._lost()
        head = self._codec.encode(Type.REQUEST, request, message, size)
        await self._call_limits.enter(size, answer_size)
        if self.closed:
            raise self._lost()
        reply: asyncio.Future[Reply[Any]] = self._loop.create_future()
        self._calls[request] = _Call(message, size, answer_size, reply)
        self.used_at = self._loop.time()
        outgoing = self.channel.send((head, *payload), on_sent)
        try:
            return await reply
        except asyncio.CancelledError:
            self._forget(request, outgoing)
            raise
        finally:
            # This breaks a reference cycle through the error's traceback, which would keep the payload in memory.
            del reply

    def _forget(self, request: int, outgoing: Outgoing) -> None:
        """Withdraw a cancelled request. If its transmission has begun, it keeps its slot until it is answered."""
        call = self._calls.get(request)
        if call is not None and self.channel.withdraw(outgoing):
            del self._calls[request]
            self._call_limits.leave(call.size, call.answer_size)
            self._close_if_retired()

    def _answered(self, envelope: Envelope) -> None:
        call = self._calls.get(envelope.request)
        if call is None:
            raise ProtocolError("The other side sent an answer without a request.")
        if not call.reply.done():
            # The call is still registered here, so that it fails with the session if the answer is malformed.
            self._resolve_reply(envelope, call)
        del self._calls[envelope.request]
        self._call_limits.leave(call.size, call.answer_size)
        self._close_if_retired()

    def _resolve_reply(self, envelope: Envelope, call: _Call) -> None:
        if call.reply_type and envelope.code not in (call.reply_type.code, Failure.code):
            call.reply.set_exception(ProtocolError("The other side sent a reply that does not fit the request."))
            return
        try:
            body = self._codec.decode(envelope, call.reply_type)
        except UnknownKindError as error:
            call.reply.set_exception(error)
            return
        if isinstance(body, Failure):
            call.reply.set_exception(body.as_error())
        else:
            call.reply.set_result(Reply(body, envelope.payload))

    def _close_if_retired(self) -> None:
        """End a retired session when nothing is under way."""
        if self.retiring and self.idle and not self.closed:
            if self._spare and self._linger is not None:
                self._linger.cancel()
                self._timers.remove(self._linger)
            self._linger = self._loop.call_later(_LINGER_SECONDS, self._close_if_idle)
            self._timers.append(self._linger)

    def _close_if_idle(self) -> None:
        if self.idle:
            self.close()

    # --- requests --------------------------------------------------------------------------------

    def _start_handlers(self) -> None:
        while (
            self._requests
            and self._tasks is not None
            and len(self._handlers) < HANDLERS_MAX
            and self._reply_bytes < REPLY_BYTES_MAX
        ):
            request = self._requests.popleft()
            self._handlers[request.number] = self._tasks.create_task(self._handle(request))

    async def _handle(self, request: _Request) -> None:
        number = request.number
        try:
            body, payload = await self._handler(self, request.message, request.payload)
            answer = self._encode(number, body, payload)
        except asyncio.CancelledError:
            self.abort()
            raise
        except Exception as error:  # noqa: BLE001 - a handler's bug does not end the session
            answer = self._encode(number, self._failure_of(error))
        del self._handlers[number]
        if not self.closed:
            self._reply(number, answer)
            self._start_handlers()

    async def _outcome_of(self, message: Message, payload: memoryview) -> Answer | Failure:
        try:
            return await self._handler(self, message, payload)
        except asyncio.CancelledError:
            self.abort()
            raise
        except Exception as error:  # noqa: BLE001 - a handler's bug does not end the session
            return self._failure_of(error)

    def _failure_of(self, error: Exception) -> Failure:
        if isinstance(error, CapsaError):
            return self._codec.failure.of(error)
        _log.error("a handler failed", exc_info=error)
        return Failure(CapsaError.kind, "The other side failed to handle the request; its log says more.")

    def _encode(self, number: int, body: Message, payload: Sequence[Buffer] = ()) -> Sequence[Buffer]:
        payload_size = sum(memoryview(part).nbytes for part in payload)
        return (self._codec.encode(Type.REPLY, number, body, payload_size), *payload)

    def _reply(self, number: int, answer: Sequence[Buffer]) -> None:
        size = sum(memoryview(part).nbytes for part in answer)
        self._reply_bytes += size
        self._handled_bytes -= self._handled[number]
        self._handled[number] = 0
        if self._paused and self._handled_bytes <= REQUEST_BYTES_MAX:
            self._paused = False
            self.channel.resume_reading()
        self.channel.send(answer, lambda: self._replied(number, size))

    def _replied(self, number: int, size: int) -> None:
        """Stop counting a request once its reply is sent. Counting it until then limits peers that never read."""
        del self._handled[number]
        self._reply_bytes -= size
        self._start_handlers()
        self._close_if_retired()
