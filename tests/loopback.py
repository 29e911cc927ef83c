"""A network namespace with nothing but a loopback device, for the thread that enters it and what that starts."""

from __future__ import annotations

import fcntl
import os
import socket
import struct
from contextlib import contextmanager
from pathlib import Path

_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1
"""From netdevice(7)."""


@contextmanager
def loopback_alone():
    """Enter one; `OSError` without the right to, which root has."""
    with _returning():
        os.unshare(os.CLONE_NEWNET)
        with socket.socket() as any_socket:
            fcntl.ioctl(any_socket, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
        yield


@contextmanager
def network_of(pid):
    """Enter the network namespace of another process instead."""
    with _returning(), Path(f"/proc/{pid}/ns/net").open() as other:
        os.setns(other, os.CLONE_NEWNET)
        yield


@contextmanager
def _returning():
    """Return to the present network namespace afterwards."""
    with Path("/proc/thread-self/ns/net").open() as before:
        try:
            yield
        finally:
            os.setns(before, os.CLONE_NEWNET)
