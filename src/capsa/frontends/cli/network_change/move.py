"""The steps that joining a friend and going on alone share, before and after the change of networks."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.network_change.change import PreparedChange, finish_change, prepare_change
from capsa.core.ids import format_id
from capsa.core.keys import OwnerKeys
from capsa.core.text.quantities import join
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.output import Json, Screen, safe_line
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.targets import show_updates

WHAT_STAYS: Final = "You keep your 24 words, files, snapshots, schedules and targets."
WHAT_ENDS: Final = (
    "Folders are no longer published, and older versions of capsa cannot open this data directory or its targets."
)
NEW_KIT: Final = advise("Your 24 words are the same. Make a new recovery kit with `capsa kit`, for the new network.")
_OUTDATED_TARGETS: Final = (
    "Update {names} soon. Until then, a recovery from there returns to your former network, and finds no later backups."
)


async def prepare(connection: CommandContext, screen: Screen) -> PreparedChange:
    with Progress(screen, "target") as progress:
        return await prepare_change(connection, progress)


@asynccontextmanager
async def reconnect(options: Namespace, keys: OwnerKeys) -> AsyncIterator[CommandContext]:
    """Connect to the node after its restart, without asking for the passphrase again."""
    async with connect_command(options, members=True) as connection:
        yield replace(connection, opened=keys)


async def finish(connection: CommandContext, screen: Screen) -> Json:
    """Update the targets in the new network, and return the fields that both commands print as JSON."""
    with Progress(screen, "target") as progress:
        updates = await finish_change(connection, progress)
    show_updates(updates, (), screen)
    if outdated := [safe_line(update.name) for update in updates if update.state != "current"]:
        screen.warn(_OUTDATED_TARGETS.format(names=join(outdated)))
    return {"network": format_id(connection.home.network), "targets": updates}
