"""Which data directories this process has locked, as it does to run their nodes, and what that rules out."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from capsa.advice import advise
from capsa.errors import HomeError, UsageError


class _Host(NamedTuple):
    """The process and the thread that have locked a data directory."""

    process: int
    thread: int


_hosts: Final[dict[Path, _Host]] = {}
"""The host of each locked data directory, by its resolved path. A forked child inherits its parent's entries."""


@contextmanager
def hosting(root: Path) -> Iterator[None]:
    """Record that this thread holds the lock of a data directory."""
    place = root.resolve()
    host = _hosts[place] = _Host(os.getpid(), threading.get_ident())
    try:
        yield
    finally:
        if host.process == os.getpid():
            _hosts.pop(place, None)


def may_host(root: Path) -> bool:
    """Whether this process may open the databases of a data directory.

    A child may not if they were open when it was forked. SQLite would take the inherited state of its locks for its
    own, and could corrupt the databases (https://sqlite.org/howtocorrupt.html, section 2.7).
    """
    host = _hosts.get(root.resolve())
    return host is None or host.process == os.getpid()


def check_may_host(root: Path) -> None:
    """Raise `HomeError` unless `may_host` is true."""
    if not may_host(root):
        raise HomeError(
            f"This process was forked while its parent ran the node of {root}, so it cannot run that node itself.",
            advise("Start a node with `capsa up`, keep the parent's client open, or start the process with 'spawn'."),
        )


def check_may_block(place: Path) -> None:
    """Raise `UsageError` if this thread runs the node of a data directory, which is given by its resolved path."""
    if _hosts.get(place) == (os.getpid(), threading.get_ident()):
        raise UsageError(
            f"A blocking call would stop the event loop that runs the node of {place}.",
            "Make the call with asyncio.to_thread, or use the AsyncClient.",
        )
