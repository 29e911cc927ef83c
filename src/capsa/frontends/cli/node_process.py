"""The process of a node, for `up` and `web`: its log, its signals, its restart, and an end in time."""

from __future__ import annotations

import asyncio
import logging
import os
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from capsa.api.home.settings import HomeSettings, write_settings
from capsa.api.node_runner import LOCK_SECONDS, Beside, Ready, completed, run_home
from capsa.core.ids import format_id
from capsa.core.store.owner_limits import limit_in_bytes
from capsa.core.text.quantities import show_size
from capsa.errors import CapsaError, HomeInUseError
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.logs.setup import end_logging, start_logging
from capsa.frontends.cli.output import OutputClosedError, Screen
from capsa.frontends.cli.runner import Complaints
from capsa.frontends.http.server import S3, WEBDAV, HttpServer
from capsa.platform.limits import share_one_heap
from capsa.platform.privacy import how_to_make_private, is_readable_by_others
from capsa.platform.processes import restart
from capsa.platform.signals import on_stop, report_ready
from capsa.platform.space import available_space
from capsa.platform.terminal import forget

END_SECONDS: Final = 4.0
"""After which the process waits no longer: with the last lines of its log, it has ended within 5."""

_log = logging.getLogger("capsa")
_SIZE_PLAUSIBLE: Final = 10**6
"""Less was probably a number that lacks its unit."""


class EndDeadline:
    """Within its context, calls `end` so many seconds after `begin`: in a thread, since a disk or a lookup may hang.

    Nothing is lost when the process ends at once: what was confirmed to anyone is on the disk, and what is written by
    half is found at the next start, as after a power failure.
    """

    def __init__(self, end: Callable[[bool], None], seconds: float = END_SECONDS) -> None:
        """Prepare it. `end` ends the process, and is told whether the node is to start again."""
        self._end = end
        self._seconds = seconds
        self._timer: threading.Timer | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def begin(self, *, again: bool = False) -> None:
        """Count from now on: the node was asked to end. Of several calls, the first counts."""
        if self._timer is None:
            self._timer = threading.Timer(self._seconds, self._give_up, (again,))
            self._timer.daemon = True
            self._timer.start()

    def _give_up(self, again: bool) -> None:
        _log.warning("The node waited too long for its disk or the network, and exited immediately. Nothing is lost.")
        self._end(again)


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
    if remembered.store:
        share_one_heap()  # with a heap for each thread, a bucket's buffers take 90 MB more
    start_logging(remembered)
    try:
        with EndDeadline(partial(_end_at_once, again)) as deadline, ExitStack() as listening:
            servers: dict[str, HttpServer] = {}
            for make in (serve, S3.listen, WEBDAV.listen):
                if (server := make(root, remembered)) is not None:
                    servers[server.name] = listening.enter_context(closing(server))
            _note_absurd(remembered, root, screen)
            node = run_node(
                root,
                remembered,
                lambda ready: _ready(ready, root, remembered, screen, {name: one.url for name, one in servers.items()}),
                lambda held: screen.note(f"{held.message} Waiting up to {LOCK_SECONDS:g} seconds for it to stop."),
                deadline=deadline,
                beside=(*beside, *(server.run for server in servers.values())),
                until_exit=True,
            )
            starts_again = asyncio.run(node)
    finally:
        end_logging()
    if starts_again:
        restart(again)


async def run_node(
    root: Path,
    settings: HomeSettings,
    ready: Callable[[Ready], None],
    waiting: Callable[[HomeInUseError], None] = lambda _: None,
    *,
    deadline: EndDeadline | None = None,
    beside: Sequence[Beside] = (),
    until_exit: bool = False,
) -> bool:
    """Run the home's node until SIGTERM, SIGINT, SIGHUP of a terminal that is closed, or the owner's request.

    Return whether it is to start again. The `deadline` begins when it is asked to end. With `until_exit`, the home
    stays locked until the process ends.
    """

    def asked(again: bool) -> None:
        if deadline is not None:
            deadline.begin(again=again)

    Complaints().heed()
    running = asyncio.ensure_future(
        run_home(root, settings, ready, waiting, beside=beside, asked=asked, until_exit=until_exit)
    )

    def end(request: str) -> None:
        asked(again=False)
        running.cancel(f"{request} was received")

    on_stop(end, is_service=True)
    with suppress(asyncio.CancelledError):
        return await running
    return False


def _end_at_once(arguments: Sequence[str], starts_again: bool) -> None:
    """End this process, or start it again, without waiting for other threads."""
    end_logging()
    if starts_again:
        restart(arguments)
    os._exit(Exit.DONE)


def _note_absurd(options: HomeSettings, root: Path, screen: Screen) -> None:
    """Warn of settings that are probably mistakes. They are accepted: a larger disk may come later."""
    total = available_space(root).size
    if options.capacity is not None and options.capacity > total and not options.store:
        screen.note(
            f"A capacity of {show_size(options.capacity)} is more than the whole disk, which has {show_size(total)}: "
            "this node stores only what fits."
        )
    with suppress(OSError):  # the node says what is wrong with it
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
    """Say so; and remember the options now that they have proved to work.

    A node that cannot write them down, as on a full disk, serves all the same; and so does one whose output is closed,
    as when its terminal is closed at this moment: what ends it then is SIGHUP, in order.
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
    except (OutputClosedError, OSError):
        forget(sys.stdout)
    report_ready()
