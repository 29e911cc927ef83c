"""The exit statuses of commands (docs/reference/command-line.md), and the mapping from exceptions to them."""

from __future__ import annotations

from enum import IntEnum
from typing import Final

from capsa import errors
from capsa.errors import CapsaError, from_os_error, leading


class Exit(IntEnum):
    """The exit status of a capsa command."""

    DONE = 0
    FAILED = 1
    USAGE = 2
    NOT_FOUND = 3
    FEWER_COPIES = 4
    INTEGRITY = 5
    UNREACHABLE = 6
    REFUSED = 7
    NO_SPACE = 8
    LOCKED = 9
    HOME = 10
    INTERRUPTED = 130


MEANINGS: Final = {
    Exit.DONE: "success",
    Exit.FAILED: "failure",
    Exit.USAGE: "wrong usage, or a malformed cap, path or invite",
    Exit.NOT_FOUND: "not found",
    Exit.FEWER_COPIES: "stored, but with fewer copies than requested",
    Exit.INTEGRITY: "integrity failure",
    Exit.UNREACHABLE: "not enough peers reachable",
    Exit.REFUSED: "refused: already exists, is retained, or is not permitted",
    Exit.NO_SPACE: "not enough disk space",
    Exit.LOCKED: "the keys are locked",
    Exit.HOME: "the data directory is missing, in use, or from a newer version",
    Exit.INTERRUPTED: "interrupted",
}
"""The description of each exit status, for the help and man pages. A failure takes precedence over `FEWER_COPIES`."""

_BY_CLASS: Final[dict[type[CapsaError], Exit]] = {
    errors.UsageError: Exit.USAGE,
    errors.NotFoundError: Exit.NOT_FOUND,
    errors.IntegrityError: Exit.INTEGRITY,
    errors.UnreachableError: Exit.UNREACHABLE,
    errors.RefusedError: Exit.REFUSED,
    errors.NoSpaceError: Exit.NO_SPACE,
    errors.LockedError: Exit.LOCKED,
    errors.HomeError: Exit.HOME,
}
"""The exit status for each error class and its subclasses. All other errors give `FAILED`."""


class InterruptError(CapsaError):
    """The command was interrupted by Ctrl-C or another stop signal."""

    kind = "interrupted"
    retryable = True


def interrupted_error() -> InterruptError:
    """Return the error of a command that was interrupted."""
    return InterruptError("Interrupted.", "Run the command again: it continues where it stopped.")


def exit_of(error: CapsaError) -> Exit:
    """Return the exit code of an error."""
    if isinstance(error, InterruptError):
        return Exit.INTERRUPTED
    return next((_BY_CLASS[parent] for parent in type(error).__mro__ if parent in _BY_CLASS), Exit.FAILED)


def as_capsa_error(error: BaseException) -> CapsaError:
    """Convert any exception to a `CapsaError` with a message and a hint for the user."""
    if isinstance(error, BaseExceptionGroup):
        error = leading(error)
    if isinstance(error, CapsaError):
        return error
    if isinstance(error, KeyboardInterrupt):
        return interrupted_error()
    if isinstance(error, TimeoutError):
        return errors.DeadlineError("The operation took too long.", "Run the command again.")
    if isinstance(error, OSError):
        where = f"{error.filename} cannot be used" if error.filename else "The operating system refused"
        return from_os_error(error, where, "Check the disk and its permissions, then run the command again.")
    if isinstance(error, MemoryError):
        return CapsaError("There is not enough memory.", "Close other programs, then run the command again.")
    text = " ".join(str(error).split())
    name = type(error).__name__
    return CapsaError(
        f"Internal error inside capsa: {name}{': ' if text else ''}{text}.",
        "Please report it, with the output that CAPSA_DEBUG=1 adds.",
    )
