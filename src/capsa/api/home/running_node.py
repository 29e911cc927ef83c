"""Connect to, wait for, stop and restart the running node of a data directory."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from contextvars import ContextVar
from pathlib import Path
from typing import Final, TypeAlias

from capsa.advice import advise
from capsa.api.home.folder import DataDirectory
from capsa.client.link import ControlClient
from capsa.core.control.commands import End, Greet, Greeted
from capsa.errors import (
    DeadlineError,
    HomeInUseError,
    LostConnectionError,
    ProtocolError,
    RefusedError,
    UnknownKindError,
    UnreachableError,
)
from capsa.net.local import connect
from capsa.net.session import Handler, Session
from capsa.net.transports.unix import UnixTransport
from capsa.platform.processes import is_suspended

START_SECONDS: Final = 30.0
"""How long to wait for a starting node to answer."""
SILENCE_SECONDS: Final = 3.0
"""How long the node may be unresponsive before the user is told what the command is waiting for."""
RETRY_SECONDS: Final = 0.05
_PAUSE_GROWTH: Final = 1.5

OnSilent: TypeAlias = Callable[[HomeInUseError], None]
"""Called when a node has not answered for some seconds, with the error that is raised if it never does."""
END_SECONDS: Final = 60.0
"""How long to wait for a node to stop once its requests have finished. A healthy node takes less than 5 seconds."""

IN_PROCESS_NODE: Final[ContextVar[Handler | None]] = ContextVar("IN_PROCESS_NODE", default=None)
"""The node's handler of control requests, for tasks that run in the node's process and end before the node."""


def link_to_node(
    home: DataDirectory,
    session: Session | None = None,
    *,
    patience: float = 0.0,
    on_lost: Callable[[], None] = lambda: None,
) -> ControlClient:
    """Create a client for the node's control socket.

    `patience` is the number of seconds for which a request waits for a node. With 0, it fails at once if none runs.
    """
    return ControlClient(lambda: _connect(home), session, patience=patience, on_lost=on_lost)


async def _connect(home: DataDirectory) -> Session:
    return await connect(UnixTransport(), home.socket)


async def join_node(home: DataDirectory, on_silent: OnSilent = lambda _: None) -> tuple[Session, Greeted] | None:
    """Connect to the local node, and return the session and its greeting; None if no node runs or it is stopping.

    If the node does not answer, for example because it is suspended, `on_silent` is called after `SILENCE_SECONDS`, and
    `HomeInUseError` is raised after `START_SECONDS`.
    """
    try:
        session = await _connect(home)
    except UnreachableError:
        return None
    silence = asyncio.get_running_loop().call_later(SILENCE_SECONDS, lambda: on_silent(_unresponsive_error(home)))
    try:
        reply = await session.call(Greet(large=True), timeout=START_SECONDS)
    except DeadlineError:
        session.abort()
        raise _unresponsive_error(home) from None
    except UnreachableError:
        session.abort()
        return None
    except ProtocolError:
        session.abort()
        raise
    finally:
        silence.cancel()
    session.channel.agree(large=reply.body.large)
    return session, reply.body


async def join_serving(home: DataDirectory, on_silent: OnSilent = lambda _: None) -> tuple[Session, Greeted] | None:
    """Connect to a long-running local node; return None if there is no node, or only a command's temporary node."""
    joined = await join_node(home, on_silent)
    if joined is not None and not joined[1].serving:
        joined[0].close()
        return None
    return joined


async def has_node(home: DataDirectory) -> bool:
    """Whether a long-running node (`capsa up`) uses the data directory; `HomeInUseError` if it does not answer."""
    if (joined := await join_serving(home)) is not None:
        joined[0].close()
    return joined is not None


def no_node() -> RefusedError:
    """Return the error of a command that needs a running node."""
    return RefusedError("The node is not running.", advise("Start it with `capsa up`."))


async def attempts(seconds: float | None, pause: float = RETRY_SECONDS, pause_max: float = 0.0) -> AsyncIterator[bool]:
    """Pace a retry loop: yield False at once and after each pause, and finally True when the time is up.

    `seconds` is the timeout, or None for no timeout. The pauses grow from `pause` to `pause_max`, if that is longer.
    """
    loop = asyncio.get_running_loop()
    end = float("inf") if seconds is None else loop.time() + seconds
    while loop.time() < end:
        yield False
        await asyncio.sleep(min(pause, max(0.0, end - loop.time())))
        pause = max(pause, min(pause * _PAUSE_GROWTH, pause_max))
    yield True


def _unresponsive_error(home: DataDirectory) -> HomeInUseError:
    process = home.holder
    who = f"The node of {home.root}{f', process {process},' if process else ''}"
    if process and is_suspended(process):
        return HomeInUseError(f"{who} is suspended.", f"Resume it with 'kill -CONT {process}'.")
    return HomeInUseError(f"{who} does not answer.", "Wait until it is less busy, or stop it and try again.")


async def stop_node(root: Path, on_silent: OnSilent = lambda _: None) -> bool:
    """Stop the local node, and wait until it has released the data directory. Return whether a node was running.

    The node finishes its pending writes. Raises `HomeInUseError` if it does not answer or does not stop.
    """
    home = DataDirectory.open(root)
    session = await _join_starting(home, on_silent)
    if session is None:
        return False
    holder = home.holder
    await _request_stop(home, session, again=False)
    async for _ in attempts(END_SECONDS):
        # Another process may have taken the lock as soon as the node released it.
        if not home.is_held() or home.holder != holder:
            return True
    raise _not_stopped_error(home)


async def restart_node(root: Path, on_silent: OnSilent = lambda _: None) -> None:
    """Restart the local node with the same options, and wait until it answers.

    Raises `RefusedError` if none runs, and `HomeInUseError` as `stop_node`.
    """
    if not await request_restart(root, on_silent):
        raise no_node()
    await wait_for_node(root, on_silent)


async def request_restart(root: Path, on_silent: OnSilent = lambda _: None) -> bool:
    """Ask the local node to restart, and wait until it has stopped answering. Return whether a node was running."""
    home = DataDirectory.open(root)
    if (session := await _join_starting(home, on_silent)) is not None:
        await _request_stop(home, session, again=True)
    return session is not None


async def wait_for_node(root: Path, on_silent: OnSilent = lambda _: None, *, seconds: float | None = None) -> None:
    """Wait until the starting local node answers. Raises `HomeInUseError` after the timeout."""
    home = DataDirectory.open(root)
    async for _ in attempts(seconds or START_SECONDS):
        if (session := await _join_starting(home, on_silent)) is not None:
            session.close()
            return
    raise HomeInUseError("The node has not started.", advise("See its log, or start it with `capsa up`."))


async def _join_starting(home: DataDirectory, on_silent: OnSilent) -> Session | None:
    """Connect to the long-running local node, waiting if it is still starting; return None if there is none."""
    async for _ in attempts(START_SECONDS):
        if (joined := await join_node(home, on_silent)) is not None:
            session, facts = joined
            if facts.serving:
                return session
            # This is only a command's temporary node, which stops by itself.
            session.close()
            return None
        if not home.is_held():
            return None
    raise HomeInUseError(
        f"Process {home.holder} uses {home.root} and does not answer.", "Wait until it has started or stopped."
    )


async def _request_stop(home: DataDirectory, session: Session, *, again: bool) -> None:
    """Ask the node to stop, or to restart if `again` is true, and wait until it closes the session."""
    # This import is deferred because most commands never read the settings.
    from capsa.api.home.settings import SHUTDOWN_SECONDS, settings_or_defaults

    patience = END_SECONDS + (settings_or_defaults(home.root).shutdown_timeout or SHUTDOWN_SECONDS)
    try:
        async with asyncio.timeout(patience):
            # The node may exit before it has sent its reply.
            with suppress(LostConnectionError):
                await session.call(End(again), timeout=END_SECONDS)
            await session.wait_closed()
    except TimeoutError:
        raise _not_stopped_error(home) from None
    except UnknownKindError:
        raise RefusedError(
            "The running node is an older version, which this command cannot stop.",
            f"Stop it with Ctrl-C in its terminal, or with 'kill {home.holder}'.",
        ) from None
    finally:
        session.abort()


def _not_stopped_error(home: DataDirectory) -> HomeInUseError:
    return HomeInUseError(
        f"The node of {home.root}, process {home.holder}, has not stopped within {END_SECONDS:g} seconds.",
        "Its disk may be slow: wait, then try again.",
    )
