"""The first steps: what the page can ask where no home is yet. When one was made, its node takes over the address."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace
from starlette.responses import Response

from capsa.api import AsyncClient
from capsa.api.desktop.preferences import Size, free_space, set_up, suggest_capacity
from capsa.api.home.create import check_is_free, found_network, join_network, read_invite, run_in_thread
from capsa.api.home.recovery_phrase import entropy_of, find_phrase, unknown_places
from capsa.api.keystore.kit import note_tried
from capsa.api.members.invite_preview import InviteFacts, is_name_taken, try_card, try_invite
from capsa.api.recovery import recover
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.web.endpoint import new_code
from capsa.core.access import DeniedError
from capsa.core.members.statements import check_name
from capsa.errors import CapsaError, NotFoundError, UsageError
from capsa.frontends.http.access import Access
from capsa.frontends.http.app import cookie_of, logins_of, make_site
from capsa.frontends.http.logins import Logins
from capsa.frontends.http.operations import Call, Confidential, Routes, as_json
from capsa.frontends.http.restorations import web_notes
from capsa.frontends.http.routes.backups import get_local_folder
from capsa.frontends.http.routes.login_links import keep_logged_in
from capsa.frontends.http.routes.login_links import routes as login_routes
from capsa.frontends.http.routes.targets import TargetPlace, get_disks
from capsa.frontends.http.serving import answer
from capsa.platform.desktop import first_name

_COOKIE: Final = "capsa-first-steps"
HOMES_MAX: Final = 100
_COPIES_USUAL: Final = 3


class Beginning(Struct, frozen=True):
    """Where the home will be, how this computer calls its user and itself, and whether the home is `made` already.

    So many bytes are `free` there, of which a `capacity` is suggested for others.
    """

    folder: str
    name: str
    computer: str = ""
    made: bool = False
    free: int = 0
    capacity: int = 0


class Invited(Confidential, frozen=True):
    """An invite, with whatever text was copied along with it."""

    invite: str


class Joining(Confidential, frozen=True):
    """An invite, and the name under which it would be used."""

    invite: str
    name: str


class Namesake(Struct, frozen=True):
    """Whether a member has that name."""

    taken: bool


class Typed(Confidential, frozen=True):
    """What a person has typed, pasted or scanned."""

    text: str


class ReadWords(Confidential, frozen=True):
    """The 24 `words` as they were understood, the places of `unknown` ones, and what is wrong, if anything."""

    words: tuple[str, ...]
    unknown: tuple[int, ...]
    problem: str = ""
    hint: str = ""


class Answers(Confidential, frozen=True, kw_only=True):
    """A `passphrase` for this computer, the bytes that it keeps for others, and whether its router may be asked."""

    passphrase: str = ""
    capacity: Size | None = None
    map_port: bool = False


class OldOwner(Answers, frozen=True):
    """The recovery `words`, a `card` or an invite or else a target as the `source`, and a `name` for this computer."""

    words: str
    card: str = ""
    source: TargetPlace | None = None
    name: str = ""


class NewHome(Answers, frozen=True):
    """A home to make: in the network of an `invite`, or else in a new one for so many `homes`."""

    name: str
    homes: int = 2
    invite: str = ""


class Made(Struct, frozen=True, omit_defaults=True):
    """Whether a member has let the new home in already; its node goes on asking."""

    admitted: bool
    notes: tuple[str, ...] = ()
    """After a recovery from a target: how old it is, and what it lacks."""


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

    async def begin(self, call: Call) -> Response:
        """Say what is known before anything is asked; a page that was reloaded while a home is made waits for it."""
        async with self._making:
            computer, free = socket.gethostname().partition(".")[0], free_space(self._root)
            known = Beginning(str(self._root), first_name(), computer, free=free, capacity=suggest_capacity(free))
        return self._logged_in(call, as_json(replace(known, made=True))) if self.made.is_set() else as_json(known)

    async def look(self, call: Call, body: Invited) -> InviteFacts:
        """Look at an invite, and try to reach the other members. Nothing is stored."""
        return await try_invite(body.invite)

    async def look_for_name(self, call: Call, body: Joining) -> Namesake:
        """Ask the members whether one of them has a name. The invite is not used up."""
        return Namesake(await is_name_taken(read_invite(body.invite), check_name(body.name.strip())))

    async def look_at_card(self, call: Call, body: Typed) -> InviteFacts:
        """Look at a card or at any invite, and try to reach the members."""
        return await try_card(body.text)

    async def read_words(self, call: Call, body: Typed) -> ReadWords:
        """Find the recovery words in a text, and check them."""
        words = await asyncio.to_thread(find_phrase, body.text)
        try:
            entropy_of(words)
        except UsageError as error:
            return ReadWords(words, unknown_places(words), error.message, error.hint)
        return ReadWords(words, ())

    async def make(self, call: Call, body: NewHome) -> Response:
        """Make the home of a new owner."""
        if not 1 <= body.homes <= HOMES_MAX:
            raise UsageError(f"A network cannot begin with {body.homes} households.", f"Give 1 to {HOMES_MAX}.")

        def make() -> Made:
            name, passphrase = body.name.strip(), body.passphrase or None
            if body.invite:
                check_is_free(self._root)
                joining = join_network(self._root, read_invite(body.invite), name=name, passphrase=passphrase)
                return Made(run_in_thread(joining).admitted)
            copies = min(body.homes - 1, _COPIES_USUAL)
            return Made(found_network(self._root, name=name, passphrase=passphrase, copies=copies).admitted)

        return await self._make(call, make, body)

    async def recover(self, call: Call, body: OldOwner) -> Response:
        """Make a further home of an owner."""
        if body.source and not call.is_local:
            raise DeniedError("A target can be read only at the computer itself.", "Open capsa there.")
        source, service = body.source.read() if body.source else (None, None)

        def make() -> Made:
            name, passphrase = body.name.strip(), body.passphrase or None
            found = recover(
                body.words, body.card, self._root, name=name, passphrase=passphrase, source=source, service=service
            )
            note_tried(self._root, SystemClock())
            return Made(admitted=True, notes=web_notes(found.advice) if source else ())

        return await self._make(call, make, body)

    async def _make(self, call: Call, make: Callable[[], Made], answers: Answers) -> Response:
        """Make the home, all of it or nothing."""
        async with self._making:
            if self.made.is_set():
                raise NotFoundError("capsa was already set up in another tab.", "Reload this page.")
            made = await asyncio.to_thread(make)
            with suppress(CapsaError):  # the home is made, and Settings shows what holds
                await asyncio.to_thread(set_up, self._root, answers.capacity, map_port=answers.map_port)
            self.passphrase = answers.passphrase
            self.made.set()
            await self.left.wait()  # what the browser asks next is for the node
        return self._logged_in(call, as_json(made, 201))

    def _logged_in(self, call: Call, response: Response) -> Response:
        """Log the browser in to the new home's node, which answers here next."""
        keep_logged_in(call, response, cookie_of(self._root), logins_of(self._root).make_cookie(local=True))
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
    logins = Logins(lambda: token, SystemClock(), entropy, lambda: token)
    logins.admit(code)
    routes = Routes(login_routes)
    routes.add("GET", "/api/v1/first-steps")(steps.begin)
    routes.add("POST", "/api/v1/first-steps/invite")(steps.look)
    routes.add("POST", "/api/v1/first-steps/name")(steps.look_for_name)
    routes.add("POST", "/api/v1/first-steps/card")(steps.look_at_card)
    routes.add("POST", "/api/v1/first-steps/words")(steps.read_words)
    routes.add("POST", "/api/v1/first-steps/home")(steps.make)
    routes.add("POST", "/api/v1/first-steps/recovery")(steps.recover)
    routes.add("GET", "/api/v1/local/folders", local=True)(get_local_folder)
    routes.add("GET", "/api/v1/local/disks", local=True)(get_disks)
    return make_site(routes, AsyncClient(root), logins, _COOKIE, "first.html")
