"""Decide which process may write to a prefix. This needs neither conditional writes nor clocks.

A process announces itself with a marker, and deletes the markers that it found. A process that misses its marker lists
all markers, and either stops or writes its own again. So a marker that returns belongs to a process that still runs.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from capsa.errors import HomeError

WRITERS: Final = "writers"
"""The folder of markers, below the prefix."""
VERSION: Final = 1
_VERSION: Final = re.compile(rf"{WRITERS}/v(\d{{1,9}})-", re.ASCII)
_NAME: Final = re.compile(rf"{WRITERS}/v{VERSION}-(\d{{10}})-([0-9a-f]{{16}})-([0-9a-f]{{16}})", re.ASCII)


class Writer(Struct, frozen=True, order=True):
    """A `process` of a `node`. Its `epoch` is one more than the highest that it found when it started."""

    epoch: int
    node: str
    process: str

    def __str__(self) -> str:
        return f"{WRITERS}/v{VERSION}-{self.epoch:010}-{self.node}-{self.process}"


def parse_writer(name: str) -> Writer | None:
    """Return the writer of a marker; None for other names, and `HomeError` if a newer capsa wrote it."""
    if (version := _VERSION.match(name)) and int(version[1]) > VERSION:
        raise HomeError("The bucket was written by a newer capsa.", "Update capsa on this computer.")
    match = _NAME.fullmatch(name)
    return Writer(int(match[1]), match[2], match[3]) if match else None


def ruling(writers: Iterable[Writer]) -> Writer | None:
    """Return the writer whose node has the prefix: the latest, and of several that started at once the lowest."""
    return min(writers, key=lambda writer: (-writer.epoch, writer), default=None)


def must_yield(own: Writer, other: Writer) -> bool:
    """Whether a process stops for a marker that appeared after it started.

    Of two processes of one node, the earlier stays. Another node has a later epoch only if it replaces this one.
    """
    return other < own if other.node == own.node else ruling((own, other)) == other
