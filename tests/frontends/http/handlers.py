"""Call the handler of an HTTP route in this process, without a server or a running node."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

from capsa import AsyncClient
from capsa.frontends.http.operations import LOCAL, Call


def call_from_page(home, handler, *arguments):
    """Return what a handler answers to the web UI on the computer of a data directory."""

    async def call():
        async with AsyncClient(home) as client:
            return await handler(Call(client, SimpleNamespace(scope={LOCAL: lambda: True}), None), *arguments)

    return asyncio.run(call())
