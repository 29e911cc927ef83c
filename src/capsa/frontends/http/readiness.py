"""What a server does for a load balancer: it answers readiness checks, and gives notice before it stops."""

from __future__ import annotations

import asyncio
from math import inf
from typing import Final

from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from capsa.runtime import loop_time

READINESS_PATH: Final = "/readyz"
IS_EVENT_STREAM: Final = "capsa.is_event_stream"
"""The ASGI scope entry that exists once a request is answered with server-sent events."""
NOTICE_SECONDS: Final = 3.0
"""How long a stopping server still accepts requests, so that a load balancer sees `/readyz` fail in time."""
_WATCHED_SECONDS: Final = 60.0
"""For how long after a request for `/readyz` the server assumes that a load balancer is in front of it."""
_CLOSE: Final = (b"connection", b"close")


def readiness_response(*, is_ready: bool) -> Response:
    """Return the response to a readiness check. It gives no reason, because anybody may ask."""
    text, status = ("ready\n", 200) if is_ready else ("not ready\n", 503)
    return PlainTextResponse(text, status, headers={"cache-control": "no-store"})


class Draining:
    """Wraps an application. After `begin`, each response closes its connection, and no event stream stays open."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        self._has_begun = False
        self._checked_at = -inf
        self._streams: set[asyncio.Task[object]] = set()
        """The tasks that send server-sent events, which would never finish by themselves."""

    @property
    def notice_seconds(self) -> float:
        """Return how long to keep accepting requests after `begin`. Without a load balancer, that is 0."""
        return NOTICE_SECONDS if loop_time() - self._checked_at < _WATCHED_SECONDS else 0.0

    def begin(self) -> None:
        """Note that the server is stopping, and end its event streams."""
        self._has_begun = True
        for stream in self._streams:
            stream.cancel()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["path"] == READINESS_PATH:
            self._checked_at = loop_time()
        task = asyncio.current_task()
        assert task is not None

        async def send_watched(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = message["headers"]
                if dict(headers).get(b"content-type", b"").startswith(b"text/event-stream"):
                    scope[IS_EVENT_STREAM] = True
                    self._streams.add(task)
                    if self._has_begun:
                        task.cancel()
                if self._has_begun and _CLOSE not in headers:
                    message["headers"] = [*headers, _CLOSE]
            await send(message)

        try:
            await self._app(scope, receive, send_watched)
        finally:
            self._streams.discard(task)
