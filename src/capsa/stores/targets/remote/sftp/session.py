"""One SFTP session: an ssh process, and the requests that wait for its replies."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from itertools import count
from typing import Final, TypeAlias

from capsa.core.targets.sftp_location import SftpLocation
from capsa.errors import ProtocolError
from capsa.runtime import Signal, loop_time, shielded, start_task
from capsa.stores.bucket.base import BucketError, BucketRefusedError, SilenceError, UnansweredError, copy_error
from capsa.stores.bucket.pacing import SILENCE_SECONDS, Attempt
from capsa.stores.targets.remote.child import Child
from capsa.stores.targets.remote.sftp.packets import (
    INIT,
    LIMITS,
    Code,
    Decoder,
    Kind,
    Limits,
    Reply,
    Status,
    encode_request,
    text,
)
from capsa.stores.targets.remote.sftp.ssh import NETWORK_HINT, explain_failed_login, explain_lost_connection
from capsa.stores.targets.remote.sftp.window import Window

Pending: TypeAlias = asyncio.Future[Reply | None]
"""A reply that is yet to come, or None if the session ends first. It never holds an exception, so it may be ignored."""
Starter: TypeAlias = Callable[[SftpLocation], Awaitable[Child]]

LOGIN_SECONDS: Final = 90.0
"""How long a login may take. ssh shows no progress, but gives up by itself on a server that does not greet it."""
SERVER_HINT: Final = "Check the server's log, and that the program sftp works with this account."
_CALLS_MAX: Final = 32
_HANDLES_PER_CALL: Final = 4
"""The most file handles that a call usually holds on the server, including those whose closing is under way."""
_CLOSE_SECONDS: Final = 2.0
_READ_SIZE: Final = 1 << 20


class StatusError(Exception):
    """The server has answered a request with an error. The session is still usable."""

    def __init__(self, status: Status) -> None:
        super().__init__(status)
        self.status = status


class Session:
    """An SFTP session over one ssh process. It logs in at once, and lasts until it is closed, lost or hung.

    Sending never waits. So a cancelled caller cannot leave half a packet behind, and can still send the requests that
    clean up after it. Callers limit their data with `uploads` and `downloads`.
    """

    def __init__(self, location: SftpLocation, start: Starter) -> None:
        self.uploads = Window()
        self.downloads = Window()
        self.has_ended = False
        self._location = location
        self._loop = asyncio.get_running_loop()
        self._decoder = Decoder()
        self._numbers = count()
        self._pending: dict[int, Pending] = {}
        self._login: Pending = self._loop.create_future()
        self._failure = BucketError("The target's connection was closed.", NETWORK_HINT)
        self._child: Child | None = None
        self._calls = list[Attempt]()
        self._calls_max = 1
        """How many calls may run at once. It is 1 until the server's limits are known."""
        self._call_may_begin = Signal()
        self._deadline = asyncio.timeout(LOGIN_SECONDS)
        self._task = start_task(self._run(start))
        self._task.add_done_callback(self._fail_pending)

    @asynccontextmanager
    async def call(self, attempt: Attempt) -> AsyncIterator[None]:
        """Wait for the login and for a turn, and then report the session's progress to a call of the bucket.

        All calls share one stream, so each byte on it brings them all closer to their replies. Raises `BucketError`.
        The login goes on if the caller is cancelled.
        """
        with attempt.paused():
            await self.reply(self._login)
            await self._call_may_begin.until(lambda: len(self._calls) < self._calls_max)
        self._calls.append(attempt)
        try:
            yield
        finally:
            self._calls.remove(attempt)
            self._call_may_begin.fire()

    def note_progress(self, size: int) -> None:
        """Tell the running calls that `size` bytes have crossed the connection."""
        for attempt in self._calls:
            attempt.note_progress(size, is_shared=True)

    def offers(self, extension: str) -> bool:
        """Whether the server has announced an extension of the protocol."""
        return extension in (self._decoder.extensions or ())

    def send(self, kind: Kind, *fields: bytes | memoryview) -> Pending:
        """Send a request. Its reply must be awaited only through `reply` or `expect`, which never cancel it."""
        pending: Pending = self._loop.create_future()
        if self._task.done():
            pending.set_result(None)
            return pending
        number = next(self._numbers) % (1 << 32)
        self._pending[number] = pending
        if len(self._pending) == 1:
            self._renew_deadline()
        if self._child and not self._child.stdin.is_closing():
            self._child.stdin.write(encode_request(kind, number, *fields))
        return pending

    def send_and_forget(self, kind: Kind, *fields: bytes) -> None:
        """Send a request whose outcome does not matter to the caller."""
        _ = self.send(kind, *fields)

    async def reply(self, pending: Pending) -> Reply:
        """Wait for a request's reply, even an error status. Raises `BucketError` if the session ends first."""
        if (reply := await shielded(pending)) is None:
            raise copy_error(self._failure)
        return reply

    async def expect[R: Reply](self, kind: type[R], pending: Pending) -> R:
        """Wait for a successful reply of one type. Raises `StatusError` if the request has failed."""
        reply = await self.reply(pending)
        if isinstance(reply, Status) and reply.code != Code.OK:
            raise StatusError(reply)
        if not isinstance(reply, kind):
            raise BucketRefusedError("The target's server has sent a reply that does not fit the request.", SERVER_HINT)
        return reply

    async def close(self) -> None:
        """End the session and its process. The server gets a moment to remove the files of cancelled uploads."""
        try:
            if self._pending:
                await asyncio.wait(self._pending.values(), timeout=_CLOSE_SECONDS)
        finally:
            if not self.has_ended:
                self.has_ended = True
                self._task.cancel()
            await asyncio.wait([self._task])

    @property
    def _is_idle(self) -> bool:
        return self._login.done() and not self._pending

    def _renew_deadline(self) -> None:
        if not self.has_ended and not self._deadline.expired():
            self._deadline.reschedule(None if self._is_idle else loop_time() + SILENCE_SECONDS)

    async def _run(self, start: Starter) -> None:
        try:
            async with self._deadline:
                self._child = await start(self._location)
                await self._receive(self._child)
            self.has_ended = True
            # The stderr of ssh, which explains the failure, is only complete once the process has exited.
            await self._child.close()
            self._failure = self._explain_end(self._child)
        except TimeoutError:
            silence = SilenceError if self._login.done() else UnansweredError
            self._failure = silence("The target's server does not answer.", NETWORK_HINT)
        except ProtocolError as error:
            self._failure = BucketRefusedError(error.message, SERVER_HINT)
        except BucketError as error:
            self._failure = error
        finally:
            self.has_ended = True
            if self._child:
                await self._child.close(_CLOSE_SECONDS if self._is_idle else 0)

    async def _receive(self, child: Child) -> None:
        """Pass each reply to its request, until ssh closes its stdout."""
        child.stdin.write(INIT)
        while data := await _read(child):
            self.note_progress(len(data))
            for number, reply in self._decoder.feed(data):
                if (pending := self._pending.pop(number, None)) is None:
                    raise ProtocolError("The target's server has answered a request that was not made.")
                pending.set_result(reply)
            if self._decoder.extensions is not None:
                if not self._login.done():
                    self._login.set_result(Status(Code.OK))
                    self._ask_for_limits()
                self._renew_deadline()

    def _ask_for_limits(self) -> None:
        """Ask for the server's limits. The first call need not wait: it sends no data before a later reply."""
        if self.offers(LIMITS):
            self.send(Kind.EXTENDED, text(LIMITS)).add_done_callback(lambda asked: self._apply_limits(asked.result()))
        else:
            self._apply_limits(None)

    def _apply_limits(self, reply: Reply | None) -> None:
        limits = reply if isinstance(reply, Limits) else Limits()
        self.downloads.chunk_size_max = limits.fit_chunk(limits.read_size)
        self.uploads.chunk_size_max = limits.fit_chunk(limits.write_size)
        self._calls_max = min(_CALLS_MAX, max(1, limits.handles // _HANDLES_PER_CALL)) if limits.handles else _CALLS_MAX
        self._call_may_begin.fire()

    def _explain_end(self, child: Child) -> BucketError:
        if self._login.done():
            return explain_lost_connection(child.stderr_lines)
        return explain_failed_login(self._location, child.stderr_lines, self._decoder.greeting)

    def _fail_pending(self, _: object) -> None:
        for pending in (self._login, *self._pending.values()):
            if not pending.done():
                pending.set_result(None)
        self._pending.clear()


async def _read(child: Child) -> bytes:
    try:
        return await child.stdout.read(_READ_SIZE)
    # A broken pipe also means that ssh has ended.
    except OSError:
        return b""
