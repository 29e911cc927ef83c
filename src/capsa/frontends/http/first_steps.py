"""The server for the web UI's first-time setup, which runs while no data directory exists.

Once the setup has created a data directory, its node takes over the listening socket.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace
from starlette.responses import Response

from capsa.api import AsyncClient
from capsa.api.desktop.preferences import Size, free_space, set_up, suggest_capacity
from capsa.api.home.create import check_is_free, found_network, join_network, read_invite, run_in_thread
from capsa.api.home.recovery_phrase import entropy_of, find_phrase, unknown_word_positions
from capsa.api.keystore.kit import note_tried
from capsa.api.members.invite_preview import InviteFacts, is_name_taken, try_card, try_invite
from capsa.api.recovery import recover
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.web.endpoint import new_code
from capsa.core.access import DeniedError
from capsa.core.members.statements import check_name
from capsa.errors import CapsaError, NotFoundError, UsageError
from capsa.frontends.http.access import Access
from capsa.frontends.http.app import SESSION_COOKIE, logins_of, make_site
from capsa.frontends.http.logins import Logins
from capsa.frontends.http.operations import SESSION_KEY, Call, Confidential, Routes, as_json
from capsa.frontends.http.restorations import web_notes
from capsa.frontends.http.routes.backups import get_local_folder
from capsa.frontends.http.routes.login_links import routes as login_routes
from capsa.frontends.http.routes.login_links import set_session_cookie
from capsa.frontends.http.routes.targets import TargetPlace, get_disks
from capsa.frontends.http.serving import answer
from capsa.platform.desktop import first_name
from capsa.runtime import TaskGroup
from capsa.suppression import suppress_and_log

_COOKIE: Final = "capsa-first-steps"
HOMES_MAX: Final = 100
_COPIES_USUAL: Final = 3


class SetupDefaults(Struct, frozen=True):
    """The initial state and default values of the web UI's setup form."""

    folder: str
    """The path at which the data directory will be created."""
    name: str
    """The suggested name for the user, from the operating system's account."""
    computer: str = ""
    """This computer's host name."""
    made: bool = False
    """Whether the data directory has already been created."""
    free: int = 0
    """The free space on the data directory's disk, in bytes."""
    capacity: int = 0
    """The suggested disk space to offer to other members, in bytes."""


class InviteCheck(Confidential, frozen=True):
    """A request to check a pasted invite, which may be surrounded by other text."""

    invite: str


class NameCheck(Confidential, frozen=True):
    """A request to check whether a member's name is still free in the network of an invite."""

    invite: str
    name: str


class NameCheckResult(Struct, frozen=True):
    """The response that says whether an existing member already has the requested name."""

    taken: bool


class EnteredText(Confidential, frozen=True):
    """A request with text that the user has typed, pasted or scanned, such as recovery words or a contact card."""

    text: str


class ReadWords(Confidential, frozen=True):
    """The result of parsing and validating the 24 recovery words that the user has entered."""

    words: tuple[str, ...]
    unknown: tuple[int, ...]
    """The positions of the entered words that are not in the word list."""
    problem: str = ""
    """Why the words are not valid recovery words; empty if they are valid."""
    hint: str = ""


class SetupOptions(Confidential, frozen=True, kw_only=True):
    """The settings that the setup form asks for, both for a new owner and for a recovery."""

    passphrase: str = ""
    """The passphrase that encrypts the keys on this computer; empty for none."""
    capacity: Size | None = None
    """The disk space to offer to other members, in bytes."""
    map_port: bool = False
    """Whether to ask the router to forward the node's port."""


class RecoveryRequest(SetupOptions, frozen=True):
    """A request to set up this computer for an existing owner, from the recovery words."""

    words: str
    card: str = ""
    """A contact card or an invite with which to find the network. It is not needed for recovery from a target."""
    source: TargetPlace | None = None
    """The backup target to recover from, or None to recover from the network."""
    name: str = ""
    """The name for this computer."""


class NewHome(SetupOptions, frozen=True):
    """A request to create a data directory for a new owner, in a new or an existing network."""

    name: str
    homes: int = 2
    """The number of households that a new network will have, which determines the number of copies."""
    invite: str = ""
    """The invite to an existing network; empty to found a new network."""


class SetupResult(Struct, frozen=True, omit_defaults=True):
    """The response after the setup has created a data directory."""

    admitted: bool
    """Whether the network has already admitted this computer. If not, the node keeps trying to join."""
    notes: tuple[str, ...] = ()
    """After a recovery, notes on a target's age, on the computers that did not answer, and on any missing data."""
    incomplete: bool = False
    """Whether a recovery lacks a catalog or a file. The data directory has everything else."""


class FirstSteps:
    """The request handlers of the web UI's first-time setup, which creates exactly one data directory."""

    def __init__(self, root: Path) -> None:
        """Prepare to create the data directory at `root`."""
        self._root = root
        self._making = asyncio.Lock()
        self.made = asyncio.Event()
        self.left = asyncio.Event()
        """An event that is set when the setup server has stopped accepting connections."""
        self.passphrase = ""

    async def begin(self, call: Call) -> Response:
        """Return the setup form's default values. If a data directory is being created, wait for that first."""
        async with self._making:
            computer, free = socket.gethostname().partition(".")[0], free_space(self._root)
            known = SetupDefaults(str(self._root), first_name(), computer, free=free, capacity=suggest_capacity(free))
        return self._logged_in(call, as_json(replace(known, made=True))) if self.made.is_set() else as_json(known)

    async def look(self, call: Call, body: InviteCheck) -> InviteFacts:
        """Check an invite, and try to reach its network's members. Nothing is stored."""
        return await try_invite(body.invite)

    async def look_for_name(self, call: Call, body: NameCheck) -> NameCheckResult:
        """Ask the network whether a member already has the chosen name. This does not use up the invite."""
        return NameCheckResult(await is_name_taken(read_invite(body.invite), check_name(body.name.strip())))

    async def look_at_card(self, call: Call, body: EnteredText) -> InviteFacts:
        """Check a contact card or an invite for a recovery, and try to reach its network's members."""
        return await try_card(body.text)

    async def read_words(self, call: Call, body: EnteredText) -> ReadWords:
        """Find the recovery words in a text, and check them."""
        words = await asyncio.to_thread(find_phrase, body.text)
        try:
            entropy_of(words)
        except UsageError as error:
            return ReadWords(words, unknown_word_positions(words), error.message, error.hint)
        return ReadWords(words, ())

    async def make(self, call: Call, body: NewHome) -> Response:
        """Create a data directory for a new owner, and join or found a network."""
        if not 1 <= body.homes <= HOMES_MAX:
            raise UsageError(f"A network cannot begin with {body.homes} households.", f"Give 1 to {HOMES_MAX}.")

        def make() -> SetupResult:
            name, passphrase = body.name.strip(), body.passphrase or None
            if body.invite:
                check_is_free(self._root)
                joining = join_network(self._root, read_invite(body.invite), name=name, passphrase=passphrase)
                return SetupResult(run_in_thread(joining).admitted)
            copies = min(body.homes - 1, _COPIES_USUAL)
            return SetupResult(found_network(self._root, name=name, passphrase=passphrase, copies=copies).admitted)

        return await self._make(call, make, body)

    async def recover(self, call: Call, body: RecoveryRequest) -> Response:
        """Create a data directory for an existing owner, from the recovery words."""
        if body.source and not call.is_local:
            raise DeniedError("A target can be read only at the computer itself.", "Open capsa there.")
        source, service = body.source.read() if body.source else (None, None)

        def make() -> SetupResult:
            name, passphrase = body.name.strip(), body.passphrase or None
            # The node must start after an incomplete recovery too, so the response reports the failure.
            found = recover(
                body.words,
                body.card,
                self._root,
                name=name,
                passphrase=passphrase,
                source=source,
                service=service,
                on_incomplete=lambda error: None,
            )
            note_tried(self._root, SystemClock())
            return SetupResult(admitted=True, notes=web_notes(found.advice), incomplete=not found.complete)

        return await self._make(call, make, body)

    async def _make(self, call: Call, make: Callable[[], SetupResult], answers: SetupOptions) -> Response:
        """Create the data directory atomically, apply the form's settings, and sign the browser in to the new node."""
        async with self._making:
            if self.made.is_set():
                raise NotFoundError("capsa was already set up in another tab.", "Reload this page.")
            made = await asyncio.to_thread(make)
            with suppress_and_log(
                CapsaError, reason="The data directory exists, and the web UI shows the actual settings."
            ):
                await asyncio.to_thread(set_up, self._root, answers.capacity, map_port=answers.map_port)
            self.passphrase = answers.passphrase
            self.made.set()
            # The response waits until this server stops accepting, so that the browser's next request reaches the node.
            await self.left.wait()
        return self._logged_in(call, as_json(made, 201))

    def _logged_in(self, call: Call, response: Response) -> Response:
        """Add the new node's session cookie to a response, since that node serves the browser's next request."""
        # The key stays the same, because all tabs of the browser already have it.
        session = logins_of(self._root).make_session(local=True, key=call.request.scope[SESSION_KEY])
        set_session_cookie(call, response, SESSION_COOKIE, session)
        return response


async def serve_setup(root: Path, listener: socket.socket, code: str, end_seconds: int) -> str:
    """Serve the first-time setup until it has created a data directory, and return the chosen passphrase.

    `code` is the one-time sign-in code for the browser. The socket keeps listening afterwards.
    """
    steps = FirstSteps(root)
    async with TaskGroup() as tasks:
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
    return make_site(routes, AsyncClient(root), logins, _COOKIE, "setup.html")
