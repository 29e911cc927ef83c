"""Server-sent events, which go on until the client leaves. Time is virtual."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator

from capsa.frontends.http.routes.health import KEEPALIVE_SECONDS, with_keepalives
from capsa.testing.world.loop import run


def test_silence_is_broken_by_comments_and_events_end_with_the_client() -> None:
    ended = False

    async def events() -> AsyncGenerator[bytes]:
        nonlocal ended
        try:
            yield b"one"
            await asyncio.sleep(2.5 * KEEPALIVE_SECONDS)
            yield b"two"
            await asyncio.Event().wait()
        finally:
            ended = True

    async def follow() -> list[bytes]:
        told = []
        following = with_keepalives(events())
        async for line in following:
            told.append(line)
            if len(told) == 6:
                break
        await following.aclose()
        return told

    silent = b": nothing new\n\n"
    assert run(follow()) == [b": connected\n\n", b"one", silent, silent, b"two", silent]
    assert ended
