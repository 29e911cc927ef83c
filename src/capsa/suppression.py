"""Suppress errors without losing them: each suppressed error is logged at the debug level, with the reason.

Use this module wherever work continues after any `CapsaError` or `Exception`. An error that can hide a loss of data, or
leave the health status green, must be reported to the user instead. `contextlib.suppress` is for specific errors that
are an expected answer, such as `FileNotFoundError`.

The log never quotes an error's message, which may contain file names or secrets. It names the error's class and the
line of capsa that raised it.
"""

from __future__ import annotations

import errno
import logging
import os
import traceback
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from types import TracebackType
from typing import Final, LiteralString

_CAUSES_MAX: Final = 4
"""How many errors of a chain of causes are described. A chain can also be a cycle."""

_log = logging.getLogger(__name__)


def log_suppressed(error: BaseException, *, reason: LiteralString) -> None:
    """Log an error that is neither raised again nor shown to the user.

    `reason` is a constant sentence that says why the work can continue, such as "The next audit asks again."
    """
    if _log.isEnabledFor(logging.DEBUG):
        caught_at = _lines_in_capsa(error)[:1] or ["an unknown place"]
        _log.debug("suppressed in %s: %s. %s", caught_at[0], _describe_with_causes(error), reason)


def suppress_and_log(*kinds: type[Exception], reason: LiteralString) -> AbstractContextManager[None, bool]:
    """Return a context manager that suppresses errors of the given classes, and passes them to `log_suppressed`.

    An exception group is suppressed only if all of its errors are of these classes.
    """
    return _Suppression(kinds, reason)


@contextmanager
def printing_suppressed() -> Iterator[None]:
    """Print the errors that are suppressed within the block on stderr, if `CAPSA_DEBUG` is set."""
    if not os.environ.get("CAPSA_DEBUG"):
        yield
        return
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("capsa: debug: %(message)s"))
    _log.addHandler(handler)
    _log.setLevel(logging.DEBUG)
    try:
        yield
    finally:
        _log.setLevel(logging.NOTSET)
        _log.removeHandler(handler)


class _Suppression(AbstractContextManager[None, bool]):
    def __init__(self, kinds: tuple[type[Exception], ...], reason: LiteralString) -> None:
        self._kinds = kinds
        self._reason = reason

    def __enter__(self) -> None:
        return None

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, frames: TracebackType | None
    ) -> bool:
        if error is None or not all(isinstance(leaf, self._kinds) for leaf in _leaves(error)):
            return False
        log_suppressed(error, reason=self._reason)
        return True


def _leaves(error: BaseException) -> list[BaseException]:
    """Return the errors inside an exception group, or else the error itself."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for inner in error.exceptions for leaf in _leaves(inner)]
    return [error]


def _describe_with_causes(error: BaseException) -> str:
    """Describe an error and the errors that led to it. An exception group is represented by its first error."""
    chain = [_leaves(error)[0]]
    while len(chain) < _CAUSES_MAX and (cause := chain[-1].__cause__ or chain[-1].__context__) is not None:
        chain.append(_leaves(cause)[0])
    return ", after ".join(dict.fromkeys(_describe(one) for one in chain))


def _describe(error: BaseException) -> str:
    description = type(error).__name__
    if isinstance(error, OSError) and (code := errno.errorcode.get(error.errno or 0)):
        description += f" ({code})"
    if lines := _lines_in_capsa(error):
        description += f" from {lines[-1]}"
    return description


def _lines_in_capsa(error: BaseException) -> list[str]:
    """Return capsa's lines in an error's traceback as `module:line`, from where it was caught to where it arose."""
    lines = []
    for frame, line_number in traceback.walk_tb(error.__traceback__):
        # In a worker process, the module that was started is called `__main__`, and only its spec has its real name.
        module = getattr(frame.f_globals.get("__spec__"), "name", "")
        if module.startswith("capsa."):
            lines.append(f"{module}:{line_number}")
    return lines
