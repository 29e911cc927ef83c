"""Fault injection for a simulated disk: I/O errors, lost or misdirected writes, and delays.

Each fault names its operations and files, how many of them succeed first, and how many then fail.
"""

from __future__ import annotations

import errno
import os
import random
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from fnmatch import fnmatchcase
from typing import Final


class Operation(StrEnum):
    """An operation of a disk."""

    OPEN = "open"
    READ = "read"
    WRITE = "write"
    """Writing to a file, truncating it, or allocating space for it."""
    SYNC = "sync"
    FOLDER = "folder"
    """Making, renaming and removing files, and the sync of a folder; the name is the file's, or the folder's."""


@dataclass(slots=True)
class _Trigger:
    """Decides when an injected disk fault occurs: on which files, after how many operations, and how many times."""

    pattern: str
    after: int
    """The number of matching operations that still succeed before the fault occurs."""
    count: int
    """The remaining number of times that the fault occurs."""

    def due(self, name: str) -> bool:
        if self.count <= 0 or not fnmatchcase(name, self.pattern):
            return False
        if self.after > 0:
            self.after -= 1
            return False
        self.count -= 1
        return True


@dataclass(slots=True)
class _Failure:
    operation: Operation
    error: int
    trigger: _Trigger


@dataclass(slots=True)
class _WriteFault:
    """A scheduled fault that silently loses or misdirects a write."""

    target: str | None
    """The file that receives the write: empty for the intended file, or None if the write is lost."""
    shift: int
    trigger: _Trigger


@dataclass(frozen=True, slots=True)
class WriteDestination:
    """The actual destination of a lost or misdirected write."""

    name: str | None
    """The file that receives the write; None if the write is lost."""
    shift: int
    """The number of bytes added to the write's offset."""


FOREVER: Final = 2**62
"""A fault count that is large enough never to run out."""


class Faults:
    """The faults that are scheduled for one simulated disk. Glob patterns select files by their full names."""

    def __init__(self) -> None:
        self.read_only = False
        """Whether the disk refuses all changes (EROFS)."""
        self.lag_seconds = 0.0
        """The simulated delay that is added to each worker job that uses this disk."""
        self._failures: list[_Failure] = []
        self._write_faults: list[_WriteFault] = []
        self._rng: random.Random | None = None
        self._one_in: Mapping[Operation, int] = {}

    def fail(
        self, operation: Operation, pattern: str = "*", *, error: int = errno.EIO, after: int = 0, count: int = 1
    ) -> None:
        """Schedule errors: the next `after` matching operations succeed, and the following `count` operations fail."""
        self._failures.append(_Failure(operation, error, _Trigger(pattern, after, count)))

    @property
    def struck(self) -> bool:
        """Whether all scheduled errors have occurred."""
        return all(failure.trigger.count <= 0 for failure in self._failures)

    def shut(self, pattern: str) -> None:
        """Make every attempt to open a file that matches the glob pattern fail with EACCES."""
        self.fail(Operation.OPEN, pattern, error=errno.EACCES, count=FOREVER)

    def lose_writes(self, pattern: str = "*", *, after: int = 0) -> None:
        """Silently lose one matching write: it succeeds and can be read from the cache, but never reaches the disk."""
        self._write_faults.append(_WriteFault(None, 0, _Trigger(pattern, after, 1)))

    def misdirect(self, pattern: str = "*", *, to: str = "", shift: int = 0, after: int = 0) -> None:
        """Redirect one matching write to the file `to` (by default its own), with its offset moved by `shift`."""
        self._write_faults.append(_WriteFault(to, shift, _Trigger(pattern, after, 1)))

    def fail_randomly(self, rng: random.Random, one_in: Mapping[Operation, int]) -> None:
        """Make operations fail randomly with EIO, each with a probability of `1 / one_in[operation]`."""
        self._rng = rng
        self._one_in = one_in

    def check(self, operation: Operation, name: str) -> None:
        """Raise the `OSError` that this operation is to fail with, if any."""
        changes = operation in (Operation.WRITE, Operation.FOLDER)
        if self.read_only and changes:
            raise OSError(errno.EROFS, os.strerror(errno.EROFS), name)
        for failure in self._failures:
            if failure.operation is operation and failure.trigger.due(name):
                raise OSError(failure.error, os.strerror(failure.error), name)
        rate = self._one_in.get(operation, 0)
        if self._rng is not None and rate and self._rng.randrange(rate) == 0:
            raise OSError(errno.EIO, os.strerror(errno.EIO), name)

    def write_destination(self, name: str) -> WriteDestination | None:
        """Return where a write to this file really goes; None if it goes where it belongs."""
        for fault in self._write_faults:
            if fault.trigger.due(name):
                return WriteDestination(None if fault.target is None else fault.target or name, fault.shift)
        return None
