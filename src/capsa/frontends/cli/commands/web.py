"""`capsa web`: open the web UI in a browser. This also works before a node runs or a data directory exists.

JSON, in the first line: `url`, and with `--lan` also `until, fingerprint`. With `--token`, the only field is `token`.
"""

from __future__ import annotations

import asyncio
import socket
from argparse import ArgumentParser, Namespace
from collections.abc import Callable
from pathlib import Path
from threading import Thread
from typing import Final

from capsa.api import AsyncClient
from capsa.api.desktop.joining import wait_for_other_network
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_factory import free_listen
from capsa.api.home.running_node import wait_for_node
from capsa.api.home.settings import HomeSettings, read_settings
from capsa.api.runtime import SystemEntropy
from capsa.api.web.browser import open_in_browser
from capsa.api.web.endpoint import (
    ask_login,
    find_address,
    link_of,
    listen_for_http,
    new_code,
    read_local_secret,
    read_token,
    save_address,
)
from capsa.errors import CapsaError, UsageError
from capsa.frontends.cli.exits import as_capsa_error
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.node_process import run_in_foreground
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.runner import run
from capsa.frontends.http.server import END_SECONDS, HttpServer, http_server
from capsa.frontends.http.tls import trust_own
from capsa.platform.desktop import is_windowless, show_error
from capsa.runtime import TaskGroup
from capsa.suppression import suppress_and_log

_DEFAULT_DURATION: Final = "1h"

EXPLANATION: Final = (
    "The command prints a sign-in link and opens it in your browser. The link works once, within ten minutes. If no "
    "node is running, the command runs the node as 'capsa up' does, until you press Ctrl-C. If capsa is not set up "
    "yet, the web UI lets you create a network or join one with an invite.\n\n"
    "Other users can read a program's arguments, so the browser gets the link from a private file, which is deleted "
    "once the link was used, or after a minute. If your browser cannot open that file, use the printed link.\n\n"
    "With --lan, the command shows a QR code that signs in a phone on the same local network. The phone has access "
    "until the time is up or you press Ctrl-C.\n\n"
    "With --token, the command prints only the API token, which programs send as 'Authorization: Bearer …'."
)
EXAMPLES: Final = (
    ("capsa web", "open the web UI, or set up capsa in the browser"),
    ("capsa web --no-open", "only print the sign-in link"),
    ("capsa web --lan --for 20m", "give a phone on the local network access for twenty minutes"),
    ("capsa web --token > token", "save the API token in a file"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--token", action="store_true", help="print only the token for the HTTP API")
    parser.add_argument("--no-open", action="store_true", help="print the sign-in link without opening a browser")
    parser.add_argument("--lan", action="store_true", help="give a phone on the local network access")
    parser.add_argument("--for", dest="time", metavar="TIME", help="with --lan: how long access lasts (default 1h)")


def main(options: Namespace, screen: Screen) -> None:
    """Open the web UI in a browser, or print the API token."""
    try:
        _open(options, screen)
    except Exception as error:
        explained = as_capsa_error(error)
        show_error(f"{explained.message} {explained.hint}".strip())
        raise


def _open(options: Namespace, screen: Screen) -> None:
    root: Path = home_root(options)
    if options.token and (options.lan or options.time is not None):
        raise UsageError("--token cannot be combined with --lan or --for.", "Leave out one of them.")
    if options.token:
        token = read_token(DataDirectory.open(root).root)
        screen.document({"token": token})
        screen.say(token)
        return

    if options.time is not None and not options.lan:
        raise UsageError("--for applies only with --lan.", "Give both, or neither.")
    url = run(find_address(root)) if DataDirectory.exists(root) else None
    if url is None and is_windowless() and DataDirectory.exists(root):
        url = run(_start_service(root))
    if options.lan:
        _serve_phones(root, screen, options.time or _DEFAULT_DURATION, runs=url is not None)
        return

    def show(link: str) -> Thread:
        screen.document({"url": link})
        screen.say(link)
        # Opening waits for the browser, which would keep this process from serving the web UI.
        opening = Thread(target=open_in_browser, args=(link, trust_own(root, link)), daemon=True)
        if not options.no_open:
            opening.start()
        return opening

    if url:
        asking = asyncio.to_thread(ask_login, url, read_token(root), trust_own(root, url), read_local_secret(root))
        opening = show(run(asking))
        if not options.no_open:
            opening.join()
        return
    code = new_code(SystemEntropy(), local=True)
    if url is not None:
        listener, url = listen_for_http(root, None)
        show(link_of(url, code))
        try:
            with listener:
                run(_serve_apart_from_node(root, listener, url, code))
        finally:
            # The running node does not serve the web UI itself.
            save_address(root, "")
    elif DataDirectory.exists(root):
        _run_node(root, screen, code, show)
    else:
        _run_setup(root, screen, code, show)


async def _serve_apart_from_node(root: Path, listener: socket.socket, url: str, code: str) -> None:
    """Serve the web UI for a node that serves none itself, until the server fails or is cancelled.

    After a change of networks, a new server takes over the socket, since the node refuses the clients from before.
    """
    codes = [code]
    while True:
        home = DataDirectory.open(root)
        async with TaskGroup() as tasks:
            serving = tasks.create_task(HttpServer(root, listener.dup(), url, codes=codes).run())
            moved = tasks.create_task(wait_for_other_network(home))
            ended, _ = await asyncio.wait((serving, moved), return_when=asyncio.FIRST_COMPLETED)
            serving.cancel()
            moved.cancel()
        if serving in ended:
            return
        # The sign-in code works only once, and the browser's session stays valid.
        codes = []


async def _start_service(root: Path) -> str | None:
    """Start the node's service if one is installed, and return the URL of the web UI.

    The service is preferred because it restarts a node that fails. The result is None if no node runs, and empty if the
    node serves no web UI.
    """
    from capsa.frontends.service.homes import installed_service, restart_service

    if (service := installed_service(root)) is not None:
        with suppress_and_log(CapsaError, reason="The node is run in this process instead, which shows why it fails."):
            # Just after logon, the service runs, but its node may not answer yet.
            await (wait_for_node(root) if service.state().running else restart_service(root, service, lambda _: None))
    return await find_address(root)


def _start_at_logon(root: Path) -> None:
    """Install a service that starts the node at the next logon.

    The installer does that only if a data directory already exists.
    """
    from capsa.frontends.service.homes import service_of
    from capsa.platform.services.managers import manager_of

    with suppress_and_log(CapsaError, OSError, reason="The web UI offers to install the service."):
        manager_of(service_of(root)).install()


def _run_node(root: Path, screen: Screen, code: str, show: Callable[[str], object]) -> None:
    """Run the node in this process and show a sign-in link. The web UI is served even if `capsa.toml` turns it off."""

    def serve(root: Path, settings: HomeSettings) -> HttpServer:
        server = http_server(root, settings, (code,)) or HttpServer(root, *listen_for_http(root, None), codes=(code,))
        show(link_of(server.url, code))
        return server

    run_in_foreground(root, _setting_overrides(root), screen, serve, again=_restart_arguments(root))


def _serve_phones(root: Path, screen: Screen, time: str, *, runs: bool) -> None:
    """Serve the web UI to phones on the local network for a limited time.

    `runs` says whether a node is running. If not, this process also runs the node, and keeps it running afterwards.
    """
    from capsa.frontends.cli.commands.web_phones import PhoneServer

    phones = PhoneServer(DataDirectory.open(root).root, time)
    phones.show(screen)
    if runs:
        run(phones.run())
        screen.say("Phones no longer have access.")
    else:
        run_in_foreground(
            root, _setting_overrides(root), screen, http_server, beside=(phones.run,), again=_restart_arguments(root)
        )


def _run_setup(root: Path, screen: Screen, code: str, show: Callable[[str], object]) -> None:
    """Serve the web UI's first-time setup, and then run the new node on the same socket."""
    from capsa.frontends.http.first_steps import serve_setup

    listener, url = listen_for_http(root, None)
    show(link_of(url, code))
    passphrase = run(serve_setup(root, listener, code, END_SECONDS))
    if is_windowless():
        _start_at_logon(root)

    async def unlock() -> None:
        with suppress_and_log(CapsaError, reason="The web UI asks for the passphrase."):
            async with AsyncClient(root) as client:
                await client.unlock(passphrase)

    server = HttpServer(root, listener, url, prepare=unlock if passphrase else None)
    run_in_foreground(root, _setting_overrides(root), screen, lambda *_: server, again=_restart_arguments(root))


def _setting_overrides(root: Path) -> HomeSettings:
    """Return the settings that override `capsa.toml`: a free port to listen on, if no address is configured yet."""
    return HomeSettings(listen=(free_listen(),) if read_settings(root).listen is None else None)


def _restart_arguments(root: Path) -> tuple[str, ...]:
    """Return the Python arguments that restart the node as `capsa up`, since a restart needs no new sign-in link."""
    return ("-P", "-m", "capsa", "--home", str(root), "up")
