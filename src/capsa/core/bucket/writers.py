"""Elect the one process that may write to a bucket prefix, without conditional writes or clocks.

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
"""The folder, below the bucket's prefix, with the marker objects by which writing processes announce themselves."""
VERSION: Final = 1
_VERSION: Final = re.compile(rf"{WRITERS}/v(\d{{1,9}})-", re.ASCII)
_NAME: Final = re.compile(rf"{WRITERS}/v{VERSION}-(\d{{10}})-([0-9a-f]{{16}})-([0-9a-f]{{16}})", re.ASCII)


class Writer(Struct, frozen=True, order=True):
    """A process that has announced with a marker object that it writes to the bucket."""

    epoch: int
    """One more than the highest epoch that the process found among the markers when it started."""
    node: str
    process: str

    def __str__(self) -> str:
        return f"{WRITERS}/v{VERSION}-{self.epoch:010}-{self.node}-{self.process}"


def parse_writer(name: str) -> Writer | None:
    """Parse the name of a writer's marker object; None for other names. Raises `HomeError` for a newer format."""
    if (version := _VERSION.match(name)) and int(version[1]) > VERSION:
        raise HomeError("The bucket was written by a newer capsa.", "Update capsa on this computer.")
    match = _NAME.fullmatch(name)
    return Writer(int(match[1]), match[2], match[3]) if match else None


def elect_writer(writers: Iterable[Writer]) -> Writer | None:
    """Return the writer whose node owns the bucket prefix: the highest epoch wins, and the lowest id breaks ties."""
    return min(writers, key=lambda writer: (-writer.epoch, writer), default=None)


def must_yield(own: Writer, other: Writer) -> bool:
    """Whether this process must stop writing to the bucket because another writer has appeared since it started.

    Of two processes of the same node, the earlier continues. Another node has a later epoch only if it replaces this
    node.
    """
    return other < own if other.node == own.node else elect_writer((own, other)) == other
