"""Limit the number of unfinished handshakes and of sessions with joining nodes, in total and for each host."""

from __future__ import annotations

from collections import Counter
from typing import Final, Protocol
from urllib.parse import urlsplit

HANDSHAKES_MAX: Final = 64
HANDSHAKES_A_HOST_MAX: Final = 16
_LOOPBACK: Final = ("127.", "::1")


class PendingHandshake(Protocol):
    """A connection whose handshake is not finished: a session, or TLS below it."""

    @property
    def remote(self) -> str:
        """Return the other side's address as a URL; may be empty."""
        ...

    def abort(self) -> None: ...


def _host(connection: PendingHandshake) -> str:
    """Return the other side's host; empty if that is this computer, or unknown."""
    host = urlsplit(connection.remote).hostname or ""
    return "" if host.startswith(_LOOPBACK) else host


class AcceptLimiter:
    """Limits the unfinished handshakes, in total and for each host, by aborting the oldest one.

    Connections that stay silent are therefore displaced by new ones, and cannot lock anybody out.
    """

    def __init__(self) -> None:
        self._waiting: list[PendingHandshake] = []

    def __len__(self) -> int:
        return len(self._waiting)

    def enter(self, connection: PendingHandshake) -> None:
        """Register a connection whose handshake begins, and abort the oldest one if a limit is exceeded.

        The new connection's host is not known yet, so it only counts towards the limit per host from the next call on.
        """
        hosts = Counter(host for host in map(_host, self._waiting) if host)
        crowded = next((host for host, count in hosts.items() if count > HANDSHAKES_A_HOST_MAX), None)
        if crowded is not None:
            self._drop(next(waiting for waiting in self._waiting if _host(waiting) == crowded))
        elif len(self._waiting) >= HANDSHAKES_MAX:
            self._drop(self._waiting[0])
        self._waiting.append(connection)

    def leave(self, connection: PendingHandshake) -> None:
        """Stop counting a connection whose handshake ended or failed; a repeat does nothing."""
        if connection in self._waiting:
            self._waiting.remove(connection)

    def _drop(self, connection: PendingHandshake) -> None:
        self._waiting.remove(connection)
        connection.abort()
