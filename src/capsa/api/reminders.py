"""Warn if the result of a method that works only while it is iterated, such as `put_folder`, is never iterated."""

from __future__ import annotations

import sys
import warnings
import weakref
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from functools import wraps
from typing import Any, TypeVar, cast

M = TypeVar("M", bound=Callable[..., AsyncIterator[Any]])


class IterationReminder:
    """Issues a `RuntimeWarning` when it is deleted, or when the program exits, unless `cancel` was called.

    It is meant as an argument of a generator, which cancels it in its first step.
    """

    def __init__(self, method: str, loop: str) -> None:
        """Prepare a warning about the line that has called `method`. `loop` is `for` or `async for`."""
        caller = sys._getframe(2)
        message = f"{method}() did nothing, because its result was never iterated. Use it in a loop with '{loop}'."
        file, module = caller.f_code.co_filename, caller.f_globals.get("__name__", "<unknown>")
        self._warning = weakref.finalize(
            self, warnings.warn_explicit, message, RuntimeWarning, file, caller.f_lineno, module
        )

    def cancel(self) -> None:
        """Withdraw the warning, because the iteration has begun."""
        self._warning.detach()


def must_be_iterated(method: M) -> M:
    """Decorate an asynchronous generator method that changes something, to warn if its result is never iterated."""

    async def each(items: AsyncGenerator[Any, None], reminder: IterationReminder) -> AsyncIterator[Any]:
        reminder.cancel()
        async with aclosing(items):
            async for item in items:
                yield item

    @wraps(method)
    def call(*args: Any, **options: Any) -> AsyncIterator[Any]:
        items = cast(AsyncGenerator[Any, None], method(*args, **options))
        return each(items, IterationReminder(method.__name__, "async for"))

    return cast(M, call)
