"""`service`: have systemd or launchd run the home's node."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Final

from capsa.api.home.folder import Home
from capsa.api.node_runner import completed
from capsa.core.text.times import rfc3339
from capsa.errors import UsageError
from capsa.faces.cli.commands import up
from capsa.faces.cli.homes import home_root
from capsa.faces.cli.output import Screen
from capsa.faces.cli.parser import parse
from capsa.faces.cli.start import tell_of_silence
from capsa.faces.service.homes import check_may_change, installed_service, service_of, start_service
from capsa.faces.service.managers import manager_of

EXPLANATION: Final = (
    "install starts the node now and with the computer, also after it failed. On Linux it is a service of systemd, on "
    "macOS of launchd. It belongs to you, and needs no root; with --system it belongs to the computer, and runs as the "
    "owner of the home. Options of 'capsa up' can follow after --; others are as capsa.toml says. A node that runs "
    "already is ended first. Install again to change options, or after capsa or the home was moved.\n\n"
    "status shows whether the service runs. remove ends it and removes it; the home stays."
)
EXAMPLES: Final = (
    ("capsa service install", "keep this home's node running"),
    ("capsa service install -- --capacity 200GB", "the same, with options of 'capsa up'"),
    ("capsa service install --print", "only show the file for systemd or launchd"),
    ("capsa --home /srv/capsa service install --system", "as root: keep it running whether or not you are logged in"),
    ("capsa service status", "see whether it runs, and since when"),
    ("capsa service remove", "stop the service and uninstall it"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("action", choices=("install", "status", "remove"), help="what to do")
    parser.add_argument("options", nargs="*", metavar="OPTION", help="after --: options of 'capsa up'")
    parser.add_argument("--system", action="store_true", help="a service of the computer rather than yours; needs root")
    parser.add_argument("--print", action="store_true", help="install nothing, show the file that would be written")


async def main(options: Namespace, screen: Screen) -> None:
    """Install, show or remove the service."""
    root = home_root(options)
    if options.action != "install" and (options.options or options.print):
        raise UsageError("Only 'capsa service install' takes --print, and options of 'capsa up'.")
    match options.action:
        case "install":
            await _install(root, options, screen)
        case "status":
            _show(root, options, screen)
        case _:
            _remove(root, options, screen)


async def _install(root: Path, options: Namespace, screen: Screen) -> None:
    Home.open(root)
    given = parse(["up", *options.options])
    if given.home is not None:
        raise UsageError("--home stands before '--'.", "See 'capsa service --help'.")
    settings = completed(up.settings_of(given), root)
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
    remark = manager.install()
    await start_service(root, manager, tell_of_silence)
    screen.document({"installed": True, "file": str(manager.file)})
    screen.say(f"The node runs as a service, and starts with the computer. Its log: {manager.log}")
    if remark:
        screen.note(remark)


def _show(root: Path, options: Namespace, screen: Screen) -> None:
    manager = installed_service(root, system=options.system)
    if manager is None:
        screen.document({"installed": False, "running": False, "since": None, "file": None})
        screen.result("No service is installed for this home. 'capsa service install' does it.")
        return
    state = manager.state()
    since = None if state.since is None else rfc3339(state.since)
    screen.document({"installed": True, "running": state.running, "since": since, "file": str(manager.file)})
    runs = f"The service runs{f' since {since}' if since else ''}." if state.running else "The service does not run."
    screen.result(f"{runs} Its log: {manager.log}")


def _remove(root: Path, options: Namespace, screen: Screen) -> None:
    manager = installed_service(root, system=options.system)
    if manager is not None:
        check_may_change(system=manager.file == manager_of(service_of(root, system=True)).file)
        remark = manager.remove()
        if remark:
            screen.note(remark)
    screen.document({"removed": manager is not None})
    screen.say(
        "No service is installed for this home." if manager is None else "The service has ended, and is removed."
    )
