"""An open home, and what its programs do with its node, its keys and its network; `AsyncClient` has its files, too."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, suppress
from types import TracebackType
from typing import Self, Unpack

from capsa.api.backup.jobs.listing import list_backups
from capsa.api.catalog.gaps import OnIncomplete, may_be_incomplete
from capsa.api.copies import eviction, what_if
from capsa.api.copies.departure import Departure, leave
from capsa.api.health.assessment import Health, ask_health
from capsa.api.health.figures import Figures, Flow, ask_figures, check_room, find_failure, watch_traffic
from capsa.api.health.status import Status, read_status, watch_events
from capsa.api.home.connection import SETTLE_SECONDS, CommandContext, connect_home
from capsa.api.home.folder import home_folder, note_words_shown
from capsa.api.home.router import Router, ask_router, set_router
from capsa.api.keystore.held import HeldKeys, Opening
from capsa.api.keystore.kit import make_kit
from capsa.api.keystore.unlock import Passphrase, are_lent, look_at_keys, stop_keeping, unlock_home, unlock_with
from capsa.api.members import network
from capsa.api.members.choices import CopyPolicy, ask_copy_policy, set_copies
from capsa.api.members.network import Absence, announce_absence
from capsa.api.members.replacement import Computer, Replacement, list_replaceable, replace_computer
from capsa.api.members.revoke import Revocation, RevokeArguments, revoke
from capsa.api.members.roster import Member, ask_members
from capsa.api.members.rotation import Rotation, rotate
from capsa.api.publications.renewal import renewing
from capsa.api.results import (
    Balance,
    Event,
    EvictedOwner,
    Invitation,
    KeysState,
    Loss,
    Peer,
)
from capsa.client.gaps import GapLog
from capsa.core.keystore.kit import Kit
from capsa.core.members.cards import format_card
from capsa.core.text.quantities import parse_duration
from capsa.errors import LockedError, UsageError
from capsa.runtime import Lane


class OpenHome:
    """A home that is open for as long as a program uses it: its node, its owner's keys, and its network."""

    def __init__(
        self,
        home: str | os.PathLike[str] | None = None,
        *,
        passphrase: Passphrase = None,
        on_incomplete: OnIncomplete = None,
    ) -> None:
        """Open the home in this folder, by default that of the command line.

        `passphrase` opens the owner's keys, which all but `status` and `peers` need; it may be a function that asks
        for it. Without one `CAPSA_PASSPHRASE` is used, and keys that `capsa unlock` opened.

        Where the newest list of files from another computer of the owner cannot be read, methods return what there is
        with an `IncompleteWarning`, and iterators end with an `IncompleteError`. `on_incomplete` is called instead.
        """
        self._root = home_folder(home)
        self._passphrase = passphrase
        self._unlock = unlock_with(passphrase)
        self._held: HeldKeys | None = None
        self._stack = AsyncExitStack()
        self._connection: CommandContext | None = None
        self.on_incomplete = on_incomplete

    async def __aenter__(self) -> Self:
        connecting = connect_home(self._root, settle=SETTLE_SECONDS)
        self._connection = await self._stack.enter_async_context(connecting)
        await self._stack.enter_async_context(renewing(self._connection))
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._held is not None:
            self._held.drop()
        self._connection = self._held = None
        await self._stack.__aexit__(kind, error, trace)

    @property
    def _open(self) -> CommandContext:
        if self._connection is None:
            raise UsageError("This client is not open.", "Use it in an 'async with' statement.")
        return self._connection

    @property
    def gaps(self) -> GapLog:
        """Return the log of the owner's computers whose newest list of files could not be read."""
        return GapLog() if self._connection is None else self._connection.link.gaps

    @property
    def unanswered(self) -> tuple[str, ...]:
        """Return the names of your other computers that did not answer when the list of files was read last."""
        return tuple(computer.called for computer in self.gaps.silent)

    async def _unlocked(self) -> CommandContext:
        if self._held is None:
            self._held = HeldKeys(self._open, self._open_keys)
        return await self._held.connection()

    async def _open_keys(self, connection: CommandContext) -> Opening:
        return Opening(
            await self._unlock(connection.home, connection.link), are_lent(connection.home, self._passphrase)
        )

    # --- the owner's keys

    async def keys(self) -> KeysState:
        """Return whether the keys have a passphrase, and are open now."""
        return await look_at_keys(self._open)

    async def unlock(self, passphrase: str, *, time: str = "8h") -> KeysState:
        """Have the home's running node keep the keys open for its owner's programs, as `capsa unlock` does."""
        return await unlock_home(self._open, unlock_with(passphrase), time)

    async def kit(self, *, to_print: bool = True) -> Kit:
        """Return the recovery words, and what else brings everything back: a secret. Drills try one `to_print`."""
        kit = await make_kit(self._open, self._unlock, to_print=to_print)
        await self._open.workers.run(Lane.DISK, note_words_shown, self._open.home.root)
        return kit

    async def lock(self) -> None:
        """Have the home's node forget the keys."""
        await stop_keeping(self._open.link)

    # --- the network

    async def status(self) -> Status:
        """Return the health and the figures of this computer's node."""
        return await read_status(self._open)

    async def health(self) -> Health:
        """Return whether the files of all the owner's computers are safe, in a sentence, with advice and figures."""
        connection = self._open
        with suppress(LockedError):
            connection = await self._unlocked()
        return await ask_health(connection)

    async def figures(self) -> Figures:
        """Return the figures of this computer's node for programs that watch it."""
        return await ask_figures(self._open)

    async def check_room(self, size: int) -> None:
        """Raise `NoSpaceError` if this computer's disk certainly has no room for a new file of so many bytes."""
        await check_room(self._open, size)

    async def find_failure(self) -> str:
        """Return in a sentence why this computer's node cannot serve; nothing if it can."""
        return await find_failure(self._open)

    async def peers(self) -> list[Peer]:
        """Return the nodes of the network, this computer's first."""
        return await network.ask_peers(self._open)

    async def members(self, *, revoked: bool = False) -> list[Member]:
        """Return the members, each behind its inviter, with their devices; with `revoked`, past ones, too."""
        return await ask_members(self._open, revoked=revoked)

    async def revoke(self, name: str, **options: Unpack[RevokeArguments]) -> Revocation:
        """End the membership of an owner, or the access of a device; with `preview`, only return what that does."""
        return await revoke(await self._unlocked(), name, **options)

    async def replaceable(self) -> list[Computer]:
        """Return the owner's other computers that none has replaced; that with the most files first."""
        return await list_replaceable(await self._unlocked())

    async def replace(self, name: str) -> Replacement:
        """Revoke a lost computer of the owner, unless it still answers, and go on with its folders on this one."""
        connection = await self._unlocked()
        replacement = await replace_computer(connection, name)
        await list_backups(connection)  # so that `status` knows the paused ones, also with locked keys
        return replacement

    async def copies(self, number: int | None = None) -> CopyPolicy:
        """Return on how many other computers files are kept; with a `number`, change that, for stored ones too."""
        if number is None:
            return await ask_copy_policy(self._open)
        policy = await set_copies(await self._unlocked(), number)
        if self._held is not None:
            await self._held.refresh()
        return policy

    async def balance(self) -> Balance:
        """Return how much this computer keeps for other owners, and they for it."""
        return await network.ask_balance(self._open)

    @may_be_incomplete
    async def what_if(self, *names: str) -> Loss:
        """Return what losing some nodes for good would do to this owner's files; a name as `capsa peers` shows it."""
        return await what_if.predict(await self._unlocked(), names)

    async def evict(self, *names: str, undo: bool = False) -> list[EvictedOwner]:
        """Store nothing more for some owners, and move their files to other nodes; a name as `what_if` takes it."""
        return await eviction.evict(self._open, names, undo=undo)

    async def away(self, until: str = "", *, back: bool = False) -> Absence:
        """Announce that this computer is off `until` a day, or `back`; return what is announced."""
        return await announce_absence(self._open, until, back=back)

    async def leave(self, *, now: bool = False) -> AsyncIterator[Departure]:
        """Take this computer out of the network once others have all copies, or `now`; yield how far that is."""
        async for departure in leave(await self._unlocked(), now=now):
            yield departure

    async def events(self, *, interval: float = 1.0, begin: bool = False) -> AsyncIterator[Event]:
        """Report what changes from now on, looking every `interval` seconds; to `begin`, tell the health as it is."""
        async for event in watch_events(self._open, interval, begin=begin):
            yield event

    async def traffic(self, *, interval: float = 1.0) -> AsyncIterator[tuple[Flow, ...]]:
        """Report what flows to and from other nodes whenever that changes, looking every `interval` seconds."""
        async for flows in watch_traffic(self._open, interval):
            yield flows

    async def rotate(self, *, finish: bool = False) -> Rotation:
        """Give the network a new secret; or `finish` that, which shuts out nodes that cannot take it."""
        return await rotate(await self._unlocked(), finish=finish)

    async def card(self) -> str:
        """Return the network's contact card: with the recovery words, it leads a new computer to the owner's files."""
        return format_card(await network.make_contact_card(self._open))

    async def use_card(self, card: str) -> list[str]:
        """Connect to the members on a card or an invite, and remember their addresses; return those that answered."""
        return await network.use_card(self._open, card)

    async def router(self) -> Router:
        """Return whether the router lets other households connect to this computer, and why not."""
        return await ask_router(self._open)

    async def set_router(self, *, map_port: bool | None = None, host: str | None = None) -> Router:
        """Allow the present router to forward the node's port, or none; or set a `host` name of dynamic DNS."""
        return await set_router(self._open, map_port=map_port, host=host)

    async def invite(self, *, expires: str = "48h") -> Invitation:
        """Make an invite for one person, which is good for that long."""
        return (await network.make_invite(await self._unlocked(), parse_duration(expires)))[0]


async def unshown_kit_of(home: OpenHome) -> Kit:
    """Return the kit without counting its words as shown: to check typed words, or until the user confirms them."""
    return await make_kit(home._open, home._unlock, to_print=False)


async def connection_of(home: OpenHome, *, keys: bool) -> CommandContext:
    """Return what the functions of `capsa.api` take, for capsa's own faces; `LockedError` if the `keys` are locked."""
    return await home._unlocked() if keys else home._open
