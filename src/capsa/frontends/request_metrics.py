"""Count and time the requests that the node's S3, WebDAV and HTTP servers answer, for `/metrics` and the access log.

Every label comes from a fixed list and never from the request's text, so that no client can add time series. The
applications name no operation for health checks, so that a host that is not ready does not seem to fail requests.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from contextvars import ContextVar
from typing import TYPE_CHECKING, Final

from capsa.frontends.access_log import log_request
from capsa.runtime import loop_time

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

OPERATION: Final = "capsa.operation"
"""The ASGI scope entry in which an application names a request's operation. Other requests are not counted."""
OTHER: Final = "other"
"""The operation of a request that is not authenticated, or that asks for something unknown."""
DISCONNECTED: Final = "disconnected"
"""The status of a request whose client left before the response was complete."""
ABORTED: Final = "aborted"
"""The status of a request whose response the server could not complete, such as a download with unreadable data."""
BOUNDS_SECONDS: Final = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0)
"""The inclusive upper bounds of the buckets of a latency histogram."""


class Histogram:
    """The durations of the requests for one operation."""

    def __init__(self) -> None:
        self.counts = [0] * (len(BOUNDS_SECONDS) + 1)
        """The number of requests in each bucket, not cumulated. The last bucket has no upper bound."""
        self.total_seconds = 0.0

    def add(self, seconds: float) -> None:
        """Count one request of this duration."""
        self.counts[bisect_left(BOUNDS_SECONDS, seconds)] += 1
        self.total_seconds += seconds


class RequestMetrics:
    """The numbers and durations of the requests that all servers of one node have answered since it started."""

    def __init__(self) -> None:
        self.counts = Counter[tuple[str, str, str]]()
        """The number of requests by frontend, operation and status."""
        self.durations = defaultdict[tuple[str, str], Histogram](Histogram)
        """The durations by frontend and operation."""

    def add(self, frontend: str, operation: str, status: str, seconds: float) -> None:
        """Count one request that has ended."""
        self.counts[frontend, operation, status] += 1
        self.durations[frontend, operation].add(seconds)

    def measuring(self, frontend: str, app: ASGIApp) -> ASGIApp:
        """Wrap an ASGI application, so that its requests are counted and logged under the given frontend's name."""

        async def measured(scope: Scope, receive: Receive, send: Send) -> None:
            exchange = _Exchange(receive, send)
            try:
                await app(scope, exchange.receive, exchange.send)
            finally:
                if OPERATION in scope:
                    operation, status, seconds = scope[OPERATION], exchange.status, loop_time() - exchange.began
                    self.add(frontend, operation, status, seconds)
                    log_request(
                        scope,
                        frontend=frontend,
                        operation=operation,
                        status=status,
                        sent=exchange.sent,
                        seconds=seconds,
                    )

        return measured


NODE_REQUESTS: Final[ContextVar[RequestMetrics]] = ContextVar("NODE_REQUESTS")
"""The metrics that the servers in a node's process share."""


def requests_of_node() -> RequestMetrics:
    """Return the metrics of the node in whose process a server is starting; new metrics if it runs without a node."""
    return NODE_REQUESTS.get(None) or RequestMetrics()


class _Exchange:
    """Watches the messages of one request, to find out how it ends."""

    def __init__(self, receive: Receive, send: Send) -> None:
        self.began = loop_time()
        self.sent = 0
        """The bytes of the response's body that were sent so far."""
        self._receive = receive
        self._send = send
        self._code = 0
        self._length: int | None = None
        """The response's `Content-Length`, if it has one."""
        self._ending: str | None = None

    @property
    def status(self) -> str:
        """Return the HTTP status of a complete response, and otherwise `DISCONNECTED` or `ABORTED`."""
        return self._ending or ABORTED

    async def receive(self) -> Message:
        message = await self._receive()
        if message["type"] == "http.disconnect":
            self._ending = self._ending or DISCONNECTED
        return message

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._code = message["status"]
            length = dict(message.get("headers", ())).get(b"content-length")
            self._length = None if length is None else int(length)
        else:
            self.sent += len(message.get("body", b""))
            # A client may disconnect as soon as it has the last byte, before the application says that no more follow.
            if self.sent == self._length or not message.get("more_body"):
                self._ending = self._ending or str(self._code)
        await self._send(message)
