"""A connection without a socket, for tests of the HTTP protocol."""

from __future__ import annotations

import asyncio
import socket
from typing import Any


class Line(asyncio.Transport):
    """A connection of which only what is written matters."""

    def __init__(self, line: socket.socket | None = None) -> None:
        super().__init__()
        self.socket = line
        self.written = b""
        self.closed = False

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return self.socket if name == "socket" else default

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self.written += bytes(data)

    def get_write_buffer_size(self) -> int:
        return 0

    def is_closing(self) -> bool:
        return self.closed

    def close(self) -> None:
        self.closed = True

    def abort(self) -> None:
        self.close()

    def pause_reading(self) -> None: ...

    def resume_reading(self) -> None: ...
