"""End a home's running node, or let it start again."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.api.home.folder import Home
from capsa.api.home.running_node import (
    START_SECONDS,
    OnSilent,
    attempts,
    join_node,
    no_node,
)
from capsa.core.control.commands import End
from capsa.errors import HomeInUseError, LostConnectionError, RefusedError, UnknownKindError
from capsa.net.session import Session

END_SECONDS: Final = 60.0
"""Within which a node that was asked to end has ended, on however slow a disk: a healthy one takes less than 5."""


async def stop_node(root: Path, on_silent: OnSilent = lambda _: None) -> bool:
    """End the home's node and wait until the home is free; return whether one ran.

    What it is writing is finished. Raises `HomeInUseError` if it does not answer, or does not end.
    """
    home = Home.open(root)
    session = await _join_starting(home, on_silent)
    if session is None:
        return False
    holder = home.holder
    await _ask(home, session, again=False)
    async for _ in attempts(END_SECONDS):
        if not home.is_held() or home.holder != holder:  # another program may have it already
            return True
    raise _unfinished(home)


async def restart_node(root: Path, on_silent: OnSilent = lambda _: None) -> None:
    """Let the home's node end and start again, with the same options, and wait until it answers.

    Raises `RefusedError` if none runs, and `HomeInUseError` as `stop_node`.
    """
    home = Home.open(root)
    session = await _join_starting(home, on_silent)
    if session is None:
        raise no_node()
    await _ask(home, session, again=True)
    await wait_for_node(root, on_silent)


async def wait_for_node(root: Path, on_silent: OnSilent = lambda _: None) -> None:
    """Wait until the home's node, which is being started, answers; `HomeInUseError` if it never does."""
    home = Home.open(root)
    async for _ in attempts(START_SECONDS):
        if (session := await _join_starting(home, on_silent)) is not None:
            session.close()
            return
    raise HomeInUseError("The node has not started.", "See its log, or start it with 'capsa up'.")


async def _join_starting(home: Home, on_silent: OnSilent) -> Session | None:
    """Return a session with the home's node, also if that is only starting; None without one."""
    async for _ in attempts(START_SECONDS):
        if (joined := await join_node(home, on_silent)) is not None:
            session, facts = joined
            if facts.serving:
                return session
            session.close()  # a command, which will end by itself
            return None
        if not home.is_held():
            return None
    raise HomeInUseError(
        f"Process {home.holder} uses {home.root} and does not answer.", "Wait until it has started or ended."
    )


async def _ask(home: Home, session: Session, *, again: bool) -> None:
    """Ask the node to end, and wait until it answers no more commands."""
    try:
        async with asyncio.timeout(END_SECONDS):
            with suppress(LostConnectionError):  # it may end before its answer has left
                await session.call(End(again), timeout=END_SECONDS)
            await session.wait_closed()
    except TimeoutError:
        raise _unfinished(home) from None
    except UnknownKindError:
        raise RefusedError(
            "The running node is of an older version, which this command cannot end.",
            f"End it with Ctrl-C where it runs, or with 'kill {home.holder}'.",
        ) from None
    finally:
        session.abort()


def _unfinished(home: Home) -> HomeInUseError:
    return HomeInUseError(
        f"The node of {home.root}, process {home.holder}, has not ended within {END_SECONDS:g} seconds.",
        "Its disk may be slow: wait, then try again.",
    )
