"""A TCP relay on loopback that delays all data, and limits no bandwidth.

`benchmarks.link` carries single packets, and would itself be the bottleneck at the rates that are measured here.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from queue import Queue
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Thread

_READ_SIZE = 256 * 1024
_READS_UNDER_WAY_MAX = 1024


class _Relay(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 64


@contextmanager
def delayed(port: int, round_trip_seconds: float) -> Iterator[int]:
    """Yield a port that leads to `port` with this round-trip time. Without a delay, that is the port itself."""
    if not round_trip_seconds:
        yield port
        return

    class Connection(BaseRequestHandler):
        def handle(self) -> None:
            time.sleep(round_trip_seconds)  # TCP's handshake
            with socket.create_connection(("127.0.0.1", port)) as server:
                (answers := Thread(target=_carry, args=(server, self.request, round_trip_seconds / 2))).start()
                _carry(self.request, server, round_trip_seconds / 2)
                answers.join()

    with _Relay(("127.0.0.1", 0), Connection) as relay:
        Thread(target=relay.serve_forever).start()
        try:
            yield relay.server_address[1]
        finally:
            relay.shutdown()


def _carry(source: socket.socket, destination: socket.socket, seconds: float) -> None:
    """Forward all data from `source` to `destination` with a delay of `seconds`, until the source closes."""
    under_way = Queue[tuple[float, bytes] | None](_READS_UNDER_WAY_MAX)

    def receive() -> None:
        with suppress(OSError):
            while data := source.recv(_READ_SIZE):
                under_way.put((time.monotonic() + seconds, data))
        under_way.put(None)

    Thread(target=receive, daemon=True).start()
    with suppress(OSError):
        destination.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for due, data in iter(under_way.get, None):
            time.sleep(max(0, due - time.monotonic()))
            destination.sendall(data)
        destination.shutdown(socket.SHUT_WR)
