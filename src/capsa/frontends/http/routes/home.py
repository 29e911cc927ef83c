"""Routes that complete the setup: the recovery kit, QR codes, installing the service, and access for phones."""

from __future__ import annotations

import asyncio
import subprocess
from datetime import datetime
from pathlib import Path
from typing import Final

from msgspec import Struct, field
from starlette.responses import HTMLResponse, Response

from capsa.advice import advise
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import read_settings
from capsa.api.keystore.kit import are_words_of, note_tried, tried_at, were_words_shown
from capsa.api.open_home import unshown_kit_of
from capsa.api.runtime import SystemClock
from capsa.api.web.endpoint import link_of
from capsa.core.ids import format_id
from capsa.errors import RefusedError, UsageError, from_os_error
from capsa.frontends.http.operations import Call, Confidential, Routes
from capsa.frontends.http.phones import check_time
from capsa.frontends.kit_page import draw_kit, text_code
from capsa.frontends.service.homes import can_be_installed, installed_service, service_of
from capsa.platform.processes import start_detached
from capsa.platform.programs import python_command
from capsa.platform.services.managers import manager_of

_CODE_TEXT_MAX: Final = 4000
"""The maximum number of characters that are accepted for a QR code (see ISO/IEC 18004)."""
_KIT_POLICY: Final = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'self'"

routes = Routes()


class ToDo(Struct, frozen=True):
    """The state of the setup checklist on this computer: the recovery words, and the node's service."""

    words_tried: datetime | None
    """When the owner last typed recovery words correctly."""
    starts_alone: bool
    """Whether the node starts with the computer."""
    can_start_alone: bool
    """Whether the service that starts the node can be installed."""
    local: bool
    """Whether this browser may reach the computer's folders."""
    words_shown: bool
    """Whether the recovery words have been shown to the owner, other than in an unconfirmed preview."""


class KitOptions(Struct, frozen=True):
    """How the recovery kit is requested."""

    preview: bool = False
    """If true, the recovery words do not count as shown until the kit is confirmed."""


class TypedWords(Confidential, frozen=True):
    """A request to check that the owner has written down the recovery words correctly."""

    words: dict[int, str]
    """Some of the recovery words, by their positions from 1 to 24."""


class Judged(Struct, frozen=True):
    """The response that says whether the submitted recovery words are correct."""

    right: bool


class ThisNode(Struct, frozen=True):
    """A request that confirms which computer is to be changed."""

    node: str
    """The id of the node that receives the request. Any other id is refused."""


class CodeText(Confidential, frozen=True):
    """A request to encode a text as a QR code."""

    text: str
    """The text to encode, such as a contact card, an invite or a link."""


class DrawnCode(Struct, frozen=True):
    """A QR code as rows of digits, in which `1` is a dark square and `0` a light square."""

    rows: tuple[str, ...]


@routes.add("GET", "/api/v1/to-do")
async def get_to_do(call: Call) -> ToDo:
    """List the remaining setup steps."""
    root = call.root
    installed, possible = await asyncio.to_thread(lambda: (installed_service(root) is not None, can_be_installed(root)))
    return ToDo(tried_at(root), installed, possible, call.is_local, bool(were_words_shown(root)))


@routes.add("GET", "/api/v1/kit", gives="text/html")
async def get_kit(call: Call, query: KitOptions) -> Response:
    """Return the recovery kit, a page to print."""
    headers = {"cache-control": "no-store", "content-security-policy": _KIT_POLICY}
    kit = await (unshown_kit_of(call.client) if query.preview else call.client.kit())
    return HTMLResponse(await asyncio.to_thread(draw_kit, kit), headers=headers)


@routes.add("POST", "/api/v1/kit/confirm")
async def confirm_kit(call: Call) -> None:
    """Record that the owner has printed the recovery kit, or has written down its words."""
    # Making the kit marks the words as shown, and records its contact card, whose addresses drills then test.
    await call.client.kit()


@routes.add("POST", "/api/v1/kit/try")
async def try_words(call: Call, body: TypedWords) -> Judged:
    """Check some of the recovery words, to confirm that the owner has recorded them correctly."""
    right = are_words_of(await unshown_kit_of(call.client), body.words)
    if right:
        note_tried(call.root, SystemClock())
    return Judged(right)


@routes.add("POST", "/api/v1/codes")
async def draw_code(call: Call, body: CodeText) -> DrawnCode:
    """Draw a QR code."""
    text = body.text
    if not 0 < len(text) <= _CODE_TEXT_MAX:
        raise UsageError(f"A code cannot hold {len(text):,} characters.", f"Give 1 to {_CODE_TEXT_MAX:,}.")
    try:
        code = await asyncio.to_thread(text_code, text)
    except ValueError:
        raise UsageError("This text is too long for a code.", "Give a shorter one.") from None
    return DrawnCode(tuple("".join(str(int(dot > 0)) for dot in row) for row in code.matrix))


@routes.add("POST", "/api/v1/service", status=202)
async def start_alone(call: Call, body: ThisNode) -> ToDo:
    """Install the node as a service.

    The service stops this node and starts its own, with the settings in `capsa.toml`.
    """
    root = call.root
    _check_node(call, body.node)
    if not await asyncio.to_thread(can_be_installed, root):
        raise RefusedError(
            "This computer starts no services for you.", advise("Start capsa yourself, with `capsa web`.")
        )
    try:
        await asyncio.to_thread(_install, root)
    except OSError as error:
        raise from_os_error(error, "The service cannot be installed") from None
    shown = bool(were_words_shown(root))
    return ToDo(tried_at(root), starts_alone=True, can_start_alone=True, local=call.is_local, words_shown=shown)


class PhoneLink(Struct, frozen=True):
    """A one-time sign-in link for a phone, which must be used within ten minutes."""

    url: str
    until: datetime
    """The time at which phones lose access to the web UI."""
    fingerprint: str
    """The start of the certificate's SHA-256 fingerprint, to compare with the details of the phone's warning."""

    def __repr__(self) -> str:
        return f"PhoneLink(until={self.until!r})"


class Opening(Struct, frozen=True):
    """A request to give phones on the local network temporary access to the web UI."""

    node: str
    """The id of the node that receives the request, as a confirmation. Any other id is refused."""
    time: str = field(default="1h", name="for")
    """How long the access lasts, up to `24h`."""


@routes.add("POST", "/api/v1/phones")
async def let_in(call: Call, body: Opening) -> PhoneLink:
    """Give phones in the local network access to the web UI, over TLS."""
    _check_node(call, body.node)
    gateway, until = await call.request.app.state.phones.open(check_time(body.time))
    return PhoneLink(link_of(gateway.url, call.request.app.state.logins.make_code()), until, gateway.fingerprint)


@routes.add("DELETE", "/api/v1/phones")
async def shut_out(call: Call) -> None:
    """End the phones' access to the web UI."""
    call.request.app.state.phones.close()


def _check_node(call: Call, node: str) -> None:
    if node != format_id(DataDirectory.open(call.root).node):
        raise UsageError("This is not the id of this node.", "See 'node' in its status.")


def _install(root: Path) -> None:
    """Install the node's service, and start it from a detached process that outlives this node.

    The installation happens in this process, so that a failure can be reported in the response.
    """
    installed = installed_service(root)
    # Restarting a running service would also kill the process that is supposed to start it.
    if installed is not None and installed.state().running:
        return
    # Invalid settings raise an error here, so that this node is not stopped for a node that cannot start.
    read_settings(root)
    manager_of(service_of(root)).install()
    start_detached(
        python_command("capsa", "--home", str(root), "service", "install"),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
