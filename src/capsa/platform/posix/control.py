"""The control channel as a Unix socket, whose file is for its owner only (mode 0600).

On file systems without sockets, such as exFAT, the path is a redirect file ("stand-in") that contains the socket's real
path. The socket is then in a temporary folder that only the user can enter.
"""

from __future__ import annotations

import sys

assert sys.platform != "win32"

import asyncio
import contextlib
import errno
import os
import socket
import stat
import tempfile
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.platform.sockets import ProtocolFactory, serve_socket, stop_serving

_PATH_SIZE_MAX: Final = 103  # sockaddr_un: 108 bytes with the final zero on Linux, 104 on macOS
_BACKLOG: Final = 128
_SOCKET_BUFFER_SIZE: Final = 2 * 1024 * 1024
_PRIVATE: Final = 0o600
_BIND_FAILURES: Final = (
    errno.EADDRINUSE,
    errno.ENOENT,
    errno.ENOTDIR,
    errno.EACCES,
    errno.EROFS,
    errno.ENOSPC,
    errno.EDQUOT,
)
"""The errors of `bind` that are real failures, and do not mean that the file system lacks sockets.

File systems without sockets report various others, such as EPERM, EIO and ENOTSUP.
"""
_NO_MODES: Final = (errno.EINVAL, errno.ENOTSUP, errno.EOPNOTSUPP)
"""Errors of file systems shared by virtual machines, on which sockets have no permissions of their own."""
_STAND_IN_MARK: Final = b"capsa socket: "
_STAND_IN_SIZE_MAX: Final = 4096


@contextlib.contextmanager
def _short_socket_path(path: Path) -> Iterator[str]:
    """Yield a name of the same file that fits a socket address, valid within the context."""
    if len(os.fsencode(path)) <= _PATH_SIZE_MAX:
        yield str(path)
    elif sys.platform == "linux":
        folder = os.open(path.parent, os.O_RDONLY)
        try:
            yield f"/proc/self/fd/{folder}/{path.name}"
        finally:
            os.close(folder)
    else:
        with tempfile.TemporaryDirectory(prefix="capsa-") as short:
            Path(short, "home").symlink_to(path.parent)
            yield f"{short}/home/{path.name}"


def make_stand_in(path: Path) -> Path:
    """Return a new temporary path for a Unix socket, and write a file at `path` that redirects clients there.

    This is for file systems that do not support sockets.
    """
    real = Path(tempfile.mkdtemp(prefix="capsa-"), "socket")
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(_STAND_IN_MARK + os.fsencode(real))
    except OSError:
        real.parent.rmdir()
        raise
    return real


def socket_of(path: Path) -> Path:
    """Return the real path of a control socket: `path` itself, unless that is this user's redirect file."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW | os.O_CLOEXEC)
    except OSError:  # Opening fails for a real socket.
        return path
    with os.fdopen(descriptor, "rb") as file:
        text = file.read(_STAND_IN_SIZE_MAX)
    if not text.startswith(_STAND_IN_MARK):
        return path
    real = Path(os.fsdecode(text.removeprefix(_STAND_IN_MARK)))
    with suppress(OSError):
        if real.parent.lstat().st_uid != os.geteuid():
            return path
    return real


def remove_stand_in(path: Path, real: Path) -> None:
    """Remove the temporary socket `real` with its folder, and the redirect file if it still points there."""
    if real == path:
        return
    with suppress(OSError):
        if socket_of(path) == real:
            path.unlink()
    with suppress(OSError):
        real.unlink(missing_ok=True)
        real.parent.rmdir()


def _open(path: Path) -> tuple[socket.socket, Path]:
    """Bind a Unix socket, and return it with its real path, which is temporary if the file system has no sockets."""
    _remove_stale(path)
    try:
        return _bind(path), path
    except OSError as error:
        if error.errno in _BIND_FAILURES:
            raise
    real = make_stand_in(path)
    try:
        return _bind(real), real
    except OSError:
        remove_stand_in(path, real)
        raise


def _bind(path: Path) -> socket.socket:
    listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        # Linux creates the socket file with this mode. On macOS the call fails, because a socket has no mode.
        with contextlib.suppress(OSError):
            os.fchmod(listening.fileno(), _PRIVATE)
        with _short_socket_path(path) as name:
            listening.bind(name)
        # There is no race here, because nobody can connect until the socket listens.
        _make_private(path)
        listening.setblocking(False)
    except BaseException:
        listening.close()
        raise
    return listening


def _make_private(path: Path) -> None:
    try:
        path.chmod(_PRIVATE)
    except OSError as error:
        if error.errno not in _NO_MODES:
            raise
    folder = path.parent.stat()
    # If root runs the node in a user's folder, that user's commands must still be able to connect.
    if os.geteuid() == 0 and folder.st_uid != 0:
        with contextlib.suppress(OSError):
            os.chown(path, folder.st_uid, folder.st_gid, follow_symlinks=False)


def _remove_stale(path: Path) -> None:
    """Remove a socket on which no process listens any more."""
    try:
        there = path.lstat()
    except FileNotFoundError:
        return
    real = socket_of(path)
    if real == path and not stat.S_ISSOCK(there.st_mode):
        # On exFAT, a failed attempt to bind a socket leaves an empty file.
        if stat.S_ISREG(there.st_mode) and not there.st_size:
            path.unlink()
        return
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.setblocking(False)
        try:
            # Shortening a long path also raises `FileNotFoundError` if the socket's folder is gone.
            with _short_socket_path(real) as name:
                probe.connect(name)
        except ConnectionRefusedError, FileNotFoundError:
            remove_stand_in(path, real)
            path.unlink(missing_ok=True)
        except BlockingIOError:
            return


def enlarge_send_buffer(transport: asyncio.BaseTransport) -> None:
    """Enlarge the send buffer of a control connection's socket."""
    transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _SOCKET_BUFFER_SIZE)


async def listen(path: Path, factory: ProtocolFactory) -> Callable[[], Awaitable[None]]:
    """Accept this user's connections on the node's Unix control socket, and return a function that stops listening.

    Raises `OSError` if a process already listens at the path.
    """
    listening, real = _open(path)
    made = real.lstat().st_ino
    process = os.getpid()
    # `create_unix_server` is avoided, because it removes the file by the name that the socket was bound to,
    # which may be a temporary short name.
    server = await serve_socket(factory, listening, backlog=_BACKLOG)

    async def stop() -> None:
        # A forked child that exits must not remove its parent's socket.
        if not server.is_serving() or os.getpid() != process:
            return
        try:
            await stop_serving(server)
        finally:
            # Removal can fail, for example on a read-only disk. The next node then replaces the stale socket.
            with contextlib.suppress(OSError):
                if real.lstat().st_ino == made:
                    real.unlink()
                    remove_stand_in(path, real)

    return stop


async def dial(path: Path, protocol: asyncio.BaseProtocol) -> None:
    """Connect an asyncio protocol to the local node's control socket at `path`. Raises `OSError` if nothing listens."""
    with _short_socket_path(socket_of(path)) as name:
        await asyncio.get_running_loop().create_unix_connection(lambda: protocol, name)
