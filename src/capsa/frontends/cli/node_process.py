"""The node's process for `capsa up` and `capsa web`: logging, signals, restarts and the shutdown timeout."""

from __future__ import annotations

import asyncio
import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from capsa.api.home.settings import HomeSettings, write_settings
from capsa.api.node_runner import LOCK_SECONDS, BackgroundTask, Ready, merge_settings, run_home
from capsa.core.ids import format_id
from capsa.core.store.owner_limits import limit_in_bytes
from capsa.core.text.quantities import show_size
from capsa.errors import CapsaError, HomeInUseError
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.logs.setup import end_logging, start_logging
from capsa.frontends.cli.output import OutputClosedError, Screen
from capsa.frontends.cli.runner import LoopErrorHandler
from capsa.frontends.http.server import S3, WEBDAV, HttpServer
from capsa.frontends.request_metrics import NODE_REQUESTS, RequestMetrics
from capsa.platform.limits import share_one_heap
from capsa.platform.privacy import how_to_make_private, is_readable_by_others
from capsa.platform.processes import restart
from capsa.platform.signals import extend_stop_timeout, on_stop, report_ready
from capsa.platform.space import available_space
from capsa.platform.terminal import discard_output
from capsa.runtime import start_task

END_SECONDS: Final = 4.0
"""The timeout for a clean shutdown, once no request is running.

Including the flushing of its log, the process then exits within five seconds.
"""
_KILL_MARGIN_SECONDS: Final = 10.0
"""By how much the time that systemd allows for a shutdown exceeds the node's own limit."""
_INTERRUPTS: Final = ("SIGINT", "Ctrl-C")
"""What `on_stop` calls Ctrl-C, on POSIX and on Windows."""

_log = logging.getLogger("capsa")
_SIZE_PLAUSIBLE: Final = 10**6
"""The smallest plausible capacity or quota in bytes. A smaller setting probably lacks its unit, and gets a warning."""


class ShutdownWatchdog:
    """A watchdog that forces the process to exit if the node's shutdown takes too long.

    `begin` starts the timer, and leaving the context cancels it. The timer runs in a thread, because a disk or a name
    lookup may hang. A forced exit loses nothing: all acknowledged data is on the disk, and partial writes are detected
    at the next start, as after a power failure.
    """

    def __init__(self, end: Callable[[bool], None], seconds: float = END_SECONDS) -> None:
        """Create the watchdog. The callback `end` exits the process; its argument says whether to restart the node."""
        self._end = end
        self._seconds = seconds
        self._timer: threading.Timer | None = None
        self._again = False
        self._allowances: list[float] = []
        """The seconds that each server which still runs may need to finish its requests."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def begin(self, *, again: bool = False) -> None:
        """Start the shutdown timer, unless it is running. `again` says whether to restart the node afterwards."""
        self._again = again
        if self._timer is None:
            self._start()
        extend_stop_timeout(self._limit + _KILL_MARGIN_SECONDS)

    @contextmanager
    def allowing(self, seconds: float) -> Iterator[None]:
        """Allow the code in this context `seconds` to end. The usual timeout starts when all such code has ended."""
        self._allowances.append(seconds)
        try:
            yield
        finally:
            self._allowances.remove(seconds)
            if self._timer is not None and not self._allowances:
                self._timer.cancel()
                self._start()

    @property
    def _limit(self) -> float:
        return self._seconds + max(self._allowances, default=0.0)

    def _start(self) -> None:
        self._timer = threading.Timer(self._limit, self._give_up)
        self._timer.daemon = True
        self._timer.start()

    def _give_up(self) -> None:
        _log.warning("The node waited too long for its disk or the network, and exited immediately. Nothing is lost.")
        self._end(self._again)


def run_in_foreground(
    root: Path,
    given: HomeSettings,
    screen: Screen,
    serve: Callable[[Path, HomeSettings], HttpServer | None],
    *,
    beside: Sequence[BackgroundTask] = (),
    again: Sequence[str],
) -> None:
    """Run the node and its HTTP, S3 and WebDAV servers in the foreground, until the node is stopped.

    `given` overrides the saved settings. `serve` creates the HTTP server. `beside` lists further tasks to run with the
    node. `again` has the Python interpreter's arguments for restarting the process.
    """
    remembered = merge_settings(given, root)
    # With a heap for each thread, the buffers for a bucket would take 90 MB more, and each heap would keep several
    # megabytes of the uploads whose threads have used it.
    share_one_heap()
    start_logging(remembered)
    NODE_REQUESTS.set(RequestMetrics())
    try:
        with ShutdownWatchdog(partial(_end_at_once, again)) as deadline, ExitStack() as listening:
            servers: dict[str, HttpServer] = {}
            for make in (serve, S3.listen, WEBDAV.listen):
                if (server := make(root, remembered)) is not None:
                    servers[server.name] = listening.enter_context(closing(server))
            _warn_of_unlikely_settings(remembered, root, screen)
            node = run_node(
                root,
                remembered,
                lambda ready: _ready(ready, root, remembered, screen, {name: one.url for name, one in servers.items()}),
                lambda held: screen.note(f"{held.message} Waiting up to {LOCK_SECONDS:g} seconds for it to stop."),
                deadline=deadline,
                beside=(*beside, *(partial(_run_server, server, deadline) for server in servers.values())),
                until_exit=True,
            )
            starts_again = asyncio.run(node)
    finally:
        end_logging()
    if starts_again:
        restart(again)


async def _run_server(server: HttpServer, deadline: ShutdownWatchdog) -> None:
    with deadline.allowing(server.end_seconds):
        await server.run()


async def run_node(
    root: Path,
    settings: HomeSettings,
    ready: Callable[[Ready], None],
    waiting: Callable[[HomeInUseError], None] = lambda _: None,
    *,
    deadline: ShutdownWatchdog | None = None,
    beside: Sequence[BackgroundTask] = (),
    until_exit: bool = False,
) -> bool:
    """Run the node until SIGTERM, SIGINT, SIGHUP or a stop request, and return whether a restart was requested.

    `deadline` is started when the shutdown begins. With `until_exit`, the data directory stays locked until the process
    exits. Only Ctrl-C hurries a shutdown that has begun, because scripts and service managers may repeat their signal.
    """
    is_stopping = False
    may_restart = True

    def asked(again: bool) -> None:
        nonlocal is_stopping
        is_stopping = True
        if deadline is not None:
            deadline.begin(again=again)

    LoopErrorHandler().install()
    running = start_task(run_home(root, settings, ready, waiting, beside=beside, asked=asked, until_exit=until_exit))

    def end(request: str) -> None:
        nonlocal may_restart
        may_restart = False
        if not is_stopping or request in _INTERRUPTS:
            running.cancel(f"{request} was received")
        asked(again=False)

    on_stop(end, is_service=True)
    with suppress(asyncio.CancelledError):
        return await running and may_restart
    return False


def _end_at_once(arguments: Sequence[str], starts_again: bool) -> None:
    """End this process, or start it again, without waiting for other threads."""
    end_logging()
    if starts_again:
        restart(arguments)
    os._exit(Exit.DONE)


def _warn_of_unlikely_settings(options: HomeSettings, root: Path, screen: Screen) -> None:
    """Warn of settings that are probably mistakes. They are accepted: a larger disk may come later."""
    total = available_space(root).size
    if options.capacity is not None and options.capacity > total and not options.store:
        screen.note(
            f"A capacity of {show_size(options.capacity)} is more than the whole disk, which has {show_size(total)}: "
            "this node stores only what fits."
        )
    # If the credentials file cannot be read, the node itself reports that.
    with suppress(OSError):
        if options.store_credentials and is_readable_by_others(Path(options.store_credentials), trust_group=True):
            advice = how_to_make_private(Path(options.store_credentials))
            screen.note(f"All users of this computer can read the bucket's credentials file: {advice}.")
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


def _ready(ready: Ready, root: Path, options: HomeSettings, screen: Screen, urls: Mapping[str, str]) -> None:
    """Announce that the node has started, and save its settings, which have now proved to work.

    The node keeps running if the settings cannot be saved, as on a full disk. It also keeps running if stdout is
    closed: a closed terminal sends SIGHUP, which shuts the node down cleanly.
    """
    try:
        write_settings(root, options)
    except CapsaError as error:
        screen.note(f"The options could not be saved: {error.message}")
    node, listen = format_id(ready.node), list(ready.listen)
    frontend_urls = {name: urls.get(name) for name in ("http", "s3", "dav")}
    where = f"listens on {', '.join(listen)}" if listen else "does not listen"
    room = f"up to {show_size(options.capacity)}" if options.capacity else "nothing"
    limit = limit_in_bytes(options.owner_limit, options.capacity or 0)
    most = f", up to {show_size(limit)} for each owner" if options.capacity and limit is not None else ""
    try:
        screen.document({"event": "ready", "node": node, "listen": listen, **frontend_urls, "pid": os.getpid()})
        screen.say(f"Node {node} is up: {where}, keeps {room} for others{most}.")
        if options.store:
            screen.say(f"Its store is {options.store}.")
        if http := frontend_urls["http"]:
            screen.say(f"Its web UI is at {http}: 'capsa web' opens it.")
        for frontend in (S3, WEBDAV):
            if url := frontend_urls[frontend.name]:
                screen.say(f"It serves {frontend.title} at {url}: 'capsa access add' creates an access key.")
    except OutputClosedError, OSError:
        discard_output(sys.stdout)
    report_ready()
