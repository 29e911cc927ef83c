"""Routes for files: list, store, fetch in whole or in part, and remove them."""

from __future__ import annotations

import math
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime
from email.utils import format_datetime
from functools import partial
from typing import Final
from urllib.parse import quote

from msgspec import Struct
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from capsa.api import AsyncStoredFile, PutArguments
from capsa.api.results import File, Listing, RemovedFile, StoredFile
from capsa.core.files.names import as_stored_path
from capsa.errors import CapsaError, ChangedError, NotFoundError, SurpriseError, UsageError
from capsa.frontends.http.conditions import Conditions, Validators, wanted_range
from capsa.frontends.http.download_response import DownloadResponse
from capsa.frontends.http.operations import Call, Routes, as_json
from capsa.frontends.http.problems import problem
from capsa.frontends.http.strictness import CONDITIONS, conditions_of

_PIECE: Final = 256 * 1024
_SMALL_SIZE_MAX: Final = 256 * 1024
"""The size in bytes of the largest upload that is received without waiting for a share of the memory."""
LARGE_SIZE: Final = 1024 * 1024
"""The size in bytes from which free disk space is checked before an upload is received.

From this size on, curl sends `Expect: 100-continue`, and waits before it sends the content.
"""
_INLINE_TYPES: Final = ("image/", "video/", "audio/", "text/plain", "application/pdf")
"""The media types that a browser may display inline. Others are downloaded, since HTML and SVG can run scripts."""
_NO_PLAIN_NAME: Final = re.compile(r"[^A-Za-z0-9 ._()+-]")
_MEDIA_TYPE: Final = re.compile(r"[\w.+-]+/[\w.+-]+(?:; ?charset=[\w-]+)?", re.ASCII)
_SCRIPTABLE_TYPES: Final = ("image/svg",)
_REFUSED_FETCH_DESTINATIONS: Final = ("script", "style", "worker", "sharedworker", "serviceworker", "xslt")
"""The values of `Sec-Fetch-Dest` for which stored files are refused.

Stored files have the same origin as the web UI, so a browser would run them with the web UI's privileges.
"""
_STORED_POLICY: Final = "default-src 'none'; img-src 'self'; media-src 'self'; style-src 'unsafe-inline'"
_FILE: Final = "/api/v1/files/{key:path}"
_NOT_MODIFIED: Final = (304, "The file is still the one that the sender has.")


routes = Routes()


class Browse(Struct, frozen=True):
    """The filter and pagination for listing stored files."""

    prefix: str = ""
    """List only paths that begin with this prefix."""
    delimiter: str = ""
    """A separator such as `/`, at which longer paths are grouped into folders, as in S3."""
    after: str = ""
    """List only paths after this path. Pass the `next` of the previous response."""
    limit: int = 1000
    """The maximum number of entries."""
    at: str | None = None
    """The time or snapshot whose files to list; by default, the current files."""


class Which(Struct, frozen=True):
    """The options for fetching a file. By default, the newest version is sent."""

    version: str | None = None
    """The number or id of the version to fetch."""
    at: str | None = None
    """The time or snapshot whose version to fetch."""
    download: bool = False
    """Whether a browser should save the file instead of displaying it."""


class Keep(Struct, frozen=True):
    """The options for storing an uploaded file."""

    copies: int | None = None
    """The number of copies on other nodes. By default, a new version has at least as many as the previous version."""
    retain: str | None = None
    """A duration or a day, as for `--retain`, until which the file cannot be removed."""
    private: bool | None = None
    """Whether to encrypt the file with its own key, without deduplication; by default, as for the previous version."""
    wait: bool = True
    """Whether to wait for the remote copies.

    If so, nothing is stored unless another computer accepts a copy, or the network has no other computer.
    """
    modified: datetime | None = None
    """The modification time to record for the file; by default, the current time."""

    @property
    def options(self) -> PutArguments:
        """Convert these options to arguments for the client's `put`, which adds a version if the content differs."""
        options: PutArguments = {"new_version": True, "wait": self.wait, "needs_holder": self.wait}
        if self.private is not None:
            options["private"] = self.private
        if self.copies is not None:
            options["copies"] = self.copies
        if self.retain is not None:
            options["retain"] = self.retain
        return options


class Remove(Struct, frozen=True):
    """The options for removing a stored file or folder."""

    version: str | None = None
    """The number or id of the version to remove; by default, all versions."""
    recursive: bool = False
    """Whether to remove all files below the path."""


class Removed(Struct, frozen=True):
    """The files that a request has moved to the bin, from which they can be restored."""

    removed: tuple[RemovedFile, ...]


@routes.add("GET", "/api/v1/files", for_programs=True)
async def list_files(call: Call, query: Browse) -> Listing:
    """List files and folders in the order of their paths.

    A listing has up to 1,000 entries. If the response has `next`, pass its value as `after` to get the following
    entries.
    """
    return await call.files.browse(
        query.prefix, delimiter=query.delimiter, after=query.after, limit=query.limit, at=query.at
    )


@routes.add(
    "HEAD",
    _FILE,
    does="Tell the size, type and ETag of a file.",
    gives="*/*",
    headers=(*CONDITIONS, "If-Modified-Since"),
    also=(_NOT_MODIFIED,),
    for_programs=True,
)
@routes.add(
    "GET",
    _FILE,
    gives="*/*",
    headers=("Range", "If-Range", *CONDITIONS, "If-Modified-Since"),
    also=((206, "The part that was asked for."), _NOT_MODIFIED),
    for_programs=True,
)
async def get_file(call: Call, query: Which) -> Response:
    """Fetch a file, or a byte range of it.

    The `ETag` is the id of the version. Use it to detect changes: a file keeps the modification time that it was stored
    with, so a newer version may have an older time.
    """
    file = await call.files.look_up(call.stored_path, version=query.version, at=query.at)
    headers = _headers(file, call.request.app.state.clock.now(), download=query.download)
    conditions, current = conditions_of(call.request), _validators(file)
    if not conditions.is_expected(current):
        raise SurpriseError(call.stored_path)
    if conditions.is_known(current):
        return Response(status_code=304, headers={name: headers[name] for name in ("etag", "cache-control")})
    # Open the version that was looked up, since a newer version may be stored in the meantime.
    same = partial(call.files.open, call.stored_path, version=file.version if query.at is None else None, at=query.at)
    return await send_content(
        call.request,
        file.size,
        current,
        headers,
        partial(call.client.open, file.cap) if query.at and file.cap else same,
    )


@routes.add(
    "PUT",
    _FILE,
    returns=StoredFile,
    status=201,
    sends_file=True,
    headers=CONDITIONS,
    also=((200, "It was stored already, with these bytes."),),
    for_programs=True,
)
async def put_file(call: Call, query: Keep) -> Response:
    """Store a file, as a new version if the path has different content.

    The node responds once the reachable computers have their copies. **If no other computer accepts the file and its
    catalog entry, the status is 503, and nothing is stored.** This rule does not apply if the network has no other
    computer, if the file is to have no remote copies, or with `?wait=false`, which responds as soon as the file is
    safely stored on this computer.

    A body that is shorter than its announced length is not stored. With `Expect: 100-continue`, the node can refuse a
    file before you send it.
    """
    # If the header were ignored, the part would be stored as the whole file (RFC 9110, 14.5).
    if "content-range" in call.request.headers:
        raise UsageError("A file cannot be stored in parts like this.", "Send all of it, or see /api/v1/uploads.")
    await call.files.check_write(call.stored_path, query.options)
    # The preconditions are checked early, so that the client does not send the file in vain.
    expected = await check_conditions(call, call.stored_path, conditions_of(call.request))
    if (size := int(call.request.headers.get("content-length", 0))) >= LARGE_SIZE:
        await call.client.check_room(size)
    cut_off = partial(ChangedError, "The upload was cut off, and nothing was stored.", "Send the file again.")
    pieces = content_of(call.request, cut_off)
    is_small = "content-length" in call.request.headers and size <= _SMALL_SIZE_MAX
    stored = await call.files.write(
        call.stored_path,
        # A small file is passed as bytes, so that concurrent uploads can share one commit.
        b"".join([piece async for piece in pieces]) if is_small else pieces,
        modified=query.modified,
        expected=expected,
        **query.options,
    )
    response = as_json(stored, 200 if stored.unchanged else 201)
    response.headers.update({"etag": etag(stored.version), "location": f"/api/v1/files/{quote(stored.key)}"})
    return response


@routes.add("DELETE", _FILE, headers=CONDITIONS, for_programs=True)
async def remove_file(call: Call, query: Remove) -> Removed:
    """Move a file or a folder to the bin.

    If a folder contains a retained file, none of its files are removed. An empty path gets status 400.
    """
    # An empty path probably comes from an unset variable in a script, and must not remove all files.
    if not as_stored_path(call.stored_path):
        raise UsageError("This address names no file or folder, so nothing was removed.", "Give its path.")
    if query.recursive and query.version is not None:
        raise UsageError("A folder has no versions, so nothing was removed.", "Give version or recursive, not both.")
    expected = await check_conditions(call, call.stored_path, conditions_of(call.request))
    recursive = query.recursive and expected is None
    if query.recursive and not recursive:
        file = await _look_up(call, call.stored_path)
        if file is None or file.kind == "folder":
            raise UsageError("Conditional headers cannot be applied to a folder.", "Remove its files one by one.")
    removed = await call.files.remove(call.stored_path, version=query.version, recursive=recursive, expected=expected)
    return Removed(tuple(removed))


async def send_content(
    request: Request,
    size: int,
    current: Validators,
    headers: dict[str, str],
    open_file: Callable[[], Awaitable[AsyncStoredFile]],
) -> Response:
    """Return a response that streams a stored file, or the requested byte range of it.

    `size` and `headers` describe the whole file. The file is not opened for a `HEAD` request.
    """
    if request.headers.get("sec-fetch-dest") in _REFUSED_FETCH_DESTINATIONS:
        return problem(403, "A stored file cannot be embedded in a web page.", "Open it by itself.")
    wanted, status = range(size), 200
    # Ranges apply only to GET (RFC 9110, 14.2).
    part = wanted_range(request.headers, current, size) if request.method == "GET" else None
    if part is not None and not part:
        response = problem(416, "The file has no such part.", f"It has {size:,} bytes.")
        response.headers["content-range"] = f"bytes */{size}"
        return response
    if part is not None:
        wanted, status = part, 206
        headers["content-range"] = f"bytes {part.start}-{part.stop - 1}/{size}"
    headers["content-length"] = str(len(wanted))
    if request.method == "HEAD":
        return Response(status_code=status, headers=headers)
    stored = await open_file()
    return DownloadResponse(stored.pieces(wanted, _PIECE), status, headers)


async def check_conditions(call: Call, path: str, conditions: Conditions) -> Callable[[str | None], bool] | None:
    """Raise `SurpriseError` (status 412) unless a write's preconditions hold for a stored path.

    Returns a function that checks them again at commit time, given the current version's id, or None if there are no
    preconditions.
    """
    if not conditions:
        return None
    file = await _look_up(call, path)
    if not conditions.allow_change(None if file is None else _validators(file)):
        raise SurpriseError(path)

    def still_hold(version: str | None) -> bool:
        # Only the version's id is known here, and not its time, so the version must not have changed at all.
        if conditions.unmodified_since is not None:
            return version == (None if file is None else file.version)
        return conditions.allow_change(None if version is None else Validators(etag(version), 0))

    return still_hold


def etag(version: str) -> str:
    """Return the ETag of a version: its id, in quotes."""
    return f'"{version}"'


def _validators(file: File) -> Validators:
    return Validators(etag(file.version), math.floor(file.mtime.timestamp()))


async def _look_up(call: Call, path: str) -> File | None:
    with suppress(NotFoundError):
        return await call.files.current(path)
    return None


async def content_of(request: Request, cut_off: Callable[[], CapsaError]) -> AsyncIterator[bytes]:
    """Yield a request's body; raise an error made by `cut_off` if the client disconnects before its end."""
    try:
        async for piece in request.stream():
            yield piece
    except ClientDisconnect:
        raise cut_off() from None


def _headers(file: File, now: float, *, download: bool) -> dict[str, str]:
    return {
        **content_headers(file.key.rpartition("/")[2], file.media_type, download=download),
        "etag": etag(file.version),
        "last-modified": format_datetime(min(file.mtime, datetime.fromtimestamp(now, UTC)), usegmt=True),
    }


def content_headers(name: str, media_type: str, *, download: bool) -> dict[str, str]:
    """Return headers by which a browser shows or saves a stored file, and never runs it."""
    # The media type of a shared file comes from another member, and so cannot be trusted.
    if not _MEDIA_TYPE.fullmatch(media_type):
        media_type = "application/octet-stream"
    # Without a charset, browsers assume Windows-1252. They let a byte-order mark override this header.
    if media_type.startswith("text/") and "charset=" not in media_type:
        media_type += "; charset=utf-8"
    shown = media_type.startswith(_INLINE_TYPES) and not media_type.startswith(_SCRIPTABLE_TYPES) and not download
    # This ASCII name is for clients that ignore `filename*`, such as curl.
    plain = _NO_PLAIN_NAME.sub("_", name)
    names = f"filename=\"{plain}\"; filename*=UTF-8''{quote(name, safe='')}"
    return {
        "accept-ranges": "bytes",
        "cache-control": "private, no-cache",
        "content-disposition": f"{'inline' if shown else 'attachment'}; {names}",
        "content-security-policy": _STORED_POLICY + ("" if media_type == "application/pdf" else "; sandbox"),
        "content-type": media_type,
    }
