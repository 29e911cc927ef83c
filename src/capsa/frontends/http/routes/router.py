"""Routes for connectivity between households: port forwarding on the router, and reconnecting with a contact card."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.api.home.router import Router
from capsa.frontends.http.operations import Call, Confidential, Routes

_ROUTER: Final = "/api/v1/router"

routes = Routes()


class RouterChange(Struct, frozen=True):
    """A request to change the settings for port forwarding. Omitted fields stay unchanged."""

    map_port: bool | None = None
    """Whether to ask the current router to forward the node's port."""
    host: str | None = None
    """This computer's dynamic DNS name; empty to remove the name."""


class PastedCard(Confidential, frozen=True):
    """A request to connect to the members whose addresses are on a contact card."""

    card: str
    """A text that contains a contact card or an invite of this network."""


class Reached(Struct, frozen=True):
    """The names of the members whose computers answered."""

    reached: tuple[str, ...]


@routes.add("GET", _ROUTER)
async def show_router(call: Call) -> Router:
    """Return whether the router forwards the node's port."""
    return await call.client.router()


@routes.add("PUT", _ROUTER, local=True)
async def set_router(call: Call, body: RouterChange) -> Router:
    """Turn port mapping on or off for the current router, or set a dynamic DNS name.

    The node responds after its first attempt to map the port.
    """
    return await call.client.set_router(map_port=body.map_port, host=body.host)


@routes.add("POST", "/api/v1/card")
async def use_card(call: Call, body: PastedCard) -> Reached:
    """Connect to the members whose addresses are on a contact card, and remember these addresses."""
    return Reached(tuple(await call.client.use_card(body.card)))
