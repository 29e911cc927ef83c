"""The part of `AsyncClient` that manages the node, the owner's keys and the network."""

from __future__ import annotations

import os
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, suppress
from types import TracebackType
from typing import Any, Self, Unpack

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
from capsa.api.keystore.held import HeldKeys, UnlockedKeys
from capsa.api.keystore.kit import make_kit
from capsa.api.keystore.unlock import (
    Passphrase,
    lock_node_keys,
    must_borrow_keys,
    read_keys_state,
    unlock_home,
    unlock_with,
)
from capsa.api.members import network
from capsa.api.members.choices import CopyPolicy, ask_copy_policy, set_copies
from capsa.api.members.network import Absence, announce_absence
from capsa.api.members.replacement import Computer, Replacement, list_replaceable, replace_computer
from capsa.api.members.revoke import Revocation, RevokeArguments, revoke
from capsa.api.members.roster import Member, ask_members
from capsa.api.members.rotation import Rotation, rotate
from capsa.api.publications.renewal import renewing
from capsa.api.reminders import UnstartedCalls, must_be_iterated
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
    """An open data directory, with methods for its node, keys and network. `AsyncClient` adds the file methods."""

    def __init__(
        self,
        home: str | os.PathLike[str] | None = None,
        *,
        passphrase: Passphrase = None,
        on_incomplete: OnIncomplete = None,
    ) -> None:
        """Create a client for the data directory `home`, which has the same default as on the command line.

        `passphrase` unlocks the owner's keys, which most methods need, though not `status` and `peers`. It may be a
        function that asks for the passphrase. By default, `CAPSA_PASSPHRASE` or the keys that `capsa unlock` has
        unlocked are used.

        If the newest catalog of another of your computers cannot be read, methods that read it do what they can, and
        then raise `IncompleteError`. To accept partial results, give a function as `on_incomplete`: it is called with
        the error, and the method returns its result. The same goes for a backup that could not store everything.
        """
        self._root = home_folder(home)
        self._passphrase = passphrase
        self._unlock = unlock_with(passphrase)
        self._held: HeldKeys | None = None
        self._stack = AsyncExitStack()
        self._connection: CommandContext | None = None
        self._process = os.getpid()
        """The process in which the client was last opened."""
        self.on_incomplete = on_incomplete
        self._unstarted = UnstartedCalls("async for")

    def __reduce__(self) -> tuple[Any, ...]:
        # A pickle may be written to a disk or sent to another computer, so it never contains the passphrase.
        return type(self), (self._root,)

    def __copy__(self) -> Self:
        """Return an unopened client with the same arguments, including the passphrase."""
        return type(self)(self._root, passphrase=self._passphrase, on_incomplete=self.on_incomplete)

    def __deepcopy__(self, memo: dict[int, Any]) -> Self:
        return self.__copy__()

    async def __aenter__(self) -> Self:
        self._check_process()
        self._process = os.getpid()
        connecting = connect_home(self._root, settle=SETTLE_SECONDS)
        self._connection = await self._stack.enter_async_context(connecting)
        await self._stack.enter_async_context(renewing(self._connection))
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._shut_down(kind, error, trace)
        self._unstarted.check(error)

    async def _shut_down(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        # An inherited connection, and a node that runs with it, still belong to the parent process.
        if self._process != os.getpid():
            return
        if self._held is not None:
            self._held.drop()
        self._connection = self._held = None
        # Taking the stack keeps a second task that closes the client from unwinding it out of order.
        await self._stack.pop_all().__aexit__(kind, error, trace)

    async def close(self) -> None:
        """Shut the client down cleanly, and release the data directory. Further calls do nothing.

        Afterwards it raises `UsageError` if the result of a method such as `put_folder` was never iterated, unless
        another exception is under way.
        """
        await self._shut_down(None, None, None)
        self._unstarted.check(sys.exception())

    @property
    def _open(self) -> CommandContext:
        self._check_process()
        if self._connection is None:
            raise UsageError("This client is not open.", "Use it in an 'async with' statement.")
        return self._connection

    def _check_process(self) -> None:
        if self._connection is not None and self._process != os.getpid():
            raise UsageError(
                "This client was opened before the process was forked, and works only in the parent.",
                "Create a new AsyncClient in each process.",
            )

    @property
    def gaps(self) -> GapLog:
        """Return the log of the owner's computers whose newest catalog could not be read."""
        return GapLog() if self._connection is None else self._connection.link.gaps

    @property
    def unanswered(self) -> tuple[str, ...]:
        """Return the names of your other computers that did not answer when the catalog was last read."""
        return tuple(computer.called for computer in self.gaps.silent)

    async def _unlocked(self) -> CommandContext:
        connection = self._open
        if self._held is None:
            self._held = HeldKeys(connection, self._open_keys)
        return await self._held.connection()

    async def _open_keys(self, connection: CommandContext) -> UnlockedKeys:
        return UnlockedKeys(
            await self._unlock(connection.home, connection.link), must_borrow_keys(connection.home, self._passphrase)
        )

    # --- the owner's keys

    async def keys(self) -> KeysState:
        """Return whether your keys are protected by a passphrase, and whether they are unlocked."""
        return await read_keys_state(self._open)

    async def unlock(self, passphrase: str, *, time: str = "8h") -> KeysState:
        """Have the running node keep your keys unlocked for the given duration, like `capsa unlock`."""
        return await unlock_home(self._open, unlock_with(passphrase), time)

    async def kit(self, *, to_print: bool = True) -> Kit:
        """Return the recovery kit, with the recovery words and a contact card. Keep it secret.

        If `to_print` is true, the kit is recorded as printed, and later drills test that it still works.
        """
        kit = await make_kit(self._open, self._unlock, to_print=to_print)
        await self._open.workers.run(Lane.DISK, note_words_shown, self._open.home.root)
        return kit

    async def lock(self) -> None:
        """Have the running node discard the unlocked keys."""
        await lock_node_keys(self._open.link)

    # --- the network

    async def status(self) -> Status:
        """Return the health and the statistics of this computer's node."""
        return await read_status(self._open)

    async def health(self) -> Health:
        """Return whether the files of all the owner's computers are safe, in a sentence, with advice and figures."""
        connection = self._open
        with suppress(LockedError):
            connection = await self._unlocked()
        return await ask_health(connection)

    async def figures(self) -> Figures:
        """Return the metrics of this computer's node, for monitoring."""
        return await ask_figures(self._open)

    async def check_room(self, size: int) -> None:
        """Raise `NoSpaceError` if a new file of `size` bytes certainly does not fit on this computer's disk."""
        await check_room(self._open, size)

    async def find_failure(self) -> str:
        """Return a sentence that says why the local node cannot serve requests, or an empty string if it can."""
        return await find_failure(self._open)

    async def peers(self) -> list[Peer]:
        """Return the nodes of the network, this computer's first."""
        return await network.ask_peers(self._open)

    async def members(self, *, revoked: bool = False) -> list[Member]:
        """Return the network's members with their devices. Each member is listed after the one who invited them.

        If `revoked` is set, former members and devices are included.
        """
        return await ask_members(self._open, revoked=revoked)

    async def revoke(self, name: str, **options: Unpack[RevokeArguments]) -> Revocation:
        """Remove a member or a device from the network. The option `preview` only reports the consequences."""
        return await revoke(await self._unlocked(), name, **options)

    async def replaceable(self) -> list[Computer]:
        """Return your other computers that have not been replaced yet, sorted by falling number of files."""
        return await list_replaceable(await self._unlocked())

    async def replace(self, name: str) -> Replacement:
        """Revoke a lost computer, given by name or id, and make this computer its replacement.

        Its backups are paused until `resume_backup` continues them. Raises `RefusedError` if that computer still
        answers.
        """
        connection = await self._unlocked()
        replacement = await replace_computer(connection, name)
        # Refresh the cached list of backups, so that `status` shows the paused backups even with locked keys.
        await list_backups(connection)
        return replacement

    async def copies(self, number: int | None = None) -> CopyPolicy:
        """Return how many remote copies your files get, after changing the setting if `number` is given.

        A change also applies to the files that are stored already.
        """
        if number is None:
            return await ask_copy_policy(self._open)
        policy = await set_copies(await self._unlocked(), number)
        if self._held is not None:
            await self._held.refresh()
        return policy

    async def balance(self) -> Balance:
        """Return how much data this computer stores for other members, and how much they store for you."""
        return await network.ask_balance(self._open)

    @may_be_incomplete
    async def what_if(self, *names: str) -> Loss:
        """Predict how the permanent loss of some nodes would affect your files. `capsa peers` lists the names."""
        return await what_if.predict(await self._unlocked(), names)

    async def evict(self, *names: str, undo: bool = False) -> list[EvictedOwner]:
        """Stop storing data for the named members, and move their blocks to other nodes.

        Names are given as for `what_if`. `undo` accepts their data again.
        """
        return await eviction.evict(self._open, names, undo=undo)

    async def away(self, until: str = "", *, back: bool = False) -> Absence:
        """Announce to the network that this computer will be offline, and return the current announcement.

        `until` is the day of its return. `back` ends the absence.
        """
        return await announce_absence(self._open, until, back=back)

    @must_be_iterated
    async def leave(self, *, now: bool = False) -> AsyncIterator[Departure]:
        """Remove this computer from the network once other nodes have all its copies, and yield the progress.

        Nothing happens unless you iterate over the result. If `now` is set, the computer leaves without waiting.
        """
        async for departure in leave(await self._unlocked(), now=now):
            yield departure

    async def events(self, *, interval: float = 1.0, begin: bool = False) -> AsyncIterator[Event]:
        """Yield an event whenever files, nodes, copies or the health status change.

        `interval` is the polling interval in seconds. If `begin` is set, the first event reports the current health
        status. Like any asynchronous generator, that of `AsyncClient` ends if a step is cancelled, as by a timeout.
        """
        async for event in watch_events(self._open, interval, begin=begin):
            yield event

    async def traffic(self, *, interval: float = 1.0) -> AsyncIterator[tuple[Flow, ...]]:
        """Yield the transfers to and from other nodes whenever they change, polling every `interval` seconds."""
        async for flows in watch_traffic(self._open, interval):
            yield flows

    async def rotate(self, *, finish: bool = False) -> Rotation:
        """Replace the network's shared secret.

        `finish` completes a rotation, which locks out the nodes that cannot adopt the new secret.
        """
        return await rotate(await self._unlocked(), finish=finish)

    async def card(self) -> str:
        """Return the network's contact card. With it and the recovery words, a new computer can find your files."""
        return format_card(await network.make_contact_card(self._open))

    async def use_card(self, card: str) -> list[str]:
        """Connect to the members on a card or an invite, and remember their addresses; return those that answered."""
        return await network.use_card(self._open, card)

    async def router(self) -> Router:
        """Return whether the router lets other households connect to this computer and, if not, the reason."""
        return await ask_router(self._open)

    async def set_router(self, *, map_port: bool | None = None, host: str | None = None) -> Router:
        """Change how other households reach this computer, and return the new state.

        `map_port` switches port forwarding on for the current router, or off. `host` sets a dynamic DNS name.
        """
        return await set_router(self._open, map_port=map_port, host=host)

    async def invite(self, *, expires: str = "48h") -> Invitation:
        """Create an invite with which one person can join the network. `expires` is how long it is valid."""
        return (await network.make_invite(await self._unlocked(), parse_duration(expires)))[0]


async def unshown_kit_of(home: OpenHome) -> Kit:
    """Return the recovery kit without recording that the user has seen the recovery words.

    This is used to check typed words, and to display words that the user has yet to confirm.
    """
    return await make_kit(home._open, home._unlock, to_print=False)


async def connection_of(home: OpenHome, *, keys: bool) -> CommandContext:
    """Return a client's `CommandContext`, with which capsa's frontends call the functions of `capsa.api`.

    If `keys` is set, the owner's keys are unlocked first, which may raise `LockedError`.
    """
    return await home._unlocked() if keys else home._open
