"""Generation of the HTTP API's OpenAPI 3.1 description from its registered operations."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from http import HTTPStatus
from typing import Any, Final

import msgspec

import capsa
from capsa.frontends.http.operations import Nothing, Operation
from capsa.frontends.http.problems import Problem

_PLACE: Final = re.compile(r"\{(\w+)(?::\w+)?\}")
_PREFIX: Final = "#/components/schemas/"
_PLACES: Final = {
    "id": "The id of an upload, an archive, a shared file or a snapshot.",
    "name": "The name of an album, or of an access key.",
    "key": "The path of a file; its slashes may be written as they are, or as `%2F`.",
}
_HEADERS: Final = {
    "Range": "The part to send, as `bytes=FIRST-LAST`. Of several, none is chosen: the whole file is sent.",
    "If-Match": "Proceed only if the newest version has one of these ETags.",
    "If-None-Match": "Proceed only if the newest version has none of these ETags; `*`: only if there is no file.",
    "If-Unmodified-Since": "Proceed only if the file's time is not later than this.",
    "If-Modified-Since": "Send the file only if its time is later than this.",
    "Upload-Complete": "`?1` if these are the last bytes.",
    "Upload-Offset": "The number of bytes that were sent before these.",
    "Upload-SHA256": (
        "The SHA-256 of the bytes so far, in hexadecimal. Needed to resume an upload that was found without a time."
    ),
    "If-Range": "Send the part only if the file still has this ETag, else the whole file.",
}
_ABOUT: Final = (
    "Everything but /healthz, /readyz and this description needs the token that `capsa web --token` prints. "
    "Errors are `application/problem+json`, with the sentences of the command line."
)


def describe_api(operations: Sequence[Operation]) -> dict[str, Any]:
    """Return the OpenAPI document of these operations."""
    types = {one: None for operation in operations for one in (operation.query, operation.takes, operation.returns)}
    described = [one for one in (Problem, *types) if one not in (None, Nothing)]
    references, schemas = msgspec.json.schema_components(described, ref_template=_PREFIX + "{name}")
    names = {one: reference["$ref"].removeprefix(_PREFIX) for one, reference in zip(described, references, strict=True)}
    for taken in {operation.takes for operation in operations} - {Nothing}:
        schemas[names[taken]]["additionalProperties"] = False
    paths: dict[str, dict[str, Any]] = {}
    for operation in operations:
        path = _PLACE.sub(r"{\1}", operation.path)
        paths.setdefault(path, {})[operation.method.lower()] = _describe(operation, names, schemas)
    queries = {names[operation.query] for operation in operations if operation.query is not Nothing}
    return {
        "openapi": "3.1.0",
        "info": {"title": "capsa", "version": capsa.__version__, "description": _ABOUT},
        "paths": paths,
        "security": [{"token": []}],
        "components": {
            "schemas": {name: schema for name, schema in schemas.items() if name not in queries},
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer"},
                "key": {"type": "http", "scheme": "basic"},
            },
        },
    }


def _describe(operation: Operation, names: Mapping[Any, str], schemas: Mapping[str, Any]) -> dict[str, Any]:
    query = schemas[names[operation.query]] if operation.query is not Nothing else {}
    entry: dict[str, Any] = {
        "operationId": operation.handler.__name__ + ("_head" if operation.method == "HEAD" else ""),
        "summary": operation.does,
        "parameters": [*_of_path(operation.path), *_of_query(query), *_of_headers(operation.headers)],
        "responses": _answers(operation, names),
    }
    if operation.sends_file:
        entry["requestBody"] = {"content": {"application/octet-stream": {}}}
    elif operation.takes is not Nothing:
        name = names[operation.takes]
        content = {"application/json": {"schema": {"$ref": _PREFIX + name}}}
        entry["requestBody"] = {"content": content, "required": bool(schemas[name].get("required"))}
    if operation.open:
        entry["security"] = []
    elif operation.local:
        entry["description"] = "Only for a browser that `capsa web` logged in on the node's computer; else 403."
    elif operation.for_programs:
        entry["security"] = [{"token": []}, {"key": []}]
    return entry


def _of_path(path: str) -> Iterable[dict[str, Any]]:
    for name in _PLACE.findall(path):
        about = _PLACES[name]
        yield {"name": name, "in": "path", "required": True, "description": about, "schema": {"type": "string"}}


def _of_query(described: Mapping[str, Any]) -> Iterable[dict[str, Any]]:
    for name, schema in described.get("properties", {}).items():
        yield {"name": name, "in": "query", "required": name in described["required"], "schema": schema}


def _of_headers(names: Iterable[str]) -> Iterable[dict[str, Any]]:
    for name in names:
        yield {"name": name, "in": "header", "description": _HEADERS[name], "schema": {"type": "string"}}


def _answers(operation: Operation, names: Mapping[Any, str]) -> dict[str, Any]:
    schema = {"schema": {"$ref": _PREFIX + names[operation.returns]}} if operation.returns else {}
    content: dict[str, Any] = {operation.gives: schema}
    problem = {"application/problem+json": {"schema": {"$ref": _PREFIX + names[Problem]}}}
    if operation.method == "HEAD":
        content, problem = {}, {}
    elif operation.status == 204:
        content = {}
    entry = {str(operation.status): {"description": HTTPStatus(operation.status).phrase, "content": content}}
    for status, meaning in operation.also:
        entry[str(status)] = {"description": meaning, "content": {} if status == 304 else content}
    for statuses, meaning in (("4XX", "Refused: the request cannot be granted."), ("5XX", "Failed, maybe for now.")):
        entry[statuses] = {"description": meaning, "content": problem}
    return entry
