"""Answers that go on for as long as the client follows them: server-sent events."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from typing import Final

from starlette.responses import Response, StreamingResponse

BEAT_SECONDS: Final = 15.0
"""After so long without an event, a comment is sent: it shows either side that the other lives."""
_HEADERS: Final = {"cache-control": "no-store", "x-accel-buffering": "no"}


def follow(events: AsyncGenerator[bytes, None]) -> Response:
    """Return the answer that sends these events until the client leaves."""
    return StreamingResponse(with_beats(events), media_type="text/event-stream", headers=_HEADERS)


async def with_beats(events: AsyncGenerator[bytes, None]) -> AsyncGenerator[bytes, None]:
    """Yield the events, with comments in between while none comes; they end with this."""

    async def take() -> bytes | None:
        return await anext(events, None)

    coming = asyncio.create_task(take())
    try:
        yield b": connected\n\n"
        while True:
            await asyncio.wait([coming], timeout=BEAT_SECONDS)
            if not coming.done():
                yield b": nothing new\n\n"
                continue
            event = coming.result()
            if event is None:
                return
            coming = asyncio.create_task(take())
            yield event
    finally:
        coming.cancel()
        await asyncio.wait([coming])
        await events.aclose()
