"""Connecting a command to the node of its data directory, with a notice if it has to wait."""

from __future__ import annotations

import sys
from argparse import Namespace
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

from capsa.api.home.connection import SETTLE_SECONDS, CommandContext, connect_home
from capsa.api.publications.renewal import renewing
from capsa.core.members.upgrades import advise_on_outdated
from capsa.errors import HomeInUseError
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.keys.passphrases import CommandUnlocker
from capsa.frontends.cli.output import Screen, is_terminal, remark, safe_line

_READ_ONLY: Final = (
    "The data directory's disk is read-only: only locally stored files can be read, and nothing can be stored."
)


@asynccontextmanager
async def connect_command(
    options: Namespace, *, keys: bool = False, members: bool = False, unlocker: CommandUnlocker | None = None
) -> AsyncIterator[CommandContext]:
    """Connect to the node of the data directory that the options select, and yield the command's context.

    With `keys`, the owner's keys are unlocked, by `unlocker` if one is given. Set `members` if the command needs other
    nodes: if no node is running, the command then looks for them first. A notice is printed while the command waits for
    the node.
    """
    root = home_root(options)
    async with connect_home(
        root,
        unlock=(unlocker or CommandUnlocker(options)) if keys else None,
        settle=SETTLE_SECONDS if members else 0.0,
        on_lost=_report_waiting,
        on_silent=report_unresponsive_node,
    ) as context:
        if context.home.root != root:
            remark(f"capsa: {_READ_ONLY}")
        # `status` explains a lockout itself, and `join` ends it.
        if context.facts.shut_out and options.command not in ("status", "join"):
            # Imported lazily, because it is rarely needed.
            from capsa.core.health.diagnosis.network import RESCUE, SHUT_OUT

            remark(f"capsa: {SHUT_OUT} {RESCUE}")
        # Other messages call these computers offline, and advise to wait for them.
        if members and context.facts.outdated and options.command != "status":
            remark(safe_line(f"capsa: {advise_on_outdated(context.facts.outdated)}"))
        # `run_reporting_gaps` uses the record of unreadable catalogs to choose the exit status.
        options.gaps = context.link.gaps
        async with renewing(context):
            yield context


def wait_out_outages(connection: CommandContext, screen: Screen) -> None:
    """Make a transfer wait, with a notice, if the only node that can serve it falls silent."""
    connection.link.outages.on_wait = partial(report_outage, screen)


def report_outage(screen: Screen, names: Sequence[str]) -> None:
    """Say on stderr that the command waits for computers whose connection has failed."""
    for name in names:
        screen.note(safe_line(f"{name} has stopped answering. Waiting up to three minutes for it to come back."))


def report_unresponsive_node(silent: HomeInUseError) -> None:
    """Say on stderr that the command waits for a node that does not answer."""
    remark(f"capsa: {silent.message} {silent.hint} Waiting for it.")


def _report_waiting() -> None:
    if is_terminal(sys.stderr):
        remark("The node does not answer; waiting for it to come back.")
