"""Declare the operations of the API (`Routes`), and turn a request into a call of its handler."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextvars import ContextVar
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import Any, Final, TypeAlias, get_type_hints
from urllib.parse import unquote_to_bytes

import msgspec
from msgspec import Struct
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route
from starlette.types import Message, Receive

from capsa.api import AsyncClient
from capsa.api.home.connection import CommandContext
from capsa.api.open_home import connection_of
from capsa.api.view.files import FileView
from capsa.core.access import DeniedError
from capsa.core.ids import format_id
from capsa.errors import IncompleteError, UsageError
from capsa.frontends.http.strictness import SAFE_METHODS, check_head, decode_strictly
from capsa.frontends.request_metrics import OPERATION

PROGRAM: Final = "capsa.program"
"""The ASGI scope entry with the client and the restricted file view for a request that uses an access key."""
CHECK_HOST: Final = "capsa.check_host"
"""The ASGI scope entry of a request with the token: a coroutine function that raises if this host was revoked."""
_allows_incomplete: Final = ContextVar("allows_incomplete", default=True)
"""Whether the current request accepts a result beside an unreadable catalog. Background jobs check that themselves."""
LOCAL: Final = "capsa.local"
"""The ASGI scope entry of a browser's request, with a function that returns whether its session is local."""
SESSION_KEY: Final = "capsa.session_key"
"""The ASGI scope entry with the session key that a browser's request had in its path."""
BODY_MAX: Final = 1024 * 1024
"""The maximum size of a JSON request body, in bytes."""
_BODY_SECONDS: Final = 30
"""How long a JSON request may take to arrive."""


class TooLongError(UsageError):
    """More bytes were sent than one request may have."""


class Nothing(Struct, frozen=True):
    """The placeholder type for an operation that has no query parameters, or no body."""


class Confidential(Struct, frozen=True):
    """The base class of requests and responses that contain a secret. Their `repr` shows no fields."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}()"


@dataclass(frozen=True, slots=True)
class Call:
    """The context that a route's handler receives: the HTTP request, and the client of the data directory."""

    client: AsyncClient
    request: Request
    files: FileView
    """The view of the stored files that the caller's credentials may access."""

    @property
    def stored_path(self) -> str:
        """Return the stored path that the request's URL names."""
        return str(self.request.path_params["key"])

    @property
    def root(self) -> Path:
        """Return the path of the data directory."""
        return Path(self.request.app.state.root)

    async def connection(self, *, keys: bool = True) -> CommandContext:
        """Return the context for the functions of `capsa.api`.

        With `keys`, raise `LockedError` if the keys are locked.
        """
        return await connection_of(self.client, keys=keys)

    @property
    def is_local(self) -> bool:
        """Whether the request comes from a browser on this computer that `capsa web` itself has signed in."""
        return LOCAL in self.request.scope and bool(self.request.scope[LOCAL]())


Handler: TypeAlias = Callable[..., Awaitable[Any]]


class Operation(Struct, frozen=True):
    """One endpoint of the HTTP API: its method, path and handler, and its description for OpenAPI.

    A modifying operation rejects all parameters, fields and conditional headers that it does not declare.
    """

    method: str
    path: str
    does: str
    """The one-sentence summary of the operation, for the API's documentation."""
    handler: Handler
    query: type[Struct] = Nothing
    """The type of the query parameters."""
    takes: type[Struct] = Nothing
    """The type of the JSON request body."""
    returns: Any = None
    """The type of the JSON response, or None if the response has no schema."""
    status: int = 200
    gives: str = "application/json"
    """The media type of the response."""
    sends_file: bool = False
    """Whether the request body is raw file content instead of JSON."""
    headers: tuple[str, ...] = ()
    """The names of the request headers that the operation supports."""
    also: tuple[tuple[int, str], ...] = ()
    """Further HTTP statuses that are not errors, each with its description."""
    open: bool = False
    """Whether the operation needs no authentication."""
    for_programs: bool = False
    """Whether access keys may use the operation. Its handler must then access files only through `Call.files`."""
    local: bool = False
    """Whether the operation needs a local browser session, since it names local paths or changes this computer."""


class Routes(list[Operation]):
    """The list of API operations that one module registers, in the order of the OpenAPI description."""

    def add[H: Handler](self, method: str, path: str, **details: Any) -> Callable[[H], H]:
        """Return a decorator that registers a handler as an `Operation`.

        `details` sets further fields of the operation.

        A handler takes a `Call`, and optionally the parameters `query` and `body`. Its type annotations define the
        types of the request and the response, and the first line of its docstring is the operation's summary.
        """

        def register(handler: H) -> H:
            types = get_type_hints(handler)
            found = {
                "does": (handler.__doc__ or "").partition("\n")[0],
                "query": types.get("query", Nothing),
                "takes": types.get("body", Nothing),
                "returns": None if types["return"] in (Response, type(None)) else types["return"],
            }
            self.append(Operation(method, path, handler=handler, **found | details))
            return handler

        return register


def is_from_web_ui(request: Request) -> bool:
    """Whether a request comes from the web UI, where hints about commands and their options would not help."""
    return LOCAL in request.scope


def refuse_unless_allowed(error: IncompleteError) -> None:
    """Fail the current request because its result may be incomplete, unless the request accepts such a result."""
    if not _allows_incomplete.get():
        error.advice += "To accept a partial result, send the header Capsa-Allow-Incomplete: true."
        raise error


def make_routes(operations: Iterable[Operation], client: AsyncClient) -> list[Route]:
    """Build Starlette routes for the operations: one route for each path, which handles all methods of that path."""
    by_path = sorted(operations, key=lambda operation: operation.path)
    return [_route(path, tuple(same), client) for path, same in groupby(by_path, lambda operation: operation.path)]


def _route(path: str, operations: tuple[Operation, ...], client: AsyncClient) -> Route:
    by_method = {operation.method: operation for operation in operations}
    methods = [*by_method, "OPTIONS"]
    if "GET" in by_method:
        by_method.setdefault("HEAD", by_method["GET"])

    async def answer(request: Request) -> Response:
        if OPERATION in request.scope:
            request.scope[OPERATION] = f"{request.method} {route.path_format}"
        if request.method == "OPTIONS":
            return Response(status_code=204, headers={"allow": ", ".join(sorted(route.methods or ()))})
        return await _answer(
            by_method[request.method], client, Request(request.scope, _length_checked_receive(request))
        )

    route = Route(path, answer, methods=methods)
    # Without DOTALL, the route would not match a stored path that contains a line break.
    route.path_regex = re.compile(route.path_regex.pattern, re.DOTALL)
    return route


async def _answer(operation: Operation, client: AsyncClient, request: Request) -> Response:
    client, files = request.scope.get(PROGRAM) or (client, FileView(client, backed_up=request.app.state.backed_up))
    if PROGRAM in request.scope and not operation.for_programs:
        raise DeniedError("An access key is valid only for the file routes.", "Use the owner's token.")
    # A script with the token is a program too. The web UI still serves a revoked host's files, to rescue them.
    if operation.for_programs and (check_host := request.scope.get(CHECK_HOST)):
        await check_host()
    call = Call(client, request, files)
    if operation.local and not call.is_local:
        raise DeniedError("This can be done only at the computer itself.", "Open the web UI on that computer.")
    _check_text(request)
    changes = request.method not in SAFE_METHODS
    if changes:
        check_head(request, operation.query, operation.headers)
    given = {"query": _decode_or_refuse(lambda: msgspec.convert(_query_of(request), operation.query, strict=False))}
    if changes and not operation.sends_file:
        data = await _read(request)
        given["body"] = _decode_or_refuse(lambda: decode_strictly(data or b"{}", operation.takes))
    arguments = {name: value for name, value in given.items() if not isinstance(value, Nothing)}
    # Like a command, the web UI shows what can be read, together with the error.
    _allows_incomplete.set(is_from_web_ui(request) or request.headers.get("capsa-allow-incomplete") == "true")
    mark, reads = client.gaps.mark, client.gaps.reads
    result = await operation.handler(call, **arguments)
    if request.method == "HEAD" and isinstance(result, StreamingResponse):
        # A HEAD response has no body, but the connection would still be blocked until the stream has ended.
        result.body_iterator = _empty_body()
    response = result if isinstance(result, Response) else as_json(result, operation.status)
    if gaps := client.gaps.since(mark):
        response.headers["capsa-incomplete"] = ", ".join(format_id(gap.device) for gap in gaps)
    if client.gaps.reads != reads and client.gaps.silent:
        response.headers["capsa-unanswered"] = ", ".join(format_id(one.node) for one in client.gaps.silent)
    return response


async def _empty_body() -> AsyncIterator[bytes]:
    yield b""


def _length_checked_receive(request: Request) -> Receive:
    """Wrap ASGI's `receive`, so that a body whose length differs from `Content-Length` looks like a disconnect."""
    announced = request.headers.get("content-length")
    arrived = 0

    async def receive() -> Message:
        nonlocal arrived
        message = await request.receive()
        if announced is not None and message["type"] == "http.request":
            arrived += len(message.get("body", b""))
            if arrived > int(announced) or (arrived < int(announced) and not message.get("more_body")):
                return {"type": "http.disconnect"}
        return message

    return receive


def _query_of(request: Request) -> dict[str, str]:
    """Return a request's query parameters; raise `ValueError` if one is repeated, since that is ambiguous."""
    given = request.query_params.multi_items()
    if len(dict(given)) < len(given):
        raise ValueError("a parameter is given twice")
    return dict(given)


def _check_text(request: Request) -> None:
    """Raise `UsageError` if the URL is not valid UTF-8, since replacement characters could name a different file."""
    try:
        unquote_to_bytes(request.scope["raw_path"]).decode()
        unquote_to_bytes(request.scope["query_string"]).decode()
    except UnicodeDecodeError:
        raise UsageError("This address is not UTF-8.", "Encode names as UTF-8, then as %XX.") from None


def as_json(value: object, status: int = 200, media_type: str = "application/json") -> Response:
    """Return a response with a value encoded as JSON. Its fields are the same as in the output of `--json`."""
    return Response(msgspec.json.encode(value), status, media_type=media_type)


async def _read(request: Request) -> bytes:
    data = bytearray()
    try:
        async with asyncio.timeout(_BODY_SECONDS):
            async for piece in request.stream():
                data += piece
                if len(data) > BODY_MAX:
                    raise TooLongError(f"This request has more than {BODY_MAX:,} bytes.", "Only files may be larger.")
    except TimeoutError, ClientDisconnect:
        raise UsageError(f"This request did not arrive whole within {_BODY_SECONDS} s.", "Send it again.") from None
    return bytes(data)


def _decode_or_refuse(decode: Callable[[], Any]) -> Any:
    try:
        return decode()
    except ValueError as error:
        raise UsageError(
            f"The request cannot be understood: {error}.", "See the HTTP API reference in the manual."
        ) from None
