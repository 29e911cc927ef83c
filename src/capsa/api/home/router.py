"""Manage the owner's consent to port forwarding on one particular router, and report the forwarding's status.

`map_port` in `capsa.toml` turns forwarding on. The file `router` identifies the allowed router, and is empty if no
router was found when consent was given.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final, cast

from msgspec import Struct

from capsa.api.home.addresses import check_public_host
from capsa.api.home.connection import CommandContext
from capsa.api.home.running_node import no_node
from capsa.api.home.settings import HomeSettings, settings_or_defaults, write_settings
from capsa.core.control.adjustments import DescribeRouter, RouterReport, SetRouter
from capsa.core.peers.port_mapping import WORDS, Outcome, State
from capsa.errors import CapsaError, NoSpaceError, from_os_error
from capsa.platform.machine.network import local_network_hint
from capsa.platform.status import path_exists
from capsa.runtime import Lane
from capsa.stores.ownership import write_file
from capsa.suppression import log_suppressed

ROUTER_FILE: Final = "router"
_SIZE_MAX: Final = 256


class Router(Struct, frozen=True):
    """The status of port forwarding on the router, which lets other households connect to this node."""

    map_port: bool
    """Whether port forwarding is switched on."""
    state: State
    """The result of the last attempt. `elsewhere` means that the current router is not the allowed router."""
    addresses: tuple[str, ...]
    """The public addresses at which other nodes can connect."""
    host: str
    """The router's dynamic DNS name; empty if none is set."""
    sentence: str
    """A description of the status, for the user."""
    advice: str
    """What the user can do to make port forwarding work."""


def allow_router(root: Path) -> None:
    """Allow port forwarding on the current router, before the node has started. This may take a second."""
    _record(root, _current_router())
    write_settings(root, HomeSettings(map_port=True))


def apply_option(root: Path, map_port: bool) -> None:
    """Save the port forwarding option with which the node is started.

    A service passes the same options on every network, even in a café, so only the first `on` counts as consent for the
    current router. `off` forgets that router.
    """
    if map_port:
        allowed_router(root)
    # The node must start even if the disk is too full to save the setting.
    with suppress(NoSpaceError):
        write_settings(root, HomeSettings(map_port=map_port))
    if not map_port:
        with suppress(OSError):
            (root / ROUTER_FILE).unlink()


def allowed_router(root: Path) -> str:
    """Return the identity of the router that may forward the port; an empty string if there is none.

    If no router was ever recorded, the current router is recorded first.
    """
    path = root / ROUTER_FILE
    try:
        if not path_exists(path):
            _record(root, _current_router())
        with path.open("rb") as file:
            return file.read(_SIZE_MAX).decode(errors="replace").strip()
    except (OSError, CapsaError) as error:
        log_suppressed(error, reason="Without a readable record, no router may forward the port.")
        return ""


def _current_router() -> str:
    # This import is deferred because most nodes forward no port.
    from capsa.net.router.gateway import find_gateway

    gateway = find_gateway()
    return gateway.identity if gateway else ""


def _record(root: Path, identity: str) -> None:
    try:
        write_file(root / ROUTER_FILE, f"{identity}\n".encode())
    except OSError as error:
        raise from_os_error(error, f"{root / ROUTER_FILE} cannot be written") from None


async def ask_router(connection: CommandContext, *, wait: bool = False) -> Router:
    """Return the status of port forwarding. If `wait` is true, wait up to 8 seconds for a running attempt."""
    reply = await connection.link.ask(DescribeRouter(wait))
    if not connection.facts.serving and settings_or_defaults(connection.home.root).map_port:
        reply = RouterReport((), reply.host, *WORDS[Outcome.NO_NODE])
    state, advice = cast(State, reply.state), reply.advice
    # macOS reports a missing permission as an unreachable router, or hides the router's hardware address.
    if reply.sentence in (WORDS[Outcome.SILENT][1], WORDS[Outcome.NO_ROUTER][1]):
        advice = f"{advice} {local_network_hint()}".strip()
    return Router(state != "off", state, reply.addresses, reply.host, reply.sentence, advice)


async def set_router(connection: CommandContext, *, map_port: bool | None = None, host: str | None = None) -> Router:
    """Turn port forwarding on the current router on or off, or set the dynamic DNS name, now and permanently.

    Return the outcome of a new attempt. Raises `UsageError` for an invalid name, `RefusedError` if no node runs.
    """
    host = None if host is None else check_public_host(host)
    if not connection.facts.serving:
        raise no_node()
    root, reply = connection.home.root, await connection.link.ask(SetRouter(map_port, host))

    def remember() -> None:
        # Switching off keeps the record of the allowed router. Without a record, a service that starts with port
        # forwarding on would allow whichever router it finds.
        if map_port:
            _record(root, reply.allowed)
        write_settings(root, HomeSettings(map_port=map_port, public_host=host))

    await connection.workers.run(Lane.DISK, remember)
    return await ask_router(connection, wait=True)
