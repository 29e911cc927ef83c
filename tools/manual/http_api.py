"""The reference of HTTP requests, from the routes, their docstrings and the OpenAPI description."""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import cache
from typing import Any, Final, TypeAlias

import msgspec

from capsa.frontends.http.app import OPERATIONS
from capsa.frontends.http.openapi import describe_api
from capsa.frontends.http.operations import Nothing, Operation
from tools.manual.definitions import describe, fields
from tools.manual.links import slug
from tools.manual.markup import after_summary, blocks, from_docstring, paragraph, table

Schema: TypeAlias = Mapping[str, Any]
_DETAILS_PAGE: Final = "http-requests.md"


def index() -> str:
    """Return a table with a row for each request."""
    rows = [
        (f"[`{_title(operation)}`]({_DETAILS_PAGE}#{slug(_title(operation))})", from_docstring(operation.does))
        for operation in OPERATIONS
    ]
    return table(("Request", "What it does"), rows)


def requests() -> str:
    """Return a section for each request."""
    return blocks(*map(_request, OPERATIONS))


@cache
def _openapi() -> Schema:
    return describe_api(OPERATIONS)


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
    meanings = {field.name: field.description for field in fields(struct)}
    rows = []
    for name, encoded in zip(struct.__struct_fields__, struct.__struct_encode_fields__, strict=True):
        field = schema["properties"][encoded]
        default = f"`{json.dumps(field['default'])}`" if "default" in field else ""
        rows.append(
            (f"`{encoded}`", _type(field), "required" if encoded in schema["required"] else default, meanings[name])
        )
    return blocks(f"**{title}.** {describe(struct)}".strip(), table(("Name", "Type", "Default", "Meaning"), rows))


def _resolve(schema: Schema) -> Schema:
    """Return the schema that a reference names, or the schema itself if it is no reference."""
    components: Mapping[str, Schema] = _openapi()["components"]["schemas"]
    return components[schema["$ref"].rpartition("/")[2]] if "$ref" in schema else schema


def _type(schema: Schema) -> str:
    """Describe a JSON type in words, with its range."""
    schema = _resolve(schema)
    if "anyOf" in schema:
        return " or ".join(map(_type, schema["anyOf"]))
    if "enum" in schema:
        return " or ".join(f"`{json.dumps(value)}`" for value in schema["enum"])
    if schema.get("items"):
        return f"list of {_type(schema['items'])}"
    bounds = [f"{word} {schema[key]:,}" for word, key in (("from", "minimum"), ("up to", "maximum")) if key in schema]
    return " ".join([schema.get("format") or schema.get("type", "any"), *bounds])


def _response(operation: Operation, content: Schema) -> str:
    text = f"**Response.** Status {operation.status}"
    for media_type, body in content.items():
        text += f", with {_field_names(body['schema'])}" if "schema" in body else f", as `{media_type}`"
    return paragraph(" ".join([f"{text}.", *(f"Status {status}: {meaning}" for status, meaning in operation.also)]))


def _field_names(schema: Schema) -> str:
    """List the fields of a JSON object, each with the names of its own fields."""
    return ", ".join(f"`{name}{_shape(field)}`" for name, field in _resolve(schema)["properties"].items())


def _shape(schema: Schema) -> str:
    """Return `[]` for a list and `{a, b}` for an object, as in the reference of the command line."""
    schema = _resolve(schema)
    if "anyOf" in schema:
        return max(map(_shape, schema["anyOf"]), key=len)
    if schema.get("items"):
        return f"[{_shape(schema['items'])}]"
    return f"{{{', '.join(schema['properties'])}}}" if "properties" in schema else ""
