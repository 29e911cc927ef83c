"""Byte streams between two peers, in both directions, with credit-based flow control.

The bytes travel in numbered pieces. A writer may be `WINDOW` pieces ahead of the reading application, so a receiver can
always take a piece at once, and a stream that nobody reads holds up nothing else. All messages of a stream can be
repeated, which lets it continue on a new connection.
"""

from __future__ import annotations

from collections import deque
from types import TracebackType
from typing import Final, Self

from capsa.core.ids import Buffer, NodeId
from capsa.core.mesh.messages import Accepted, StreamCredit, StreamPiece, StreamReset
from capsa.core.messages import Request
from capsa.errors import BusyError, CapsaError, LostConnectionError, ProtocolError, UsageError
from capsa.net.mesh.membership import Member, Membership
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.runtime import Signal
from capsa.suppression import suppress_and_log

PIECE_SIZE_MAX: Final = 512 * 1024
WINDOW: Final = 8
"""The flow-control window: the number of pieces that a writer may send before the reader has consumed them."""
STREAMS_MAX: Final = 256
"""The maximum number of open streams of a peer, whichever side has opened them."""


class Stream:
    """One end of a stream, which carries any number of bytes in both directions.

    Use a stream in `async with`, which closes it, or aborts it after an exception. `async for` yields the incoming
    bytes, in chunks that need not match the writes. The reader can be up to 4.5 MiB behind the writer.

    A stream continues if the connection is lost and restored within three seconds. It waits for as long as the other
    peer is connected; use `asyncio.timeout` to set a limit.
    """

    def __init__(self, state: StreamState) -> None:
        self._state = state
        self._is_writing = False
        self._is_abandoned = False
        """Whether the application has called `abort`, and so needs no error from `close`."""

    async def write(self, data: Buffer) -> None:
        """Send bytes, and wait while the reader is too far behind. A cancelled write aborts the stream.

        Raises `LostConnectionError` if the stream has failed, or the other side has closed it.
        """
        self._check_not_writing()
        view = memoryview(data).cast("B")
        self._is_writing = True
        try:
            await self._state.write(view, may_change=not isinstance(data, bytes))
        except CapsaError:
            raise
        except BaseException:
            # The stream cannot continue, because the caller does not know how much was sent.
            self._state.abort()
            raise
        finally:
            self._is_writing = False

    def write_eof(self) -> None:
        """Tell the reader that no more bytes follow. This side can still read."""
        self._check_not_writing()
        self._state.end_writing()

    async def read(self) -> bytes:
        """Return the next bytes, or `b""` after the last ones. A truncated stream raises `LostConnectionError`."""
        return await self._state.read()

    async def close(self) -> None:
        """Stop reading and writing, and wait until the other application has read all that was written.

        Raises `LostConnectionError` if it never will, or if the stream has been aborted other than by `abort` here.

        That the bytes were read does not mean that they were saved. To know that, call `write_eof`, and read an answer
        from the stream.
        """
        if self._is_abandoned:
            return
        try:
            self.write_eof()
            await self._state.close()
        except BaseException:
            self._state.abort()
            raise

    def abort(self) -> None:
        """Make the stream fail at both ends."""
        self._is_abandoned = True
        self._state.abort()

    def _check_not_writing(self) -> None:
        if self._is_writing:
            raise UsageError("Another task is still writing to this stream.")

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        if data := await self.read():
            return data
        raise StopAsyncIteration

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if error is None:
            await self.close()
        else:
            self.abort()


class StreamState:
    """The state of one end of a `Stream`: its buffered pieces, its flow control, and how far it is closed."""

    def __init__(self, table: StreamTable, member: Member, stream: bytes) -> None:
        self.member = member
        self.id = stream
        self.is_accepted = False
        """Whether the other side is known to have this stream."""
        self._table = table
        self._changed = Signal()
        self._failure = ""
        self._is_aborted = False
        """Whether one of the applications has aborted the stream, as opposed to a failure of the connection."""
        self._calls = 0
        """The number of this stream's messages that were sent and not yet answered."""

        self._unsent: deque[Buffer] = deque()
        """The written chunks that flow control does not allow to send yet. Small writes are appended to the last."""
        self._written = 0
        """The number of data chunks that writes to this stream have produced so far, whether sent or still queued."""
        self._sent = 0
        self._read_there = 0
        self._has_written_end = False
        self._is_closed_there = False

        self._unread: dict[int, memoryview] = {}
        """The received pieces that were not read yet, by their indexes. A small piece may overtake a large one."""
        self._read = 0
        self._end: int | None = None
        """The index of the empty piece that ends the incoming data; None until it has arrived."""
        self._is_closed = False

    # --- writing

    async def write(self, data: memoryview, *, may_change: bool) -> None:
        if self._has_written_end:
            raise UsageError("This stream is closed for writing.")
        while data:
            if self._failure or self._is_closed_there:
                raise self._error()
            last = self._unsent[-1] if self._unsent else None
            if isinstance(last, bytearray) and (room := PIECE_SIZE_MAX - len(last)):
                last += data[:room]
                data = data[room:]
            elif last is None:
                piece, data = data[:PIECE_SIZE_MAX], data[PIECE_SIZE_MAX:]
                self._unsent.append(bytearray(piece) if may_change or len(piece) < PIECE_SIZE_MAX else piece)
                self._written += 1
                self._send_pieces()
            else:
                await self._changed.wait()

    def end_writing(self) -> None:
        if not self._has_written_end:
            self._has_written_end = True
            self._unsent.append(b"")
            self._send_pieces()

    def take_credit(self, credit: StreamCredit) -> None:
        self._read_there = max(self._read_there, min(credit.read, self._sent))
        self._is_closed_there |= credit.is_closed
        self._send_pieces()
        self._note_change()

    def _send_pieces(self) -> None:
        while self._unsent and self._sent < self._read_there + WINDOW and not self._is_closed_there:
            self._send(StreamPiece(self.id, self._sent), self._unsent.popleft())
            self._sent += 1

    # --- reading

    async def read(self) -> bytes:
        while self._read not in self._unread:
            if self._read == self._end:
                # The last credit must be delivered first, because the writer waits for it and this program may exit
                # next.
                await self._finish_calls()
                return b""
            if self._is_closed:
                raise UsageError("This stream is closed.")
            if self._failure:
                raise self._error()
            await self._changed.wait()
        data = bytes(self._unread.pop(self._read))
        self._read += 1
        if self._read == self._end or self._read % (WINDOW // 2) == 0:
            self.send_credit()
        return data

    def take_piece(self, index: int, data: memoryview) -> None:
        if index >= self._read + WINDOW or len(data) > PIECE_SIZE_MAX:
            self.fail(f"{self.member.peer.name} has sent more than a stream allows.")
            raise ProtocolError("A stream has exceeded its window.")
        if index < self._read or self._is_closed:
            return
        if data:
            self._unread[index] = data
        else:
            self._end = index
            if self._read == index:
                self.send_credit()
        self._note_change()

    def send_credit(self) -> None:
        self._send(StreamCredit(self.id, self._read, self._is_closed))

    # --- ending

    async def close(self) -> None:
        if self._is_aborted:
            raise self._error()
        if not self._is_closed:
            self._is_closed = True
            self._unread.clear()
            self.send_credit()
            self._changed.fire()
        await self._changed.until(lambda: self._is_writing_over or bool(self._failure))
        await self._finish_calls()
        if self._read_there < self._written:
            raise self._error()

    def abort(self) -> None:
        if not self._failure:
            self._table.membership.spawn(self._send_reset())
            self.fail("The stream was aborted.")
            self._is_aborted = True

    def take_reset(self) -> None:
        self.fail(f"{self.member.peer.name} has aborted the stream.")
        # If this side has already closed, the other side aborts only because it has lost its reader.
        self._is_aborted = not self._is_closed

    def fail(self, reason: str) -> None:
        """Mark the stream as failed on this side, and drop its buffers. A completed direction is not affected."""
        self._failure = self._failure or reason
        self._unread.clear()
        self._unsent.clear()
        self._note_change()

    @property
    def _is_writing_over(self) -> bool:
        return self._is_closed_there or (self._has_written_end and self._read_there >= self._written)

    def _note_change(self) -> None:
        is_reading_over = self._is_closed or self._read == self._end
        if self._failure or (is_reading_over and self._is_writing_over and not self._calls):
            self._table.remove(self)
        self._changed.fire()

    def _error(self) -> LostConnectionError:
        closed = f"{self.member.peer.name} has closed the stream without reading all of it."
        return LostConnectionError(self._failure or closed)

    # --- messages

    def _send(self, message: Request[Accepted], *payload: Buffer) -> None:
        if not self._failure:
            self._calls += 1
            self._table.membership.spawn(self._call_or_fail(message, *payload))

    async def _finish_calls(self) -> None:
        await self._changed.until(lambda: not self._calls or bool(self._failure))

    async def _call_or_fail(self, message: Request[Accepted], *payload: Buffer) -> None:
        try:
            await self._call(message, *payload)
        except CapsaError as error:
            self.fail(error.message)
        finally:
            self._calls -= 1
            self._note_change()

    async def _send_reset(self) -> None:
        with suppress_and_log(CapsaError, reason="The other side's stream ends with the session at the latest."):
            await self._call(StreamReset(self.id))

    async def _call(self, message: Request[Accepted], *payload: Buffer) -> None:
        """Repeat a message on each new session, until it is answered or the member has left."""
        while True:
            session = await self._table.membership.session_with(self.member)
            try:
                await session.call(message, payload, timeout=None)
                return
            except LostConnectionError:
                if not session.closed:
                    raise


class StreamTable:
    """The open streams of one peer."""

    def __init__(self, membership: Membership) -> None:
        self.membership = membership
        self.handlers: Handlers = dict.fromkeys((StreamPiece, StreamCredit, StreamReset), self._take)
        self._open: dict[tuple[NodeId, bytes], StreamState] = {}

    def add(self, member: Member, stream: bytes) -> StreamState:
        """Open this side of a stream. Raises `BusyError` if too many are open."""
        if len(self._open) >= STREAMS_MAX:
            raise BusyError(f"A peer can have at most {STREAMS_MAX} open streams.", "Try again when one has ended.")
        if (key := (member.record.node, stream)) in self._open:
            raise ProtocolError("A stream was opened twice.")
        state = self._open[key] = StreamState(self, member, stream)
        return state

    def accept(self, member: Member, stream: bytes) -> Stream:
        """Open this side of a stream that a member has opened."""
        state = self.add(member, stream)
        state.is_accepted = True
        return Stream(state)

    def remove(self, state: StreamState) -> None:
        self._open.pop((state.member.record.node, state.id), None)

    def check_all(self, member: Member) -> None:
        """Probe all streams with a member that has reconnected, because it may have dropped them in the meantime."""
        for state in self._of(member):
            if state.is_accepted:
                state.send_credit()

    def fail_all(self, member: Member) -> None:
        """Fail the streams with a member that has left."""
        for state in self._of(member):
            state.fail(f"The connection to {member.peer.name} ended before the stream did.")

    def _of(self, member: Member) -> list[StreamState]:
        return [state for state in self._open.values() if state.member is member]

    async def _take(
        self, session: Session, message: StreamPiece | StreamCredit | StreamReset, payload: memoryview
    ) -> Answer:
        if (state := self._open.get((session.peer.node, message.stream))) is None:
            raise LostConnectionError("The other side has given up the stream.")
        match message:
            case StreamPiece():
                state.take_piece(message.index, payload)
            case StreamCredit():
                state.take_credit(message)
            case StreamReset():
                state.take_reset()
        return Accepted(), ()
