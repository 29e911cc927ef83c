"""`capsa service`: install and control the operating system's service that keeps the node running.

The exit status is 7 if no service manager is running, if the service file exists and was not written by capsa, or if
`start` finds no installed service.

JSON:

- `install`: `installed, file`; with `--print`, `file, text`.
- `status`: `installed, running, since` (null if unknown), `file`.
- `start`: `started` (false if the service was already running).
- `stop`: `stopped` (false if nothing was running).
- `remove`: `removed` (false if no service was installed).
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Final

from capsa.api.home.folder import DataDirectory
from capsa.api.home.running_node import stop_node
from capsa.api.node_runner import merge_settings
from capsa.core.text.times import rfc3339, show_moment
from capsa.errors import RefusedError, UsageError
from capsa.frontends.cli.commands import up
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.parser import parse
from capsa.frontends.cli.schedule.service import install_service
from capsa.frontends.cli.start import report_unresponsive_node
from capsa.frontends.service.homes import installed_service, restart_service, service_of, stop_service
from capsa.platform.services.managers import Manager, check_may_change, manager_of
from capsa.shell import platform_wording

_NEXT_START: Final = platform_wording("start of the computer", on_windows="time that you log in")
EXPLANATION: Final = (
    "'service install' runs the node as a daemon: the node starts now, starts with the computer, and restarts after a "
    "failure. It uses systemd on Linux and launchd on macOS; on Windows, the node starts when you log in. By default "
    "it installs a user service, which does not need root. With --system it installs a system service, which runs as "
    "the owner of the data directory. Options of 'capsa up' can follow after --; all other settings come from "
    "capsa.toml. A node that is already running is stopped first. Install the service again to change its options, "
    "or after you have moved capsa or the data directory.\n\n"
    "'service status' shows whether the service is running. 'service stop' stops it until 'service start' or the next "
    f"{_NEXT_START}. 'service remove', or 'uninstall', stops and uninstalls the service, and keeps the data "
    "directory."
)
EXAMPLES: Final = (
    ("capsa service install", "keep the node running in the background"),
    ("capsa service install -- --capacity 200GB", "install the service with options of 'capsa up'"),
    (
        "capsa service install --print",
        platform_wording("only print the systemd unit or launchd file", on_windows="only print the service file"),
    ),
    (
        "capsa --home /srv/capsa service install --system",
        "as root: keep the node running even when you are not logged in",
    ),
    ("capsa service status", "show whether the service is running, and since when"),
    ("capsa service stop", "stop the node, and leave the service installed"),
    ("capsa service start", "start the installed service again"),
    ("capsa service remove", "stop the service and uninstall it"),
    ("capsa service uninstall", "the same as 'service remove'"),
)


def add_options(parser: ArgumentParser) -> None:
    actions = ("install", "start", "stop", "status", "remove", "uninstall")
    parser.add_argument("action", choices=actions, metavar="ACTION", help=f"one of: {', '.join(actions)}")
    parser.add_argument("options", nargs="*", metavar="OPTION", help="after --: options of 'capsa up'")
    parser.add_argument(
        "--system", action="store_true", help="use a system service instead of a user service; needs root"
    )
    parser.add_argument("--print", action="store_true", help="print the service file instead of installing it")


async def main(options: Namespace, screen: Screen) -> None:
    """Install, start, stop, show or remove the service."""
    root = home_root(options)
    if options.action != "install" and (options.options or options.print):
        raise UsageError("Only 'capsa service install' takes --print, and options of 'capsa up'.")
    match options.action:
        case "install":
            await _install(root, options, screen)
        case "status":
            _show(root, options, screen)
        case "start":
            await _start(root, options, screen)
        case "stop":
            await _stop(root, options, screen)
        case _:
            await _remove(root, options, screen)


async def _install(root: Path, options: Namespace, screen: Screen) -> None:
    DataDirectory.open(root)
    given = parse(["up", *options.options])
    if given.home is not None:
        raise UsageError("--home must come before '--'.", "See 'capsa service --help'.")
    settings = merge_settings(up.settings_of(given), root)
    if settings.store and not settings.store_credentials and not options.print:
        raise UsageError(
            "A service does not see the bucket's credentials in this shell.",
            "Put them into a file, and add: -- --store-credentials /path/to/file",
        )
    manager = manager_of(service_of(root, options.options, system=options.system))
    if options.print:
        text = manager.text()
        screen.document({"file": str(manager.file), "text": text})
        screen.result(text.rstrip("\n"))
        return
    check_may_change(system=options.system)
    await install_service(root, manager, screen)
    screen.document({"installed": True, "file": str(manager.file)})


def _show(root: Path, options: Namespace, screen: Screen) -> None:
    manager = installed_service(root, system=options.system)
    if manager is None:
        screen.document({"installed": False, "running": False, "since": None, "file": None})
        screen.report("No service is installed for this data directory. 'capsa service install' installs one.")
        return
    state = manager.state()
    since = None if state.since is None else rfc3339(state.since)
    screen.document({"installed": True, "running": state.running, "since": since, "file": str(manager.file)})
    started = "" if state.since is None else f" since {show_moment(state.since)}"
    runs = f"The service runs{started}." if state.running else "The service does not run."
    screen.result(f"{runs} Its log: {manager.log}")


async def _start(root: Path, options: Namespace, screen: Screen) -> None:
    manager = _changeable_service(root, options)
    if manager is None:
        raise RefusedError("No service is installed for this data directory.", "Run 'capsa service install'.")
    is_running = manager.state().running
    if not is_running:
        await restart_service(root, manager, report_unresponsive_node)
    screen.document({"started": not is_running})
    screen.say("The service is already running." if is_running else "The service has started.")


async def _stop(root: Path, options: Namespace, screen: Screen) -> None:
    """Stop the service, and also a node that was started in another way: an installer needs both to be gone."""
    manager = _changeable_service(root, options)
    stopped = manager is not None and await stop_service(root, manager, report_unresponsive_node)
    if DataDirectory.exists(root):
        stopped |= await stop_node(root, report_unresponsive_node)
    screen.document({"stopped": stopped})
    screen.say("The node has stopped." if stopped else "The node is not running.")


def _changeable_service(root: Path, options: Namespace) -> Manager | None:
    manager = installed_service(root, system=options.system)
    if manager is not None:
        check_may_change(system=manager.file == manager_of(service_of(root, system=True)).file)
    return manager


async def _remove(root: Path, options: Namespace, screen: Screen) -> None:
    manager = _changeable_service(root, options)
    if manager is not None:
        if not manager.controls_node:
            await stop_service(root, manager, report_unresponsive_node)
        remark = manager.remove()
        if remark:
            screen.note(remark)
    screen.document({"removed": manager is not None})
    screen.say(
        "No service is installed for this data directory." if manager is None else "The service is stopped and removed."
    )
