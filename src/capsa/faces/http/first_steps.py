"""The first steps: what the page can ask where no home is yet. When one was made, its node takes over the address."""

from __future__ import annotations

import asyncio
import os
import pwd
import socket
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec import Struct
from starlette.responses import Response

from capsa.api import AsyncClient
from capsa.api.home.create import create_home, join
from capsa.api.members.invite_preview import InviteFacts, try_invite
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.web.endpoint import new_code
from capsa.errors import UsageError
from capsa.faces.http.access import Access
from capsa.faces.http.app import cookie_of, logins_of, make_site
from capsa.faces.http.logins import Logins
from capsa.faces.http.operations import Call, Confidential, Routes, as_json
from capsa.faces.http.routes.login_links import keep_logged_in
from capsa.faces.http.routes.login_links import routes as login_routes
from capsa.faces.http.runner import answer

_COOKIE: Final = "capsa-first-steps"
HOMES_MAX: Final = 100
_COPIES_USUAL: Final = 3


class Beginning(Struct, frozen=True):
    """Where the home will be, and how this computer calls its user."""

    folder: str
    name: str


class Invited(Confidential, frozen=True):
    """An invite, with whatever text was copied along with it."""

    invite: str


class NewHome(Struct, frozen=True):
    """A home to make: in the network of an `invite`, or else in a new one for so many `homes`."""

    name: str
    homes: int = 2
    invite: str = ""
    passphrase: str = ""

    def __repr__(self) -> str:
        return f"NewHome(name={self.name!r}, homes={self.homes})"


class Made(Struct, frozen=True):
    """Whether a member has let the new home in already; its node goes on asking."""

    admitted: bool


class FirstSteps:
    """Makes one home, for the browser that has the link."""

    def __init__(self, root: Path) -> None:
        """Make it in this folder."""
        self._root = root
        self._making = asyncio.Lock()
        self.made = asyncio.Event()
        self.left = asyncio.Event()
        """Set when no more connections are taken here."""
        self.passphrase = ""

    async def begin(self, call: Call) -> Beginning:
        """Say what is known before anything is asked."""
        return Beginning(str(self._root), _name_of_user())

    async def look(self, call: Call, body: Invited) -> InviteFacts:
        """Look at an invite, and try to reach the other members. Nothing is stored."""
        return await try_invite(body.invite)

    async def make(self, call: Call, body: NewHome) -> Response:
        """Make the home: all of it, or nothing. The browser is logged in to its node, which answers here next."""
        if not 1 <= body.homes <= HOMES_MAX:
            raise UsageError(f"A network cannot begin with {body.homes} homes.", f"Give 1 to {HOMES_MAX}.")
        async with self._making:
            name, passphrase = body.name.strip(), body.passphrase or None
            if body.invite:
                home = await asyncio.to_thread(join, body.invite, self._root, name=name, passphrase=passphrase)
            else:
                copies = min(body.homes - 1, _COPIES_USUAL)
                home = await asyncio.to_thread(create_home, self._root, name=name, passphrase=passphrase, copies=copies)
            self.passphrase = body.passphrase
            self.made.set()
            await self.left.wait()  # what the browser asks next is for the node
        response = as_json(Made(home.admitted), 201)
        keep_logged_in(call, response, cookie_of(self._root), logins_of(self._root).make_cookie())
        return response


async def take_first_steps(root: Path, listener: socket.socket, code: str, end_seconds: int) -> str:
    """Answer at this socket until a home was made; return its passphrase. The socket goes on listening.

    The `code` lets one browser in.
    """
    steps = FirstSteps(root)
    async with asyncio.TaskGroup() as tasks:
        app, own = _make_app(steps, root, code), listener.dup()
        answering = tasks.create_task(answer(app, own, None, end_seconds, steps.left.set))
        await steps.made.wait()
        answering.cancel()
    return steps.passphrase


def _make_app(steps: FirstSteps, root: Path, code: str) -> Access:
    entropy = SystemEntropy()
    token = new_code(entropy)
    logins = Logins(lambda: token, SystemClock(), entropy)
    logins.admit(code)
    routes = Routes(login_routes)
    routes.add("GET", "/api/v1/first-steps")(steps.begin)
    routes.add("POST", "/api/v1/first-steps/invite")(steps.look)
    routes.add("POST", "/api/v1/first-steps/home")(steps.make)
    return make_site(routes, AsyncClient(root), logins, _COOKIE, "first.html")


def _name_of_user() -> str:
    """Return the first name of this computer's user, as far as the system knows it."""
    with suppress(KeyError, IndexError):
        if not os.getuid():
            return ""
        return pwd.getpwuid(os.getuid()).pw_gecos.partition(",")[0].split()[0]
    return ""
