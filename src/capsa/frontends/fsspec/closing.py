"""Tell whether the program closes a file because it has finished it, or whether something else calls `close`.

Wrappers pass neither an exception nor the fact that they were dropped on to `close`, so the call stack is examined.
"""

from __future__ import annotations

import dis
import sys
import warnings
import weakref
from collections.abc import Iterator
from contextlib import ExitStack
from enum import Enum, auto
from types import FrameType
from typing import Final

from capsa.errors import UsageError

USE_WITH: Final = "Write it in a 'with' statement."
_CALL_EXIT_WITH_ERROR: Final = dis.opmap.get("WITH_EXCEPT_START")
"""The bytecode instruction by which a `with` statement passes an exception to `__exit__`."""
_EXIT_OF_STACK: Final = ExitStack.__exit__.__code__
_WEAKREF_FINALIZER: Final = weakref.finalize.__call__.__code__


class Closer(Enum):
    """Who calls `close`."""

    PROGRAM = auto()
    """The program has finished the file, which must be stored."""
    FAILED_BLOCK = auto()
    """A `with` block has raised an exception, so the file must be discarded."""
    FINALIZER = auto()
    """A wrapper was dropped. The file stays open, because the program may still have it, and close it."""


class CloseWatcher:
    """Finds out who closes one file. It must be created when that file is opened."""

    def __init__(self) -> None:
        self._known = sys.exception()
        """The exception that was already being handled when the file was opened, which does not concern the file."""
        self._finalizers = _count_finalizers()
        """The number of finalizers that were already running. A file that a finalizer opens is its own to close."""
        self._is_wrapper_dropped = False

    def note_dropped_wrapper(self) -> None:
        """Note that the next `close` comes from the finalizer of a wrapper such as `io.TextIOWrapper`."""
        self._is_wrapper_dropped = True

    def closer(self) -> Closer:
        """Return who has made the current call."""
        is_wrapper_dropped, self._is_wrapper_dropped = self._is_wrapper_dropped, False
        if is_wrapper_dropped or _count_finalizers() > self._finalizers:
            return Closer.FINALIZER
        return Closer.FAILED_BLOCK if self._has_block_failed() else Closer.PROGRAM

    def _has_block_failed(self) -> bool:
        """Whether the innermost `__exit__` has received an exception. An `except` clause does not count."""
        error = sys.exception()
        if error is None or error is self._known:
            return False
        for frame in _frames():
            if frame.f_code is _EXIT_OF_STACK:
                # fsspec closes its files with an `ExitStack` that receives no exception, so then its caller decides.
                if frame.f_locals["exc_details"][1] is error:
                    return True
            elif frame.f_code.co_name == "__exit__":
                handed = frame.f_locals.values()
                return any(error is each for one in handed for each in (one if isinstance(one, tuple) else (one,)))
            # An `__exit__` that is written in C, as that of `io.TextIOWrapper` is, has no frame of its own.
            if frame.f_code.co_code[frame.f_lasti] == _CALL_EXIT_WITH_ERROR:
                return True
        return False


def still_open(path: str) -> UsageError:
    """Return the error for a transaction that ends although one of its files was never closed."""
    return UsageError(f"{path} was not closed before its transaction ended, and is not stored.", USE_WITH)


def warn_unclosed(path: str, hint: str) -> None:
    """Issue a warning that Python shows by default, unlike a `ResourceWarning`, at the program's current line."""
    level = 1
    frame = sys._getframe()
    while frame.f_back is not None and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
        level += 1
    warnings.warn(f"{path} was not closed, and is not stored. {hint}", RuntimeWarning, stacklevel=level)


def _frames() -> Iterator[FrameType]:
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        yield frame
        frame = frame.f_back


def _count_finalizers() -> int:
    return sum(map(_is_finalizer, _frames()))


def _is_finalizer(frame: FrameType) -> bool:
    code = frame.f_code
    if code.co_name == "close":
        # The finalizer of `io.IOBase` is written in C. It sets this attribute before it calls `close`.
        return getattr(frame.f_locals.get("self"), "__dict__", {}).get("_finalizing") is True
    if code is _WEAKREF_FINALIZER:
        # A program may call such a finalizer itself. The collector passes the dead reference, and at exit the caller is
        # the module `weakref`.
        is_at_exit = frame.f_back is not None and frame.f_back.f_globals is frame.f_globals
        return is_at_exit or frame.f_locals.get("_") is not None
    return code.co_name == "__del__"
