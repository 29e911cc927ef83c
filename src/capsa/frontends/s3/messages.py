"""The request and response types of the S3 server."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Collection, Mapping
from typing import Final
from urllib.parse import unquote_to_bytes

from msgspec import Struct, field
from starlette.types import Receive, Scope

from capsa.core.ids import Buffer
from capsa.frontends.s3.documents import DECLARATION, document, read_name
from capsa.frontends.s3.errors import S3Error

_PARAMETERS_MAX: Final = 100
_DIGITS_MAX: Final = 15


class Request:
    """An S3 request, parsed from an ASGI scope.

    The bucket and the key may be empty. Headers are decoded as Latin-1, and repeated headers are joined with commas.
    """

    def __init__(self, scope: Scope, receive: Receive, hosts: Collection[str]) -> None:
        """Parse the URL and headers. The bucket comes from the path, or from a subdomain of one of the `hosts`."""
        self.scope = scope
        self.method: str = scope["method"]
        self.raw_path: bytes = scope["raw_path"]
        self.receive = receive
        self.is_read = False
        """Whether the whole request body has been received."""
        self.signature = ""
        """The signature in the `Authorization` header; empty until it has been verified."""
        self.headers: dict[str, str] = {}
        for raw_name, raw_value in scope["headers"]:
            name, value = raw_name.decode("latin-1"), raw_value.strip().decode("latin-1")
            self.headers[name] = f"{self.headers[name]},{value}" if name in self.headers else value
        self.query = _parameters(scope["query_string"]) if scope["query_string"] else {}
        self.path = _decoded(self.raw_path)
        self.host = self.headers.get("host", "").partition(":")[0].lower()
        subdomain = bucket_in_host(self.host, hosts)
        self.is_virtual = bool(subdomain)
        name = read_name(f"{subdomain}{self.path}" if self.is_virtual else self.path[1:])
        self.bucket, _, self.key = name.partition("/")

    @property
    def name(self) -> str:
        """Return the full name of the requested object, as `BUCKET/KEY`."""
        return f"{self.bucket}/{self.key}"

    @property
    def may_have_body(self) -> bool:
        """Whether the headers announce a body, which may still turn out to be empty."""
        return self.headers.get("content-length", "0") != "0" or "transfer-encoding" in self.headers

    def number(self, parameter: str, default: int) -> int:
        """Return a query parameter as a non-negative integer, or the default if it is missing or empty."""
        return parse_number(self.query[parameter], parameter) if self.query.get(parameter) else default


class Response(Struct):
    """An HTTP response of the S3 server."""

    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)
    body: Buffer = b""
    pieces: AsyncGenerator[Buffer] | None = None
    """The rest of the content, which is streamed after `body`; None if `body` is complete."""


def xml_response(name: str, *content: str, headers: Mapping[str, str] | None = None) -> Response:
    """Return a 200 response whose body is an XML document with the given root element and content."""
    return Response(200, {"content-type": "application/xml", **(headers or {})}, DECLARATION + document(name, *content))


def parse_number(text: str, what: str) -> int:
    """Parse a non-negative integer, or raise `InvalidArgument`. `what` names the value in the error message."""
    if not (text.isascii() and text.isdecimal() and len(text) <= _DIGITS_MAX):
        raise S3Error("InvalidArgument", f"{what} is not a whole number.")
    return int(text)


def bucket_in_host(header: str, hosts: Collection[str]) -> str:
    """Return what a `Host` header has in front of the longest of the `hosts` with which it ends; empty if nothing."""
    if (host := header.partition(":")[0].lower()) in hosts:
        return ""
    return min((host.removesuffix(f".{one}") for one in hosts if host.endswith(f".{one}")), key=len, default="")


def _parameters(query: bytes) -> dict[str, str]:
    pairs = [pair.replace(b"+", b" ").partition(b"=") for pair in query.split(b"&", _PARAMETERS_MAX) if pair]
    parameters = {_decoded(name): _decoded(value) for name, _, value in pairs}
    if not len(parameters) == len(pairs) <= _PARAMETERS_MAX:
        raise S3Error("InvalidArgument", "A parameter is given twice, or there are too many.")
    return parameters


def _decoded(raw: bytes) -> str:
    try:
        return unquote_to_bytes(raw).decode()
    except UnicodeDecodeError:
        raise S3Error("InvalidURI", "Couldn't parse the specified URI.") from None
