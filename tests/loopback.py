"""A network namespace with nothing but a loopback device, for the thread that enters it and what that starts."""

from __future__ import annotations

import ctypes
import fcntl
import os
import socket
import struct
from contextlib import contextmanager
from pathlib import Path

_CLONE_NEWNET = 0x40000000
"""From sched.h; `os.unshare` came with Python 3.12."""
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1
"""From netdevice(7)."""


@contextmanager
def loopback_alone():
    """Enter one; `OSError` without the right to, which root has."""
    with _returning() as libc:
        _check(libc.unshare(_CLONE_NEWNET))
        with socket.socket() as any_socket:
            fcntl.ioctl(any_socket, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
        yield


@contextmanager
def network_of(pid):
    """Enter the network namespace of another process instead."""
    with _returning() as libc, Path(f"/proc/{pid}/ns/net").open() as other:
        _check(libc.setns(other.fileno(), _CLONE_NEWNET))
        yield


@contextmanager
def _returning():
    """Yield the C library, and return to the present network namespace afterwards."""
    libc = ctypes.CDLL(None, use_errno=True)
    with Path("/proc/thread-self/ns/net").open() as before:
        try:
            yield libc
        finally:
            _check(libc.setns(before.fileno(), _CLONE_NEWNET))


def _check(result):
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
