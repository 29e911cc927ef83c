"""Read a request of WebDAV: its paths, its times and its checksums."""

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
    """A refusal with its status, and maybe the name of the `condition` of RFC 4918 that failed."""

    def __init__(self, status: int, message: str, hint: str = "", *, condition: str = "") -> None:
        super().__init__(message, hint)
        self.status = status
        self.condition = condition


def cut_off() -> DavError:
    """Return the error for a request whose client left."""
    return DavError(400, "The request was cut off, and nothing was stored.")


def path_of(raw: bytes) -> bytes:
    """Return the path in a URL without slashes at its ends: a folder is found with one, and without."""
    parts = [unquote_to_bytes(part) for part in raw.split(b"/") if part]
    if any(part in (b".", b"..") or b"/" in part or b"\0" in part for part in parts):
        raise DavError(400, "This path has a part that no file can be called.")
    if len(path := b"/".join(parts)) > 4 * PATH_SIZE_MAX:  # its normal form may be shorter
        raise DavError(414, f"A path can have {PATH_SIZE_MAX:,} bytes.")
    return path


def href_of(path: bytes) -> str:
    """Return a path as it stands in an answer, without a folder's slash."""
    return "/" + quote(path) if path else ""


def destination_of(request: Request, hosts: Collection[str]) -> bytes:
    """Return the path that a copy or a move is to go to. Scheme and port do not count: a proxy may have others."""
    headers = request.headers
    try:
        url = urlsplit(headers["destination"], allow_fragments=False)
        own = {urlsplit(f"//{headers.get(name, '')}").hostname for name in ("host", "x-forwarded-host")}
    except (KeyError, ValueError):
        raise DavError(400, "This request has no Destination that can be read.") from None
    if url.hostname and url.hostname not in own and url.hostname not in hosts:
        raise DavError(502, "The Destination is another server.", "http_hosts in capsa.toml allows other names.")
    return path_in(headers["destination"])


def path_in(url: str) -> bytes:
    """Return the path of a URL in a header. Programs leave `?` and `#` in names as they are."""
    return path_of(_ORIGIN.sub("", url, count=1).encode("latin-1"))


def seconds_of(request: Request) -> int:
    """Return how long a lock is to last; 0 if the request leaves that open."""
    return int(found[1]) if (found := _TIMEOUT.match(request.headers.get("timeout", ""))) else 0


def choice_of(request: Request, header: str, *allowed: str) -> str:
    """Return a header in lower case, which must be one of those `allowed`; the first is its default."""
    if (value := request.headers.get(header, allowed[0]).strip().lower()) not in allowed:
        raise DavError(400, f"The header {header} can be {' or '.join(allowed)} here.")
    return value


def parse_time(text: str) -> int | None:
    """Return the nanoseconds since 1970 that seconds or a date of HTTP stand for; None if it is neither."""
    if found := _UNIX_TIME.fullmatch(text.strip()):
        return nearest_mtime(int(found[1] + (found[2] or "").ljust(9, "0")))
    return None if (date := parse_date(text)) is None else nearest_mtime(date * 10**9)


def mtime_of(request: Request) -> int | None:
    """Return the time that a new file is to keep, as ownCloud's clients send it."""
    if (text := request.headers.get("x-oc-mtime")) is None:
        return None
    if (mtime_ns := parse_time(text)) is None:
        raise DavError(400, "X-OC-Mtime has no time.", "Give the seconds since 1970.")
    return mtime_ns


class Promise:
    """What the headers of an upload say of its bytes: Finder's length, and the checksums of others."""

    def __init__(self, request: Request) -> None:
        headers, self._size = request.headers, 0
        length = headers.get("x-expected-entity-length") or headers.get("content-length") or ""
        self.length = int(length) if length.isascii() and length.isdecimal() and len(length) < 20 else None
        kind, _, value = headers.get("oc-checksum", "").lower().partition(":")
        named = [(kind, value)] if kind in ("md5", "sha1", "sha256") else []
        named += [("md5", headers["content-md5"])] if "content-md5" in headers else []
        self._sums = [(hashlib.new(kind, usedforsecurity=False), value) for kind, value in named]

    def observe(self, data: Buffer) -> None:
        """Add the next bytes."""
        self._size += len(data)
        for running, _ in self._sums:
            running.update(data)

    def check(self) -> None:
        """Raise unless all bytes were as promised."""
        if self.length not in (None, self._size):
            raise DavError(400, f"{self._size:,} of {self.length:,} bytes arrived, so nothing was stored.")
        for running, value in self._sums:
            if value not in (running.hexdigest(), b64encode(running.digest()).decode()):
                raise DavError(400, "The file does not match its checksum, so nothing was stored.")
