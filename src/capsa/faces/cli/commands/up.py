"""`up`: the home's node, in the foreground."""

from __future__ import annotations

import asyncio
import os
import shutil
import socket
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Sequence
from contextlib import closing, nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Final

from capsa.api.home.addresses import NOWHERE, advertised_addresses, listen_addresses, peer_addresses
from capsa.api.home.folder import Home
from capsa.api.home.http_address import check_http
from capsa.api.home.settings import LOG_FORMATS, HomeSettings, check_relay, write_settings
from capsa.api.node_runner import LOCK_SECONDS, Beside, Ready, completed
from capsa.core.ids import format_id
from capsa.core.members.statements import check_name
from capsa.core.store.owner_limit import limit_in_bytes, parse_limit
from capsa.core.text.quantities import parse_count, parse_rate_limit, parse_size, show_size
from capsa.errors import CapsaError
from capsa.faces.cli.deadline import EndDeadline
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.homes import home_root
from capsa.faces.cli.logs.setup import end_logging, level_of_environment, start_logging
from capsa.faces.cli.options import expanded
from capsa.faces.cli.output import OutputClosedError, Screen, forget
from capsa.faces.cli.start import run_node
from capsa.faces.http.server import HttpServer, http_server

_SIZE_PLAUSIBLE: Final = 10**6
"""Less was probably a number that lacks its unit."""

EXPLANATION: Final = (
    "It runs until Ctrl-C, 'capsa stop', SIGTERM, or the end of its terminal; with nohup(1) it keeps running then. "
    "Options are remembered in the file capsa.toml in the home. With --capacity 0 it stores nothing for others.\n\n"
    "Two nodes that accept no connections reach each other through a member that does: it passes on what it cannot "
    "read."
)
EXAMPLES: Final = (
    ("capsa up", "listen on port 4747, and use up to half of the free space for others"),
    ("capsa up --capacity 200GB --zone attic", "use at most 200 GB, and name the place of this computer"),
    ("capsa up --listen none --peer tcp://192.0.2.7:4747", "behind a router: only connect to others"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--listen", action="append", metavar="URL", help="address to listen on, or none (default tcp://0.0.0.0:4747)"
    )
    parser.add_argument("--peer", action="append", metavar="URL", help="a member's address to connect to first")
    parser.add_argument("--advertise", action="append", metavar="URL", help="address that others connect to, or none")
    parser.add_argument("--capacity", metavar="SIZE", help="space for others' files (default: half of the free space)")
    parser.add_argument(
        "--owner-limit", metavar="SIZE|25%", help="most space for one owner's files (default: a fair share)"
    )
    parser.add_argument(
        "--limit-upload", metavar="RATE", help="most data a second to send to other nodes (2MB, 10Mbit)"
    )
    parser.add_argument("--limit-download", metavar="RATE", help="most data a second to receive from them; 0: no limit")
    parser.add_argument(
        "--lan", choices=("on", "off"), help="find members in the local network without an address (default: off)"
    )
    parser.add_argument("--zone", metavar="Z", help="a place that may fail as a whole, such as a house")
    parser.add_argument(
        "--relay", metavar="N", help="connections to pass on between members that cannot reach each other (default: 32)"
    )
    parser.add_argument(
        "--http", metavar="ADDR|off", help="where browsers and programs find the node (default: 127.0.0.1:4748)"
    )
    parser.add_argument("--log", choices=LOG_FORMATS, help="write the log as text, or as one JSON document a line")
    parser.add_argument(
        "--log-file", metavar="PATH", help="write a log to this file, too, or none; begin anew at 10 MB"
    )


def main(options: Namespace, screen: Screen) -> None:
    """Run the node until SIGTERM or SIGINT, or until its terminal is closed."""
    given = settings_of(options)
    level_of_environment()
    root = home_root(options)
    Home.open(root)
    keep_running(root, given, screen, http_server, again=sys.orig_argv[1:])


def keep_running(
    root: Path,
    given: HomeSettings,
    screen: Screen,
    serve: Callable[[Path, HomeSettings], HttpServer | None],
    *,
    beside: Sequence[Beside] = (),
    again: Sequence[str],
) -> None:
    """Run the home's node as `up` does, with the settings `given` now, else those remembered.

    `serve` makes what answers HTTP, and more may run `beside`. `again` are the arguments of Python that start the node
    once more.
    """
    remembered = completed(given, root)
    start_logging(remembered)
    try:
        server = serve(root, remembered)
        with EndDeadline(partial(_end_at_once, again)) as deadline, closing(server) if server else nullcontext():
            starts_again = _run(root, remembered, screen, deadline, server, beside)
    finally:
        end_logging()
    if starts_again:
        _start_again(again)


def _run(
    root: Path,
    remembered: HomeSettings,
    screen: Screen,
    deadline: EndDeadline,
    server: HttpServer | None,
    beside: Sequence[Beside],
) -> bool:
    """Run the node; return whether it is to start again."""
    _note_absurd(remembered, root, screen)
    url = None if server is None else server.url
    return asyncio.run(
        run_node(
            root,
            remembered,
            lambda ready: _ready(ready, root, remembered, screen, url),
            lambda held: screen.note(f"{held.message} Waiting for it to end, {LOCK_SECONDS:g} seconds at most."),
            deadline=deadline,
            beside=beside if server is None else (*beside, server.run),
            until_exit=True,
        )
    )


def _start_again(arguments: Sequence[str]) -> None:
    """Become a new process of the same command: terminal, log and process id stay, but the code may be newer."""
    sys.stdout.flush()
    sys.stderr.flush()
    os.execv(sys.executable, [sys.executable, *arguments])


def _end_at_once(arguments: Sequence[str], starts_again: bool) -> None:
    """End this process, or start it again, without waiting for other threads."""
    end_logging()
    if starts_again:
        _start_again(arguments)
    os._exit(Exit.DONE)


def settings_of(options: Namespace) -> HomeSettings:
    """Return what the options say; raise `UsageError` for one that cannot be."""
    return HomeSettings(
        listen=None if options.listen is None else listen_addresses(options.listen, "--listen"),
        peers=None if options.peer is None else peer_addresses(options.peer, "--peer"),
        advertise=None if options.advertise is None else advertised_addresses(options.advertise, "--advertise"),
        capacity=None if options.capacity is None else parse_size(options.capacity),
        zone=None if options.zone is None else check_name(options.zone),
        owner_limit=None if options.owner_limit is None else parse_limit(options.owner_limit),
        relay=None if options.relay is None else check_relay(parse_count(options.relay)),
        limit_upload=None if options.limit_upload is None else parse_rate_limit(options.limit_upload),
        limit_download=None if options.limit_download is None else parse_rate_limit(options.limit_download),
        lan=None if options.lan is None else options.lan == "on",
        http=None if options.http is None else check_http(options.http, "--http"),
        log=options.log,
        log_file=None if options.log_file is None else _log_file(options.log_file),
    )


def _log_file(typed: str) -> str:
    """Return the absolute path of a log; empty for none."""
    return "" if typed in {"", NOWHERE} else str(Path(expanded(typed)).absolute())


def _note_absurd(options: HomeSettings, root: Path, screen: Screen) -> None:
    """Warn of sizes that were probably mistyped. They are accepted: a larger disk may come later."""
    total = shutil.disk_usage(root).total
    if options.capacity is not None and options.capacity > total:
        screen.note(
            f"A capacity of {show_size(options.capacity)} is more than the whole disk, which has {show_size(total)}: "
            "this node stores only what fits."
        )
    limit = options.owner_limit
    if isinstance(limit, int) and 0 < limit < _SIZE_PLAUSIBLE:
        screen.note(
            f"An owner limit of {show_size(limit)} is too small for most files: write 25% for a quarter of the "
            "capacity, or 200GB for gigabytes."
        )
    if options.capacity and options.capacity < _SIZE_PLAUSIBLE:
        screen.note(
            f"A capacity of {show_size(options.capacity)} is too small for most files: write 200GB for gigabytes."
        )


def _ready(ready: Ready, root: Path, options: HomeSettings, screen: Screen, http: str | None) -> None:
    """Say so; and remember the options now that they have proved to work.

    A node that cannot write them down, as on a full disk, serves all the same; and so does one whose output is closed,
    as when its terminal is closed at this moment: what ends it then is SIGHUP, in order.
    """
    try:
        write_settings(root, options)
    except CapsaError as error:
        screen.note(f"The options could not be saved: {error.message}")
    node, listen = format_id(ready.node), list(ready.listen)
    where = f"listens on {', '.join(listen)}" if listen else "does not listen"
    room = f"up to {show_size(options.capacity)}" if options.capacity else "nothing"
    limit = limit_in_bytes(options.owner_limit, options.capacity or 0)
    most = f", up to {show_size(limit)} for each owner" if options.capacity and limit is not None else ""
    try:
        screen.document({"event": "ready", "node": node, "listen": listen, "http": http, "pid": os.getpid()})
        screen.say(f"Node {node} is up: {where}, keeps {room} for others{most}.")
        if http is not None:
            screen.say(f"Its page is at {http}: 'capsa web' opens it.")
    except (OutputClosedError, OSError):
        forget(sys.stdout)
    _notify_manager()


def _notify_manager() -> None:
    """Tell systemd that the service has started, as sd_notify(3) says; others who start nodes set no such variable."""
    address = os.environ.get("NOTIFY_SOCKET")
    if address:
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.sendto(b"READY=1", "\0" + address[1:] if address[0] == "@" else address)
