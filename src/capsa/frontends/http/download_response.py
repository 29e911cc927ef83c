"""A streamed response that frees its file and its buffers as soon as the client has left."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing

from starlette.responses import StreamingResponse
from starlette.types import Receive, Scope, Send


class DownloadResponse(StreamingResponse):
    """Sends the pieces of a generator, and closes it. Starlette would leave that to the garbage collector."""

    def __init__(self, pieces: AsyncGenerator[memoryview], status: int, headers: Mapping[str, str]) -> None:
        super().__init__(pieces, status, headers)
        self._pieces = pieces

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async with aclosing(self._pieces):
            await super().__call__(scope, receive, send)

    async def stream_response(self, send: Send) -> None:
        try:
            await super().stream_response(send)
        except asyncio.CancelledError as error:
            # anyio keeps this error in a reference cycle, and its traceback would keep the pieces in memory.
            error.__traceback__ = error.__context__ = None
            raise
