"""The control channel as a named pipe.

Each listener has a new random name, which it writes into the file at the channel's path: a fixed name would stay taken
for as long as a client of the previous listener keeps its end open. The names of pipes are global, and any user can
create one, so the server insists on the first instance, and the client checks who owns the pipe before it sends
anything, as .NET does for `PipeOptions.CurrentUserOnly`.

asyncio's functions for named pipes take no security options, so this module calls the methods that they are built on.
"""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import _winapi
import asyncio
import ctypes
import errno
import os
import re
import secrets
from asyncio.windows_utils import PipeHandle
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from ctypes import wintypes
from pathlib import Path
from typing import Any, Final

from capsa.platform.windows import handles, privacy
from capsa.runtime import start_task

_PIPE_REJECT_REMOTE_CLIENTS: Final = 0x8
_SECURITY_ANONYMOUS: Final = 0x100000
"""SECURITY_SQOS_PRESENT with the lowest level: the server can neither impersonate nor identify the client."""
_PREFIX: Final = r"\\.\pipe\capsa-"
_NAME: Final = re.compile(re.escape(_PREFIX) + "[0-9a-f]{32}")
_NAME_SIZE_MAX: Final = 256
_BUFFER_SIZE: Final = 256 * 1024
_BUSY_SECONDS: Final = 0.01
_BUSY_TRIES: Final = 3000
_RETRY_SECONDS: Final = 1.0


class _SecurityAttributes(ctypes.Structure):
    _fields_ = (("nLength", wintypes.DWORD), ("lpSecurityDescriptor", wintypes.LPVOID), ("bInherit", wintypes.BOOL))


def _read_name(path: Path) -> str:
    with os.fdopen(handles.open_file(str(path), os.O_RDONLY, follow=False, folder=None), "rb") as file:
        name = file.read(_NAME_SIZE_MAX).decode(errors="replace")
    if not _NAME.fullmatch(name):
        raise FileNotFoundError(errno.ENOENT, "The file names no pipe")
    return name


async def _create_pipe(path: Path) -> tuple[str, PipeHandle]:
    """Create the first instance of a new pipe, and write its name into the file, unless that names a live one."""
    try:
        (await _open(_read_name(path), tries=1)).close()
    except OSError:
        name = _PREFIX + secrets.token_hex(16)
    else:
        raise OSError(errno.EADDRINUSE, "Address already in use")
    first = _create_instance(name, _winapi.FILE_FLAG_FIRST_PIPE_INSTANCE)
    try:
        descriptor = handles.open_file(str(path), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, follow=False, folder=None)
        with os.fdopen(descriptor, "wb") as file:
            file.write(name.encode())
    except OSError:
        first.close()
        raise
    return name, first


def _create_instance(name: str, flags: int = 0) -> PipeHandle:
    user = privacy.current_user()
    with privacy.parsed_security(f"O:{user}D:P(A;;GA;;;{user})") as descriptor:
        security = _SecurityAttributes(ctypes.sizeof(_SecurityAttributes), descriptor)
        flags |= _winapi.PIPE_ACCESS_DUPLEX | _winapi.FILE_FLAG_OVERLAPPED
        limits = _winapi.PIPE_UNLIMITED_INSTANCES, _BUFFER_SIZE, _BUFFER_SIZE, 0
        handle = _winapi.CreateNamedPipe(name, flags, _PIPE_REJECT_REMOTE_CLIENTS, *limits, ctypes.addressof(security))
    return PipeHandle(handle)


def _release(path: Path, name: str) -> None:
    with suppress(OSError):  # The next listener replaces a stale file.
        if _read_name(path) == name:
            path.unlink()


async def listen(path: Path, factory: Callable[[], asyncio.BaseProtocol]) -> Callable[[], Awaitable[None]]:
    """Accept this user's control connections on a new named pipe, and return a function that stops listening.

    The pipe's name is written to the file at `path`. This implements `capsa.platform.control.listen_control`.
    """
    loop: Any = asyncio.get_running_loop()
    name, waiting = await _create_pipe(path)

    async def next_instance() -> PipeHandle:
        while True:
            # Creating an instance fails while memory is short, so it is retried.
            with suppress(OSError):
                return _create_instance(name)
            await asyncio.sleep(_RETRY_SECONDS)

    async def accept() -> None:
        nonlocal waiting
        while True:
            # This fails if the client has already disconnected. The first read then notices that, too.
            with suppress(OSError):
                await loop._proactor.accept_pipe(waiting)
            # The next instance is created before this one can close, so that no other user can take the pipe's name.
            connected, waiting = waiting, await next_instance()
            loop._make_duplex_pipe_transport(connected, factory())
            await asyncio.sleep(0)

    accepting = start_task(accept())
    accepting.add_done_callback(lambda _: waiting.close())

    async def stop() -> None:
        _release(path, name)
        accepting.cancel()
        await asyncio.wait([accepting])

    return stop


async def dial(path: Path, protocol: asyncio.BaseProtocol) -> None:
    """Connect an asyncio protocol to the node's control pipe, whose name is in the file at `path`.

    This implements `capsa.platform.control.dial_control`.
    """
    loop: Any = asyncio.get_running_loop()
    pipe, connected = await _open(_read_name(path), _BUSY_TRIES), loop.create_future()
    transport = loop._make_duplex_pipe_transport(pipe, protocol, connected)
    try:
        await connected
    except BaseException:
        transport.close()
        raise


async def _open(name: str, tries: int) -> PipeHandle:
    """Connect to a pipe of this user. Pipes have no backlog, so try again while no instance is free."""
    access, flags = _winapi.GENERIC_READ | _winapi.GENERIC_WRITE, _winapi.FILE_FLAG_OVERLAPPED | _SECURITY_ANONYMOUS
    for _ in range(tries):
        try:
            pipe = PipeHandle(_winapi.CreateFile(name, access, 0, 0, _winapi.OPEN_EXISTING, flags, 0))
        except OSError as error:
            if error.winerror != _winapi.ERROR_PIPE_BUSY:
                raise
            await asyncio.sleep(_BUSY_SECONDS)
            continue
        with ExitStack() as unverified:
            unverified.enter_context(pipe)
            if privacy.owner_of_handle(pipe.handle) != privacy.current_user():
                raise PermissionError(errno.EACCES, "The pipe belongs to another user")
            unverified.pop_all()
        return pipe
    raise OSError(errno.EBUSY, "The pipe stays busy")


def enlarge_send_buffer(transport: asyncio.BaseTransport) -> None:
    """Do nothing: the buffers of a pipe are sized when it is created."""
