"""Find out whether a connection is possible, and want no more of it."""

from __future__ import annotations

from capsa.net.base import Connection


class Refuser:
    """A receiver that ends its connection as soon as that is there."""

    def connected(self, connection: Connection) -> None:
        connection.abort()

    def get_buffer(self) -> memoryview:
        return memoryview(bytearray(1))

    def buffer_updated(self, size: int) -> None: ...

    def writable(self) -> None: ...

    def disconnected(self, error: Exception | None) -> None: ...
