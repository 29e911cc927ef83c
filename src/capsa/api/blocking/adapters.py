"""Turn the coroutine methods and asynchronous generators of `AsyncClient` into blocking methods of `Client`."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from functools import update_wrapper
from typing import Any, Protocol

from capsa.api.blocking.thread import CallingThread, ClientThread
from capsa.api.files.content import Content, accept_content
from capsa.api.reminders import IterationReminder, UnstartedCalls
from capsa.api.stored_paths import StoredPath
from capsa.errors import CapsaError


class _Client(Protocol):
    """What the methods need of `Client`."""

    _unstarted: UnstartedCalls

    def _opened(self) -> ClientThread: ...


def _named_like[F: Callable[..., Any]](method: Callable[..., Any]) -> Callable[[F], F]:
    """Return a decorator like `functools.wraps`, after which `pickle` finds the function in `capsa.Client`."""

    def rename(function: F) -> F:
        update_wrapper(function, method)
        function.__module__ = "capsa"
        function.__qualname__ = f"Client.{method.__name__}"
        return function

    return rename


def blocking_method[T](method: Callable[..., Coroutine[Any, Any, T]]) -> Callable[..., T]:
    """Wrap a coroutine method."""

    @_named_like(method)
    def call(self: _Client, /, *args: Any, **options: Any) -> T:
        thread = self._opened()
        return thread.run(method(thread.client, *args, **options))

    return call


def blocking_write[T](method: Callable[..., Coroutine[Any, Any, T]]) -> Callable[..., T]:
    """Wrap `write`, so that a generator runs in the calling thread, to which a database connection may be bound."""

    @_named_like(method)
    def write(self: _Client, /, key: StoredPath, data: Content, **options: Any) -> T:
        caller = CallingThread()
        content = accept_content(data, caller.run)
        thread = self._opened()
        return thread.run(method(thread.client, key, content, **options), caller)

    return write


def blocking_iterator[T](
    method: Callable[..., AsyncIterator[T]], *, batch_size: int = 1, must_be_iterated: bool = False
) -> Callable[..., Iterator[T]]:
    """Wrap an asynchronous generator method.

    `batch_size` is the number of items that are fetched from the background thread at a time. `must_be_iterated` is for
    a method that changes something: a result that is never iterated is an error when the client closes, and a program
    that leaves the iteration waits until the method has stopped.
    """

    def each(client: _Client, args: Any, options: Any, reminder: IterationReminder | None) -> Iterator[T]:
        if reminder is not None:
            reminder.cancel()
        thread = client._opened()
        items = method(thread.client, *args, **options)
        try:
            while True:
                some, error = thread.run(_take(items, batch_size))
                yield from some
                if error is not None:
                    raise error
                if not some:
                    return
        finally:
            thread.clean_up(_close(items), wait=must_be_iterated)

    @_named_like(method)
    def call(self: _Client, /, *args: Any, **options: Any) -> Iterator[T]:
        return each(self, args, options, self._unstarted.add(method.__name__) if must_be_iterated else None)

    signature = inspect.signature(method)
    returned = str(signature.return_annotation).removeprefix("Async")
    # This makes `help` show the return type of the blocking method.
    vars(call)["__signature__"] = signature.replace(return_annotation=returned)
    return call


async def _take[T](items: AsyncIterator[T], count: int) -> tuple[list[T], CapsaError | None]:
    """Return up to `count` items of an iterator, and the error that interrupted it, if any.

    The list is empty when the iterator is exhausted.
    """
    taken: list[T] = []
    try:
        async for item in items:
            taken.append(item)
            if len(taken) == count:
                break
    except CapsaError as error:
        return taken, error
    return taken, None


async def _close(items: AsyncIterator[Any]) -> None:
    # A generator that is still running cannot be closed. It was cancelled by an interrupt, and ends by itself.
    if inspect.isasyncgen(items) and not items.ag_running:
        await items.aclose()
