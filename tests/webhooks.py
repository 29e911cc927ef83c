"""A server on loopback that answers as ntfy and healthchecks.io do, or as a test tells it to."""

from __future__ import annotations

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

TOPIC = "topic-9f3k2x"
CHECK = "5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278"


class Webhooks(ThreadingHTTPServer):
    """Notes each request. A test may set the raw `answer`, and have `endless` bytes follow it."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.requests: list[_Handler] = []
        self.answer: bytes | None = None
        self.endless = b""
        self.scheme = "http"

    def url(self, path: str, login: str = "") -> str:
        return f"{self.scheme}://{login}127.0.0.1:{self.server_port}/{path}"

    def bodies(self, path: str) -> list[str]:
        return [request.body for request in self.requests if request.path == f"/{path}"]


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.requests.append(self)
        usual = answer(200, b'{"id":"a","event":"message"}' if self.command == "POST" else b"OK")
        with suppress(OSError):
            self.wfile.write(usual if self.server.answer is None else self.server.answer)
            while self.server.endless:
                self.wfile.write(self.server.endless)
            self.rfile.read()  # until the client hangs up

    def do_CONNECT(self) -> None:
        """Act as a proxy whose tunnels all lead to this server."""
        self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        self.close_connection = False

    do_POST = do_GET  # noqa: N815


def answer(status: int, body: bytes = b"", headers: str = "") -> bytes:
    return f"HTTP/1.1 {status} X\r\n{headers}Content-Length: {len(body)}\r\n\r\n".encode() + body


@contextmanager
def webhooks(tls: ssl.SSLContext | None = None) -> Iterator[Webhooks]:
    with Webhooks() as server:
        if tls is not None:
            server.socket, server.scheme = tls.wrap_socket(server.socket, server_side=True), "https"
        (thread := threading.Thread(target=server.serve_forever, args=(0.01,))).start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()
