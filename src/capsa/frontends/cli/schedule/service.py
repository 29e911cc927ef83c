"""Installing the node's service from a command, and warning if no node will run the scheduled backups."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from capsa.advice import Advice, advise
from capsa.api.home.builds import this_build
from capsa.api.home.connection import CommandContext
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import report_unresponsive_node
from capsa.frontends.service.homes import installed_service, start_service
from capsa.platform.services.managers import Manager
from capsa.shell import platform_wording

STARTS: Final = platform_wording("starts with the computer", on_windows="starts when you log in")
NO_NODE: Final = "Scheduled backups will not run until the node is started."


async def install_service(root: Path, manager: Manager, screen: Screen) -> None:
    """Install and start the service, and say so. This process must not be connected to the data directory."""
    remark = manager.install()
    await start_service(root, manager, report_unresponsive_node)
    screen.say(f"The node runs as a service, and {STARTS}. Its log: {manager.log}")
    if remark:
        screen.note(remark)


def warn_of_node(connection: CommandContext, *, has_manager: bool = True) -> Advice:
    """Return a warning if the node is stopped or runs another version, which affects scheduled backups; else empty.

    `has_manager` is False if this computer is known to run no services for this user.
    """
    if connection.facts.serving:
        is_other = connection.facts.version != str(this_build())
        return advise("Another version of capsa runs the node: run `capsa restart`.") if is_other else Advice()
    if installed_service(connection.home.root):
        return NO_NODE + advise("Its service is installed: run `capsa service start`.")
    if has_manager:
        return NO_NODE + advise("To keep it running in the background, run `capsa service install`.")
    return NO_NODE + advise(
        "capsa found no service manager for this user, so run `capsa up` after each start of the computer, and leave "
        "it running."
    )
