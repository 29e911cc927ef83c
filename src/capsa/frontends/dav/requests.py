"""Parsing of the paths, times and checksums in a WebDAV request's URL and headers."""

from __future__ import annotations

import hashlib
import re
from base64 import b64encode
from collections.abc import Collection
from typing import Final
from urllib.parse import quote, unquote_to_bytes, urlsplit

from starlette.requests import Request

from capsa.core.files.names import PATH_SIZE_MAX
from capsa.core.files.pages import nearest_mtime
from capsa.core.ids import Buffer
from capsa.errors import CapsaError
from capsa.frontends.http.conditions import parse_date

_ORIGIN: Final = re.compile(r"\A(?:[A-Za-z][A-Za-z0-9+.-]*:)?//[^/]*")
_TIMEOUT: Final = re.compile(r"\s*second-([0-9]{1,10})(?![0-9])", re.IGNORECASE)
_UNIX_TIME: Final = re.compile(r"(-?[0-9]{1,12})(?:\.([0-9]{0,9})[0-9]*)?")


class DavError(CapsaError):
    """An error that becomes a WebDAV response with an HTTP status. `condition` may name a precondition of RFC 4918."""

    def __init__(self, status: int, message: str, hint: str = "", *, condition: str = "") -> None:
        super().__init__(message, hint)
        self.status = status
        self.condition = condition


def cut_off() -> DavError:
    """Return the error for a client that disconnected before it had sent the whole request."""
    return DavError(400, "The request was cut off, and nothing was stored.")


def path_of(raw: bytes) -> bytes:
    """Percent-decode and validate a URL path, and return it without leading or trailing slashes."""
    parts = [unquote_to_bytes(part) for part in raw.split(b"/") if part]
    if any(part in (b".", b"..") or b"/" in part or b"\0" in part for part in parts):
        raise DavError(400, "This path has a part that no file can be called.")
    # This limit is generous, because Unicode normalisation may still shorten the path.
    if len(path := b"/".join(parts)) > 4 * PATH_SIZE_MAX:
        raise DavError(414, f"A path can have {PATH_SIZE_MAX:,} bytes.")
    return path


def href_of(path: bytes) -> str:
    """Percent-encode a path for the `href` element of a response, without a trailing slash."""
    return "/" + quote(path) if path else ""


def destination_of(request: Request, hosts: Collection[str]) -> bytes:
    """Return the path in the `Destination` header of a copy or move; raise a 502 error if it names another host.

    The scheme and the port are ignored, because a reverse proxy may use different ones.
    """
    headers = request.headers
    try:
        url = urlsplit(headers["destination"], allow_fragments=False)
        own = {urlsplit(f"//{headers.get(name, '')}").hostname for name in ("host", "x-forwarded-host")}
    except KeyError, ValueError:
        raise DavError(400, "This request has no Destination that can be read.") from None
    if url.hostname and url.hostname not in own and url.hostname not in hosts:
        raise DavError(502, "The Destination is another server.", "http_hosts in capsa.toml allows other names.")
    return path_in(headers["destination"])


def path_in(url: str) -> bytes:
    """Return the decoded path of a URL in a header.

    `?` and `#` count as part of it, since clients do not escape them.
    """
    return path_of(_ORIGIN.sub("", url, count=1).encode("latin-1"))


def lock_timeout_of(request: Request) -> int:
    """Return the lock duration in seconds that the `Timeout` header requests, or 0 if it gives none."""
    return int(found[1]) if (found := _TIMEOUT.match(request.headers.get("timeout", ""))) else 0


def choice_of(request: Request, header: str, *allowed: str) -> str:
    """Return a header's value in lower case, or raise a 400 error if it is not allowed.

    The first allowed value is the default.
    """
    if (value := request.headers.get(header, allowed[0]).strip().lower()) not in allowed:
        raise DavError(400, f"The header {header} can be {' or '.join(allowed)} here.")
    return value


def parse_time(text: str) -> int | None:
    """Parse Unix seconds or an HTTP date into Unix nanoseconds; return None if the text is neither."""
    if found := _UNIX_TIME.fullmatch(text.strip()):
        return nearest_mtime(int(found[1] + (found[2] or "").ljust(9, "0")))
    return None if (date := parse_date(text)) is None else nearest_mtime(date * 10**9)


def mtime_of(request: Request) -> int | None:
    """Return the modification time in ownCloud's `X-OC-Mtime` header, in Unix nanoseconds; None without that header."""
    if (text := request.headers.get("x-oc-mtime")) is None:
        return None
    if (mtime_ns := parse_time(text)) is None:
        raise DavError(400, "X-OC-Mtime has no time.", "Give the seconds since 1970.")
    return mtime_ns


class UploadVerifier:
    """Verifies an upload's content against the length and the checksums that its headers announce."""

    def __init__(self, request: Request) -> None:
        headers, self._size = request.headers, 0
        length = headers.get("x-expected-entity-length") or headers.get("content-length") or ""
        self.length = int(length) if length.isascii() and length.isdecimal() and len(length) < 20 else None
        kind, _, value = headers.get("oc-checksum", "").lower().partition(":")
        named = [(kind, value)] if kind in ("md5", "sha1", "sha256") else []
        named += [("md5", headers["content-md5"])] if "content-md5" in headers else []
        self._sums = [(hashlib.new(kind, usedforsecurity=False), value) for kind, value in named]

    def observe(self, data: Buffer) -> None:
        """Add the next bytes of the upload to the running length and checksums."""
        self._size += len(data)
        for running, _ in self._sums:
            running.update(data)

    def check(self) -> None:
        """Raise a 400 error unless the received content has the announced length and checksums."""
        if self.length not in (None, self._size):
            raise DavError(400, f"{self._size:,} of {self.length:,} bytes arrived, so nothing was stored.")
        for running, value in self._sums:
            if value not in (running.hexdigest(), b64encode(running.digest()).decode()):
                raise DavError(400, "The file does not match its checksum, so nothing was stored.")
