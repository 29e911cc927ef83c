"""`capsa stop`: stop the local node.

JSON: `stopped` (false if no node was running)
"""

from __future__ import annotations

from argparse import Namespace
from typing import Final

from capsa.api.home.running_node import stop_node
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import report_unresponsive_node
from capsa.frontends.service.homes import installed_service

EXPLANATION: Final = (
    "Running HTTP, S3 and WebDAV requests get 15 seconds to finish (shutdown_timeout in capsa.toml). The node then "
    "gets up to five seconds to finish its current writes. The command returns when the data directory is no longer "
    "in use. If this interrupts a 'capsa put' or 'capsa get', run that command again to continue."
)
EXAMPLES: Final = (
    ("capsa stop", "stop the node, however it was started"),
    (
        "capsa --home /mnt/disk/capsa stop",
        "stop the node of another data directory, for example before you unplug its disk",
    ),
)


async def main(options: Namespace, screen: Screen) -> None:
    """Stop the local node, and wait until it has exited."""
    root = home_root(options)
    stopped = await stop_node(root, report_unresponsive_node)
    screen.document({"stopped": stopped})
    screen.say("The node has stopped." if stopped else "The node is not running.")
    if installed_service(root) is not None:
        screen.note("Its service will start it again when the computer starts. 'capsa service remove' prevents that.")
