"""The reference of the public HTTP requests, from the routes, their docstrings and the OpenAPI description."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from functools import cache
from typing import Any, Final, TypeAlias, get_args

import msgspec

from capsa.frontends.http.app import PUBLIC_OPERATIONS
from capsa.frontends.http.openapi import describe_api
from capsa.frontends.http.operations import Nothing, Operation
from capsa.frontends.http.problems import Problem
from tools.manual.definitions import describe, fields
from tools.manual.links import slug
from tools.manual.markup import after_summary, blocks, from_docstring, paragraph, table

Schema: TypeAlias = Mapping[str, Any]
_DETAILS_PAGE: Final = "http-requests.md"


def index() -> str:
    """Return a table with a row for each request."""
    rows = [
        (f"[`{_title(operation)}`]({_DETAILS_PAGE}#{slug(_title(operation))})", from_docstring(operation.does))
        for operation in PUBLIC_OPERATIONS
    ]
    return table(("Request", "What it does"), rows)


def requests() -> str:
    """Return a section for each request."""
    return blocks(*map(_request, PUBLIC_OPERATIONS))


def response_objects() -> str:
    """Return a section for each JSON object that occurs in responses, in alphabetical order."""
    structs = _response_structs()
    return blocks(*(_response_object(structs[name]) for name in sorted(structs, key=str.lower)))


@cache
def _openapi() -> Schema:
    return describe_api(PUBLIC_OPERATIONS)


def _path(operation: Operation) -> str:
    return operation.path.replace(":path", "")


def _title(operation: Operation) -> str:
    return f"{operation.method} {_path(operation)}"


def _request(operation: Operation) -> str:
    described = _openapi()["paths"][_path(operation)][operation.method.lower()]
    headers = [(f"`{each['name']}`", each["description"]) for each in described["parameters"] if each["in"] == "header"]
    return blocks(
        f"## {_title(operation)}",
        paragraph(f"{from_docstring(operation.does)} {_access(operation)}"),
        after_summary(describe(operation.handler)),
        _inputs("Query", operation.query),
        _inputs("Body", operation.takes),
        table(("Header", "Meaning"), headers),
        _response(operation, described["responses"][str(operation.status)]["content"]),
    )


def _access(operation: Operation) -> str:
    if operation.open:
        return "This request needs no token."
    if operation.local:
        return "This request is allowed [only at this computer](http.md#only-at-this-computer)."
    return "This request also accepts an [access key](http.md#access-keys)." if operation.for_programs else ""


def _inputs(title: str, struct: type[msgspec.Struct]) -> str:
    """Describe the query parameters or the JSON body of a request."""
    if struct is Nothing:
        return ""
    schema = msgspec.json.schema(struct)["$defs"][struct.__name__]
    rows = []
    for name, meaning in _meanings(struct).items():
        field = schema["properties"][name]
        default = f"`{json.dumps(field['default'])}`" if "default" in field else ""
        rows.append((f"`{name}`", _type(field), "required" if name in schema["required"] else default, meaning))
    return blocks(f"**{title}.** {describe(struct)}".strip(), table(("Name", "Type", "Default", "Meaning"), rows))


def _type(schema: Schema) -> str:
    """Describe a JSON type in words, with its range. A response object is linked to its section."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return f"[{name}](#{slug(name)})" if name in _response_structs() else _type(_named_schema(name))
    if "anyOf" in schema:
        return " or ".join(sorted(map(_type, schema["anyOf"]), key=lambda text: text == "null"))
    if "enum" in schema:
        return " or ".join(f"`{json.dumps(value)}`" for value in schema["enum"])
    if schema.get("items"):
        return f"list of {_type(schema['items'])}"
    if schema.get("additionalProperties"):
        return f"map to {_type(schema['additionalProperties'])}"
    bounds = [f"{word} {schema[key]:,}" for word, key in (("from", "minimum"), ("up to", "maximum")) if key in schema]
    return " ".join([schema.get("format") or schema.get("type", "any"), *bounds])


def _named_schema(name: str) -> Schema:
    components: Mapping[str, Schema] = _openapi()["components"]["schemas"]
    return components[name]


def _response(operation: Operation, content: Schema) -> str:
    text = f"**Response.** Status {operation.status}"
    for media_type, body in content.items():
        text += f", with the object {_type(body['schema'])}" if "schema" in body else f", as `{media_type}`"
    return paragraph(" ".join([f"{text}.", *(f"Status {status}: {meaning}" for status, meaning in operation.also)]))


@cache
def _response_structs() -> Mapping[str, type[msgspec.Struct]]:
    """Return the structs that a response or an error can contain at any depth, by the names of their schemas."""
    found: dict[str, type[msgspec.Struct]] = {}
    pending: list[object] = [Problem, *(operation.returns for operation in PUBLIC_OPERATIONS)]
    while pending:
        annotation = pending.pop()
        pending += get_args(annotation)
        if isinstance(annotation, type) and issubclass(annotation, msgspec.Struct) and annotation not in found.values():
            found[annotation.__name__] = annotation
            pending += (field.type for field in msgspec.structs.fields(annotation))
    return found


def _response_object(struct: type[msgspec.Struct]) -> str:
    properties = _named_schema(struct.__name__)["properties"]
    rows = [(f"`{name}`", _type(properties[name]), meaning) for name, meaning in _meanings(struct).items()]
    return blocks(f"### {struct.__name__}", describe(struct), table(("Field", "Type", "Meaning"), rows))


def _meanings(struct: type[msgspec.Struct]) -> dict[str, str]:
    """Return the docstring of each field by its name in JSON. The OpenAPI description lacks these docstrings."""
    docstrings = {field.name: re.sub(r"\bNone\b", "null", field.description) for field in fields(struct)}
    return {field.encode_name: docstrings[field.name] for field in msgspec.structs.fields(struct)}
