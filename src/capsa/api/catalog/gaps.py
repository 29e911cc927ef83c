"""Fail if a result may be incomplete, because the newest catalog of one of the owner's computers is unreadable."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine
from contextlib import aclosing
from functools import wraps
from typing import Any, Protocol, TypeAlias, TypeVar, cast

from capsa.client.gaps import GapLog
from capsa.core.catalog.gaps import incomplete
from capsa.errors import IncompleteError, NotFoundError

# The decorators return their argument's own type, so that editors show its parameters and its docstring.
C = TypeVar("C", bound=Callable[..., Coroutine[Any, Any, Any]])
G = TypeVar("G", bound=Callable[..., AsyncIterator[Any]])
OnIncomplete: TypeAlias = Callable[[IncompleteError], None] | None
"""Called instead of raising the error for a result that may be incomplete, which is then returned."""


class GapReporter(Protocol):
    """A client with a log of the catalogs that it could not read, and a callback for incomplete results."""

    on_incomplete: OnIncomplete

    @property
    def gaps(self) -> GapLog: ...


def _refuse(error: IncompleteError) -> None:
    error.advice += "To get what can be read, create the client with `on_incomplete`."
    raise error


def may_be_incomplete(method: C) -> C:
    """Decorate a client method to raise `IncompleteError` at its end if a catalog could not be read during the call.

    A client with `on_incomplete` gets the result instead. For any client, `NotFoundError` then becomes
    `IncompleteError`, because the file may be in the unreadable catalog.
    """

    @wraps(method)
    async def call(home: GapReporter, /, *args: Any, **options: Any) -> Any:
        gaps = home.gaps
        mark = gaps.mark
        try:
            result = await method(home, *args, **options)
        except NotFoundError as error:
            if met := gaps.since(mark):
                raise incomplete(met, f"{error.message.rstrip('.')}, as far as is known") from None
            home.gaps.explain(error)
            raise
        if met := gaps.since(mark):
            (home.on_incomplete or _refuse)(incomplete(met))
        return result

    return cast(C, call)


def may_end_incomplete(method: G) -> G:
    """Decorate a generator method to raise `IncompleteError` after its last item if a catalog was unreadable."""

    @wraps(method)
    async def each(home: GapReporter, /, *args: Any, **options: Any) -> AsyncIterator[Any]:
        gaps = home.gaps
        mark = gaps.mark
        try:
            async with aclosing(cast(AsyncGenerator[Any, None], method(home, *args, **options))) as items:
                async for item in items:
                    yield item
        except NotFoundError as error:
            if met := gaps.since(mark):
                raise incomplete(met, f"{error.message.rstrip('.')}, as far as is known") from None
            home.gaps.explain(error)
            raise
        if met := gaps.since(mark):
            (home.on_incomplete or _refuse)(incomplete(met))

    return cast(G, each)
