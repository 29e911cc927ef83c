"""The steps that joining a friend and going on alone share: the change of networks itself, and what follows it."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from typing import Final, Self

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.keystore.unlock import read_keys_state
from capsa.api.network_change.change import FindDestination, change_network, merge_catalogs, settle_in
from capsa.core.ids import format_id
from capsa.core.keys import OwnerKeys
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.output import Json, Screen
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.targets import show_updates

WHAT_STAYS: Final = "You keep your 24 words, files, snapshots, schedules and targets."
NO_WAY_BACK: Final = "Older versions of capsa cannot open this data directory or its targets afterwards."
_NEW_KIT: Final = advise("Your 24 words are the same. Make a new recovery kit with `capsa kit`, for the new network.")
_LOCKED_AGAIN: Final = advise("The node has restarted, so the keys are locked again. Run `capsa unlock`.")


@dataclass(frozen=True, slots=True)
class Move:
    """A change of networks to which the user has agreed. It outlasts the connection to the node, which restarts."""

    options: Namespace
    screen: Screen
    keys: OwnerKeys = field(repr=False)
    was_unlocked: bool
    """Whether the node kept keys unlocked that have a passphrase."""

    @classmethod
    async def prepare(cls, connection: CommandContext, options: Namespace, screen: Screen) -> Self:
        """Do what needs the present network. Close the connection before calling `carry_out`."""
        await merge_catalogs(connection)
        return cls(options, screen, connection.keys, (await read_keys_state(connection)).until is not None)

    async def carry_out(self, find_destination: FindDestination) -> None:
        await change_network(home_root(self.options), self.keys, find_destination)

    @asynccontextmanager
    async def reconnect(self) -> AsyncIterator[CommandContext]:
        """Connect to the node in its new network, without asking for the passphrase again."""
        async with connect_command(self.options, members=True) as connection:
            yield replace(connection, opened=self.keys)

    async def finish(self, connection: CommandContext) -> Json:
        """Update the targets, say what is left to do, and return the fields that both commands print as JSON."""
        with Progress(self.screen, "target") as progress:
            updates = await settle_in(connection, progress)
        show_updates(updates, (), self.screen)
        self.screen.say(_NEW_KIT.text)
        if self.was_unlocked:
            self.screen.warn(_LOCKED_AGAIN.text)
        return {"network": format_id(connection.home.network), "targets": updates}
