"""Strict validation of modifying requests: unknown parameters, fields and conditional headers are rejected.

If a mistyped parameter or a precondition were ignored, the request could change more than its sender intended.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Iterable
from functools import cache
from typing import Any, Final

import msgspec
from msgspec import Struct, inspect
from starlette.requests import Request

from capsa.errors import UsageError
from capsa.frontends.http.conditions import Conditions, parse_date

SAFE_METHODS: Final = ("GET", "HEAD", "OPTIONS")
CONDITIONS: Final = ("If-Match", "If-None-Match", "If-Unmodified-Since")
"""The conditional headers that a modifying request can use as preconditions on the stored file."""
_NAME_SHOWN: Final = 40
_TAG: Final = re.compile(r'\*|"[^"]*"')

_describe: Final[Callable[[Any], inspect.Type]] = cache(inspect.type_info)


class UnsupportedEncodingError(UsageError):
    """A request's body has an unsupported content or transfer encoding, such as gzip."""


def check_head(request: Request, query: type[Struct], headers: Collection[str]) -> None:
    """Raise `UsageError` for an unknown query parameter, an unsupported conditional header, or an encoded body.

    `query` is the type with the known parameters, and `headers` lists the supported headers.
    """
    _check_names(request.query_params, _describe(query), "parameter")
    for name in CONDITIONS:
        if name in request.headers and name not in headers:
            raise UsageError(f"This request does not support {name}, so nothing was done.", "Leave the header out.")
    for name, plain in (("Content-Encoding", "identity"), ("Transfer-Encoding", "chunked")):
        codings = {coding.strip() for coding in ",".join(request.headers.getlist(name)).lower().split(",")}
        if codings - {plain, ""}:
            raise UnsupportedEncodingError(
                f"The node does not decode this {name}.", "Send the data unencoded, without that header."
            )


def joined_headers(request: Request) -> dict[str, str]:
    """Return a request's headers as a dictionary, with the values of repeated headers joined by commas."""
    return {name: ",".join(request.headers.getlist(name)) for name in request.headers}


def conditions_of(request: Request) -> Conditions:
    """Parse a request's conditional headers; raise `UsageError` for an empty or malformed precondition."""
    headers, changes = joined_headers(request), request.method not in SAFE_METHODS
    conditions = Conditions.parse(headers, reads=not changes)
    for name, tags in (("if-match", conditions.match), ("if-none-match", conditions.none_match)):
        # An empty header probably comes from a script whose ETag variable is unset.
        if tags is not None and not tags:
            raise UsageError(f"The header {name} names no version.", "Give an ETag, or leave the header out.")
    # A malformed ETag matches nothing, so the precondition would always hold, and protect nothing.
    if changes and not all(map(_TAG.fullmatch, conditions.none_match or ())):
        raise UsageError("The header if-none-match has no ETag.", 'Write "ID" with its quotes, or *.')
    if changes and "if-unmodified-since" in headers and parse_date(headers["if-unmodified-since"]) is None:
        raise UsageError("The header if-unmodified-since has no date.", "Write it like Last-Modified.")
    return conditions


def decode_strictly[T](data: bytes, kind: type[T]) -> T:
    """Decode JSON into a type. Raises `UsageError` for an unknown field, and `ValueError` for other invalid input."""
    try:
        value = msgspec.json.decode(data, type=kind)
        _check_fields(json.loads(data, object_pairs_hook=_without_repeats), _describe(kind))
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    return value


def _without_repeats(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        raise ValueError("a field is given twice")
    return fields


def _check_fields(value: object, kind: inspect.Type) -> None:
    match kind, value:
        case inspect.StructType(fields=fields), dict(given):
            _check_names(given, kind, "field")
            for field in fields:
                _check_fields(given.get(field.encode_name), field.type)
        case inspect.CollectionType(item_type=each), list(items):
            for item in items:
                _check_fields(item, each)
        case inspect.UnionType(types=kinds), _:
            for one in kinds:
                _check_fields(value, one)


def _check_names(given: Iterable[str], kind: inspect.Type, what: str) -> None:
    assert isinstance(kind, inspect.StructType)
    known = [field.encode_name for field in kind.fields]
    for name in given:
        if name not in known:
            hint = f"It knows {', '.join(known)}." if known else f"It takes no {what}s."
            raise UsageError(f"This request has no {what} {name[:_NAME_SHOWN]!r}, so nothing was done.", hint)
