"""Routes for the health of the node, the files and the peers, and for streams of server-sent events."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace
from starlette.responses import Response, StreamingResponse

from capsa.api.health.assessment import Health
from capsa.api.health.status import Status
from capsa.api.results import Balance, Loss, Peer
from capsa.frontends.http.operations import Call, Routes, is_from_web_ui
from capsa.runtime import start_task

KEEPALIVE_SECONDS: Final = 15.0
"""The interval of keep-alive comments on an idle event stream, by which both sides detect a dead connection."""
_HEADERS: Final = {"cache-control": "no-store", "x-accel-buffering": "no"}

routes = Routes()


class Peers(Struct, frozen=True):
    """The nodes of the network, this computer's first."""

    nodes: tuple[Peer, ...]


class WhatIf(Struct, frozen=True):
    """A request to predict which files would be lost if some nodes failed."""

    names: tuple[str, ...]
    """The names or ids of the nodes, owners or zones that are assumed to fail."""


@routes.add("GET", "/api/v1/status")
async def get_status(call: Call) -> Status:
    """Return the health status with the node's figures.

    The `location` of a target is empty, except for a browser on the node's own computer.
    """
    status = await call.client.status()
    if call.is_local:
        return status
    return replace(status, targets=tuple(replace(target, location="") for target in status.targets))


@routes.add("GET", "/api/v1/health")
async def judge_files(call: Call) -> Health:
    """Return the health status, with numbers of files."""
    health = await call.client.health()
    if not is_from_web_ui(call.request):
        return health
    return replace(health, advice=next((one.advice.web for one in health.notices if one.advice), ""))


@routes.add("GET", "/api/v1/peers")
async def get_peers(call: Call) -> Peers:
    """List the nodes of the network."""
    return Peers(tuple(await call.client.peers()))


@routes.add("GET", "/api/v1/balance")
async def get_balance(call: Call) -> Balance:
    """Return how much the members store for each other."""
    return await call.client.balance()


@routes.add("GET", "/api/v1/events", gives="text/event-stream")
async def get_events(call: Call) -> Response:
    """Stream changes as server-sent events.

    The first event is `status`. After that, `files`, `node`, `copies` or `health` is sent whenever that subject
    changes.
    """

    async def lines() -> AsyncGenerator[bytes]:
        async for event in call.client.events(begin=True):
            yield b"event: " + event.kind.encode() + b"\ndata: " + msgspec.json.encode(event) + b"\n\n"

    return follow(lines())


@routes.add("GET", "/api/v1/traffic", gives="text/event-stream")
async def get_traffic(call: Call) -> Response:
    """Stream the current transfers as server-sent events."""

    async def lines() -> AsyncGenerator[bytes]:
        async for flows in call.client.traffic():
            yield b"event: traffic\ndata: " + msgspec.json.encode(flows) + b"\n\n"

    return follow(lines())


@routes.add("POST", "/api/v1/what-if")
async def predict(call: Call, body: WhatIf) -> Loss:
    """Return what would be lost if some nodes, owners or zones failed."""
    return await call.client.what_if(*body.names)


def follow(events: AsyncGenerator[bytes]) -> Response:
    """Return a response that streams server-sent events until the client disconnects."""
    return StreamingResponse(with_keepalives(events), media_type="text/event-stream", headers=_HEADERS)


async def with_keepalives(events: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
    """Yield server-sent events, with keep-alive comments while none arrives.

    Closing this generator closes the source.
    """

    async def take() -> bytes | None:
        return await anext(events, None)

    coming = start_task(take())
    try:
        yield b": connected\n\n"
        while True:
            await asyncio.wait([coming], timeout=KEEPALIVE_SECONDS)
            if not coming.done():
                yield b": nothing new\n\n"
                continue
            event = coming.result()
            if event is None:
                return
            coming = start_task(take())
            yield event
    finally:
        coming.cancel()
        await asyncio.wait([coming])
        await events.aclose()
