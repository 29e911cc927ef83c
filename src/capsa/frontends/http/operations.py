"""Declare the operations of the API (`Routes`), and turn a request into a call of its handler."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import Any, Final, TypeAlias, TypeVar, get_type_hints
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
from capsa.errors import UsageError
from capsa.frontends.http.strictness import SAFE_METHODS, check_head, decode_strictly

PROGRAM: Final = "capsa.program"
"""Where the scope of a request with a program's key has its client and its view."""
LOCAL: Final = "capsa.local"
"""Where the scope of a browser's request has a function that tells whether it `is_local`."""
BODY_MAX: Final = 1024 * 1024
"""Bytes of a JSON request."""
_BODY_SECONDS: Final = 30
"""How long a JSON request may take to arrive."""


class TooLongError(UsageError):
    """More bytes were sent than one request may have."""


class Nothing(Struct, frozen=True):
    """No query parameters, or no body."""


class Confidential(Struct, frozen=True):
    """The base of requests and answers that hold a secret: their representation shows no field."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}()"


@dataclass(frozen=True, slots=True)
class Call:
    """A request, with the home that it is about, and the `files` that its sender reaches."""

    client: AsyncClient
    request: Request
    files: FileView

    @property
    def stored_path(self) -> str:
        """Return the key in the path."""
        return str(self.request.path_params["key"])

    @property
    def root(self) -> Path:
        """Return the folder of the home."""
        return Path(self.request.app.state.root)

    async def connection(self, *, keys: bool = True) -> CommandContext:
        """Return what the functions of `capsa.api` take; `LockedError` if the `keys` are needed, and locked."""
        return await connection_of(self.client, keys=keys)

    @property
    def is_local(self) -> bool:
        """Whether it comes from a browser that `capsa web` itself logged in on this computer."""
        return LOCAL in self.request.scope and bool(self.request.scope[LOCAL]())


Handler: TypeAlias = Callable[..., Awaitable[Any]]
_H = TypeVar("_H", bound=Handler)


class Operation(Struct, frozen=True):
    """A method and a path: `does` says in a sentence what happens.

    `returns` is the type of a JSON answer, `gives` the media type of another one. `sends_file`: the request's body is
    the content of a file, else JSON as `takes` says. `headers` are those of requests that matter, and `also` are
    further statuses that are no errors, and what they mean. `open` ones need no login; those
    `for_programs` also take a program's key, and reach files through `Call.files` alone. `local` ones name paths of
    this computer, or change it: they are only for a call that `is_local`.

    One that changes something refuses all parameters, fields and conditions that it does not declare here.
    """

    method: str
    path: str
    does: str
    handler: Handler
    query: type[Struct] = Nothing
    takes: type[Struct] = Nothing
    returns: Any = None
    status: int = 200
    gives: str = "application/json"
    sends_file: bool = False
    headers: tuple[str, ...] = ()
    also: tuple[tuple[int, str], ...] = ()
    open: bool = False
    for_programs: bool = False
    local: bool = False


class Routes(list[Operation]):
    """The operations of one subject, in the order in which OpenAPI describes them."""

    def add(self, method: str, path: str, **details: Any) -> Callable[[_H], _H]:
        """Return a decorator that makes an `Operation` of a handler; `details` are further fields of that.

        A handler takes a `Call`, and `query` and `body` if it has such parameters. Their annotations and that of its
        result are the operation's types, and the first line of its docstring says what the operation `does`.
        """

        def register(handler: _H) -> _H:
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


def is_from_page(request: Request) -> bool:
    """Whether a person reads the answer in a browser, where advice on commands does not help."""
    return LOCAL in request.scope


def make_routes(operations: Iterable[Operation], client: AsyncClient) -> list[Route]:
    """Return the routes that answer these operations: one for each path, so that it knows all its methods."""
    by_path = sorted(operations, key=lambda operation: operation.path)
    return [_route(path, tuple(same), client) for path, same in groupby(by_path, lambda operation: operation.path)]


def _route(path: str, operations: tuple[Operation, ...], client: AsyncClient) -> Route:
    by_method = {operation.method: operation for operation in operations}
    methods = [*by_method, "OPTIONS"]
    if "GET" in by_method:
        by_method.setdefault("HEAD", by_method["GET"])

    async def answer(request: Request) -> Response:
        if request.method == "OPTIONS":
            return Response(status_code=204, headers={"allow": ", ".join(sorted(route.methods or ()))})
        return await _answer(by_method[request.method], client, Request(request.scope, _whole(request)))

    route = Route(path, answer, methods=methods)
    route.path_regex = re.compile(route.path_regex.pattern, re.DOTALL)  # else a key with a line break is no path
    return route


async def _answer(operation: Operation, client: AsyncClient, request: Request) -> Response:
    client, files = request.scope.get(PROGRAM) or (client, FileView(client, backed_up=request.app.state.backed_up))
    if PROGRAM in request.scope and not operation.for_programs:
        raise DeniedError("An access key is valid only for the file routes.", "Use the owner's token.")
    call = Call(client, request, files)
    if operation.local and not call.is_local:
        raise DeniedError("This can be done only at the computer itself.", "Open the web UI on that computer.")
    _check_text(request)
    changes = request.method not in SAFE_METHODS
    if changes:
        check_head(request, operation.query, operation.headers)
    given = {"query": _understood(lambda: msgspec.convert(_query_of(request), operation.query, strict=False))}
    if changes and not operation.sends_file:
        data = await _read(request)
        given["body"] = _understood(lambda: decode_strictly(data or b"{}", operation.takes))
    arguments = {name: value for name, value in given.items() if not isinstance(value, Nothing)}
    mark, reads = client.gaps.mark, client.gaps.reads
    result = await operation.handler(call, **arguments)
    if request.method == "HEAD" and isinstance(result, StreamingResponse):
        result.body_iterator = _nothing()  # the connection takes no other request until the stream has ended
    response = result if isinstance(result, Response) else as_json(result, operation.status)
    if gaps := client.gaps.since(mark):
        response.headers["capsa-incomplete"] = ", ".join(format_id(gap.device) for gap in gaps)
    if client.gaps.reads != reads and client.gaps.silent:
        response.headers["capsa-unanswered"] = ", ".join(format_id(one.node) for one in client.gaps.silent)
    return response


async def _nothing() -> AsyncIterator[bytes]:
    yield b""


def _whole(request: Request) -> Receive:
    """Return what receives a body; one of another length than was announced ends as if its client had left."""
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
    """Return the parameters; `ValueError` if one is given twice: which is meant, only the sender knows."""
    given = request.query_params.multi_items()
    if len(dict(given)) < len(given):
        raise ValueError("a parameter is given twice")
    return dict(given)


def _check_text(request: Request) -> None:
    """Raise `UsageError` if an address is not UTF-8: with other characters in their place, it names other files."""
    try:
        unquote_to_bytes(request.scope["raw_path"]).decode()
        unquote_to_bytes(request.scope["query_string"]).decode()
    except UnicodeDecodeError:
        raise UsageError("This address is not UTF-8.", "Encode names as UTF-8, then as %XX.") from None


def as_json(value: object, status: int = 200, media_type: str = "application/json") -> Response:
    """Return an answer with this value, whose fields are those of `--json`."""
    return Response(msgspec.json.encode(value), status, media_type=media_type)


async def _read(request: Request) -> bytes:
    data = bytearray()
    try:
        async with asyncio.timeout(_BODY_SECONDS):
            async for piece in request.stream():
                data += piece
                if len(data) > BODY_MAX:
                    raise TooLongError(f"This request has more than {BODY_MAX:,} bytes.", "Only files may be larger.")
    except (TimeoutError, ClientDisconnect):
        raise UsageError(f"This request did not arrive whole within {_BODY_SECONDS} s.", "Send it again.") from None
    return bytes(data)


def _understood(decode: Callable[[], Any]) -> Any:
    try:
        return decode()
    except ValueError as error:
        raise UsageError(
            f"The request cannot be understood: {error}.", "See the HTTP API reference in the manual."
        ) from None
