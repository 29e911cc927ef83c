"""Connect commands to the local node, by unencrypted sessions over its control socket.

Only the data directory's owner can open the socket, so both ends trust each other as `LOCAL`. The sessions have the
same frames, calls and limits as those between nodes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from capsa.core.messages import LocalFailure, Message
from capsa.core.wire.envelope import Codec
from capsa.errors import DeadlineError, RefusedError
from capsa.net.base import Listener, Server, Transport
from capsa.net.channel import Channel, PlainChannel
from capsa.net.memory import BulkMemory
from capsa.net.rpc import Answer
from capsa.net.session import Handler, Session

DIAL_TIMEOUT_SECONDS: Final = 10.0
UNUSED_SECONDS: Final = 0.5
"""The time without a request after which an open session counts as unused. A program may keep one open for days."""
_LOOK_SECONDS: Final = 0.05


class CommandServer(Server):
    """The server on a node's control socket. `on_close` is called with each session that has ended."""

    def __init__(
        self, handler: Handler, messages: Sequence[type[Message]], on_close: Callable[[Session], None] | None = None
    ) -> None:
        super().__init__()
        self._handler = handler
        self._codec = Codec(messages, LocalFailure)
        self._on_close = on_close
        self._memory = BulkMemory()
        self.sessions: list[Session] = []
        """The open sessions, the oldest first."""

    async def listen(self, transport: Transport, address: str) -> Listener:
        """Wait until `run` has started, and listen at an address. The listener is closed when `run` ends."""
        return await self._listen(transport, address, self._accept)

    async def wait_unused(self) -> None:
        """Wait until no session is open, or none was used for `UNUSED_SECONDS`."""
        loop = asyncio.get_running_loop()
        used_at = loop.time() - UNUSED_SECONDS
        while open_ones := [session for session in self.sessions if not session.closed]:
            used_at = max(used_at, *(session.used_at if session.idle else loop.time() for session in open_ones))
            if loop.time() >= used_at + UNUSED_SECONDS:
                return
            with suppress(TimeoutError):
                async with asyncio.timeout(_LOOK_SECONDS):
                    await open_ones[0].wait_closed()

    def _accept(self) -> Channel:
        session = Session(lambda owner: PlainChannel(owner, self._memory), self._codec, self._handler)
        if self._tasks is None:
            session.abort()
        else:
            serving = self._tasks.create_task(self._serve(session))
            # A task that is cancelled before it starts runs no cleanup, so this callback closes the session.
            serving.add_done_callback(lambda _: session.abort())
        return session.channel

    async def _serve(self, session: Session) -> None:
        self.sessions.append(session)
        try:
            await session.run()
        finally:
            self.sessions.remove(session)
            if self._on_close is not None:
                self._on_close(session)


async def _refuse(session: Session, message: Message, payload: memoryview) -> Answer:
    raise RefusedError("A command does not accept requests.")


async def connect(
    transport: Transport, address: str, messages: Sequence[type[Message]] = (), handler: Handler = _refuse
) -> Session:
    """Open a session with the local node's control socket at `address`. The caller must close the session.

    If the node may send requests, `messages` lists them, and the caller must run `Session.run` in a task. Raises
    `UnreachableError` if no node is listening.
    """
    session = Session(lambda owner: PlainChannel(owner, BulkMemory()), Codec(messages, LocalFailure), handler)
    try:
        async with asyncio.timeout(DIAL_TIMEOUT_SECONDS):
            await transport.dial(address, session.channel)
    except TimeoutError:
        raise DeadlineError(f"No answer from {address} within {DIAL_TIMEOUT_SECONDS:g} seconds.") from None
    except BaseException:
        session.abort()
        raise
    return session
