"""Routes for the way between households: the router's forwarded port, and a card with new addresses."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.api.home.router import Router
from capsa.frontends.http.operations import Call, Confidential, Routes

_ROUTER: Final = "/api/v1/router"

routes = Routes()


class RouterChange(Struct, frozen=True):
    """`map_port` allows the present router, or none. `host` is a name of dynamic DNS, or empty. Others stay."""

    map_port: bool | None = None
    host: str | None = None


class PastedCard(Confidential, frozen=True):
    """A text with a contact card or an invite of this network."""

    card: str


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
    """Connect to the members on a card, and remember their addresses."""
    return Reached(tuple(await call.client.use_card(body.card)))
