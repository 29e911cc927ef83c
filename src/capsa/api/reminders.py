"""Report the results that work only while they are iterated, such as that of `put_folder`, and that never were.

An iteration that the program has begun and then left is not reported: the program has seen each result, and has decided
to stop, as after a `FailedFile`.
"""

from __future__ import annotations

import os
import sys
import warnings
import weakref
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from functools import wraps
from typing import Any, Protocol, cast

from msgspec import Struct

from capsa.errors import UsageError


class _LazyCall(Struct, frozen=True, eq=False):
    """One call of a method whose result must be iterated."""

    method: str
    file: str
    """The source file of the caller."""
    line: int
    process: int
    """The process that made the call. A forked child is not responsible for the calls of its parent."""


class UnstartedCalls:
    """The calls of one client whose results have not been iterated, including results that the program has dropped."""

    def __init__(self, loop: str) -> None:
        """`loop` is the statement that iterates over this client's results: `for` or `async for`."""
        self._hint = f"Use it in a loop with '{loop}'."
        self._withdrawals: dict[_LazyCall, Callable[[], object]] = {}
        """For each call, the function that withdraws its warning."""

    def add(self, method: str) -> IterationReminder:
        """Record that the program has called `method`, which must call this directly.

        A program may never close its client, so there is also a `RuntimeWarning` when the returned reminder is deleted,
        or when the program exits.
        """
        caller = sys._getframe(2)
        call = _LazyCall(method, caller.f_code.co_filename, caller.f_lineno, os.getpid())
        reminder = IterationReminder(lambda: self._forget(call))
        message = f"{method}() did nothing, because its result was never iterated. {self._hint}"
        module = caller.f_globals.get("__name__", "<unknown>")
        warning = weakref.finalize(
            reminder, warnings.warn_explicit, message, RuntimeWarning, call.file, call.line, module
        )
        self._withdrawals[call] = warning.detach
        return reminder

    def check(self, under_way: BaseException | None) -> None:
        """Raise `UsageError`, once, if a result was never iterated. The client calls this after it has closed.

        `under_way` is the exception because of which the client closes, if any. It is never hidden.
        """
        calls = [call for call in self._withdrawals.copy() if call.process == os.getpid()]
        if not calls or _is_failure(under_way):
            return
        for call in calls:
            self._forget(call)
        first = calls[0]
        others = f" The same is true of {len(calls) - 1} more." if len(calls) > 1 else ""
        raise UsageError(
            f"{first.method}() in line {first.line} of {first.file} did nothing, "
            f"because its result was never iterated.{others}",
            self._hint,
        )

    def _forget(self, call: _LazyCall) -> None:
        if (withdraw := self._withdrawals.pop(call, None)) is not None:
            withdraw()


class IterationReminder:
    """An argument of a generator, which lives as long as that generator, and is cancelled by its first step."""

    def __init__(self, cancel: Callable[[], None]) -> None:
        self.cancel = cancel


class _Client(Protocol):
    """What `must_be_iterated` needs of `AsyncClient`."""

    _unstarted: UnstartedCalls


def must_be_iterated[M: Callable[..., AsyncIterator[Any]]](method: M) -> M:
    """Decorate an asynchronous generator method that changes something, to report a result that is never iterated."""

    async def each(items: AsyncGenerator[Any], reminder: IterationReminder) -> AsyncIterator[Any]:
        reminder.cancel()
        async with aclosing(items):
            async for item in items:
                yield item

    @wraps(method)
    def call(self: _Client, /, *args: Any, **options: Any) -> AsyncIterator[Any]:
        items = cast(AsyncGenerator[Any], method(self, *args, **options))
        return each(items, self._unstarted.add(method.__name__))

    return cast(M, call)


def _is_failure(error: BaseException | None) -> bool:
    """Whether an exception reports a failure. `sys.exit(0)` claims success, which would be untrue."""
    if isinstance(error, SystemExit):
        return error.code not in (None, 0)
    return error is not None
