"""`capsa restart`: restart the local node, or its service.

The exit status is 7 if there is neither a running node nor a service.

JSON: `restarted`
"""

from __future__ import annotations

from argparse import Namespace
from typing import Final

from capsa.api.home.running_node import restart_node
from capsa.api.home.settings import read_settings
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import report_unresponsive_node
from capsa.frontends.service.homes import installed_service, may_change, restart_service

EXPLANATION: Final = (
    "The node shuts down cleanly and starts again in the same place with the same options, using the installed "
    "version of capsa and the current settings. If 'capsa service' installed a service for this data directory, that "
    "service is restarted. Unlocked keys are locked again. Running commands continue when the node is back."
)
EXAMPLES: Final = (
    ("capsa restart", "restart the node after an upgrade or a change to capsa.toml"),
    ("capsa --json restart", "restart the node and print the result as JSON"),
)


async def main(options: Namespace, screen: Screen) -> None:
    """Restart the node, and wait until it answers."""
    root = home_root(options)
    # Invalid settings raise an error here, so that a node which could not start again is left running.
    read_settings(root)
    service = installed_service(root)
    if service is not None and may_change(service):
        await restart_service(root, service, report_unresponsive_node)
    else:
        await restart_node(root, report_unresponsive_node)
    screen.document({"restarted": True})
    screen.say("The node has restarted.")
