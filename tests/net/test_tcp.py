"""What the TCP transport does by itself; `test_transports.py` tests what all do."""

from __future__ import annotations

import asyncio
import socket
from types import SimpleNamespace
from typing import Any

import pytest

from capsa.net.transports.tcp import TcpConnection
from capsa.platform.sockets import set_tcp_options
from capsa.testing.world.loop import run

WRITTEN = 300_000
TCP_NOTSENT_LOWAT = getattr(socket, "TCP_NOTSENT_LOWAT", 25)  # conda-forge's Python for Linux lacks the name


class Line(asyncio.Transport):
    """A stream transport whose socket takes nothing at once."""

    def __init__(self) -> None:
        self.options: dict[int, int] = {}
        fake_socket = SimpleNamespace(
            setsockopt=lambda _, name, value: self.options.update({name: value}), fileno=lambda: -1
        )
        super().__init__({"socket": fake_socket})

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None: ...

    def get_write_buffer_size(self) -> int:
        return WRITTEN


@pytest.mark.parametrize(
    ("rates", "queued"),
    [([50_000], 32), ([4_000_000], 256), ([50_000, 4_000_000], 256), ([4_000_000, 600_000], 32)],
    ids=["slow", "quick", "quick after a stall", "slow at last"],
)
def test_the_queue_of_the_system_is_short_while_the_line_is_slow(rates: list[int], queued: int) -> None:
    line = Line()

    async def write() -> None:
        receiver: Any = SimpleNamespace(connected=lambda connection: None, writable=lambda: None)
        connection = TcpConnection(receiver, str)
        connection.connection_made(line)
        for rate in rates:
            connection.pause_writing()
            await asyncio.sleep(WRITTEN / rate)
            connection.resume_writing()

    run(write())
    assert line.options[TCP_NOTSENT_LOWAT] == queued * 1024


def test_the_send_queue_is_limited_even_if_python_lacks_the_name_of_the_option(monkeypatch):
    monkeypatch.delattr(socket, "TCP_NOTSENT_LOWAT", raising=False)
    with socket.socket() as connection:
        set_tcp_options(connection, [("TCP_NOTSENT_LOWAT", 32768)])
        assert connection.getsockopt(socket.IPPROTO_TCP, TCP_NOTSENT_LOWAT) == 32768


def test_silence_is_probed_as_soon_where_the_option_has_the_name_of_macos(monkeypatch):
    monkeypatch.delattr(socket, "TCP_KEEPIDLE", raising=False)
    monkeypatch.setattr(socket, "TCP_KEEPALIVE", 0x10, raising=False)
    line = Line()

    async def connect():
        TcpConnection(SimpleNamespace(connected=lambda connection: None), str).connection_made(line)

    run(connect())
    assert line.options[0x10] == 30
