"""This node, the others, and what changes among them."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final

import msgspec
from msgspec import Struct
from starlette.responses import Response

from capsa.api.health.status import Status
from capsa.api.health.verdict import Health
from capsa.api.results import Balance, Invitation, Loss, Peer
from capsa.faces.http.event_stream import follow
from capsa.faces.http.operations import Call, Operation


class Peers(Struct, frozen=True):
    """The nodes of the network, this computer's first."""

    nodes: tuple[Peer, ...]


class Invite(Struct, frozen=True):
    """How long an invite is good."""

    expires: str = "14d"


class WhatIf(Struct, frozen=True):
    """Nodes, owners or zones that would be lost."""

    names: tuple[str, ...]


async def get_status(call: Call) -> Status:
    """Return this node's health."""
    return await call.client.status()


async def judge_files(call: Call) -> Health:
    """Return whether the files are safe."""
    return await call.client.health()


async def get_peers(call: Call) -> Peers:
    """Return all nodes."""
    return Peers(tuple(await call.client.peers()))


async def get_balance(call: Call) -> Balance:
    """Return what is kept for whom."""
    return await call.client.balance()


async def predict(call: Call) -> Loss:
    """Return what a loss would do."""
    return await call.client.what_if(*call.body.names)


async def invite(call: Call) -> Invitation:
    """Make an invite."""
    return await call.client.invite(expires=call.body.expires)


async def get_events(call: Call) -> Response:
    """Send the health, and then what changes, as it happens (server-sent events)."""

    async def lines() -> AsyncGenerator[bytes, None]:
        async for event in call.client.events(begin=True):
            yield b"event: " + event.kind.encode() + b"\ndata: " + msgspec.json.encode(event) + b"\n\n"

    return follow(lines())


async def get_traffic(call: Call) -> Response:
    """Send what flows, as it flows (server-sent events)."""

    async def lines() -> AsyncGenerator[bytes, None]:
        async for flows in call.client.traffic():
            yield b"event: traffic\ndata: " + msgspec.json.encode(flows) + b"\n\n"

    return follow(lines())


OPERATIONS: Final = (
    Operation("GET", "/api/v1/status", "Tell how this node is.", get_status, returns=Status),
    Operation("GET", "/api/v1/health", "Tell whether the files are safe.", judge_files, returns=Health),
    Operation("GET", "/api/v1/peers", "List the nodes of the network.", get_peers, returns=Peers),
    Operation("GET", "/api/v1/balance", "Compare what is kept for whom.", get_balance, returns=Balance),
    Operation("GET", "/api/v1/events", "Follow what changes.", get_events, gives="text/event-stream"),
    Operation("GET", "/api/v1/traffic", "Follow what flows.", get_traffic, gives="text/event-stream"),
    Operation("POST", "/api/v1/what-if", "Tell what losing nodes would do.", predict, takes=WhatIf, returns=Loss),
    Operation("POST", "/api/v1/invites", "Invite a person.", invite, takes=Invite, returns=Invitation, status=201),
)
