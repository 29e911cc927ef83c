"""Return the memory of aborted transfers to the system. Hundreds of them may have held buffers at the same time."""

from __future__ import annotations

import asyncio
from typing import Final

from starlette.types import ASGIApp, Receive, Scope, Send

from capsa.platform.limits import trim_heap

IS_ABORTED: Final = "capsa.is_aborted"
"""The ASGI scope entry that exists once a request's connection has ended before its response."""
_DELAY_SECONDS: Final = 1.0
"""How long further aborted requests are awaited, so that they share one pass over the heap."""


class HeapTrimmer:
    """Wraps an application, and trims the heap soon after an aborted request has ended."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        self._is_due = False

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await self._app(scope, receive, send)
        finally:
            if IS_ABORTED in scope and not self._is_due:
                self._is_due = True
                asyncio.get_running_loop().call_later(_DELAY_SECONDS, self._trim)

    def _trim(self) -> None:
        self._is_due = False
        trim_heap()
