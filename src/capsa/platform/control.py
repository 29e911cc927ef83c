"""The control channel, through which only the user's own programs reach a node. It is named by a path."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path

from capsa.platform.sockets import ProtocolFactory

if sys.platform == "win32":
    from capsa.platform.windows import control as system
else:
    from capsa.platform.posix import control as system


async def listen_control(path: Path, factory: ProtocolFactory) -> Callable[[], Awaitable[None]]:
    """Accept connections from this user's programs, and return an idempotent function that stops listening.

    Raises `OSError` if a process already listens at the path. A stale socket of a killed process is replaced.
    """
    return await system.listen(path, factory)


async def dial_control(path: Path, protocol: asyncio.BaseProtocol) -> None:
    """Connect an asyncio protocol to the control channel at `path`.

    Raises `OSError` if nothing listens there, or on Windows if another user's program does.
    """
    await system.dial(path, protocol)


def enlarge_send_buffer(transport: asyncio.BaseTransport) -> None:
    """Enlarge a control connection's send buffer, so that each iteration of the event loop transfers more data."""
    system.enlarge_send_buffer(transport)
