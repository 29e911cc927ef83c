"""Many small files in one request: each put of its own would write and sync the catalog.

`POST /api/v1/files` with the list of files as one line of JSON, then their bytes, one after the other. In a browser:

    const list = files.map((file) => ({key: …, size: file.size, modified: new Date(file.lastModified)}));
    fetch("/api/v1/files", {method: "POST", body: new Blob([JSON.stringify(list), "\\n", ...files])});
"""

from __future__ import annotations

import asyncio
from datetime import datetime
from typing import Annotated, Final

from msgspec import Meta, Struct
from starlette.requests import ClientDisconnect, Request

from capsa.api import NewFile
from capsa.api.results import FailedFile, StoredFile
from capsa.errors import ChangedError, UsageError
from capsa.faces.http.files import Keep
from capsa.faces.http.operations import Call, Operation, TooLongError
from capsa.faces.http.problems import Problem, told_as
from capsa.faces.http.strictness import decode_strictly
from capsa.faces.http.uploads import uploads_of

FILES_MAX: Final = 1000
SIZE_MAX: Final = 8 * 1024 * 1024
"""Bytes of all files of a request."""
_LIST_MAX: Final = 2 * 1024 * 1024
_SILENCE_SECONDS: Final = 30.0
"""How long a request may keep its place without sending anything."""


class KeepSeveral(Keep, frozen=True):
    """How to store files, as for one. Without `wait`, they are done when they are safe on this computer."""

    wait: bool = False


class SmallFile(Struct, frozen=True):
    """A file whose bytes follow the list."""

    key: str
    size: Annotated[int, Meta(ge=0, le=SIZE_MAX)]
    modified: datetime | None = None


class Failure(Struct, frozen=True):
    """A file that was not stored, and why."""

    key: str
    problem: Problem


class Together(Struct, frozen=True):
    """What became of each file."""

    stored: tuple[StoredFile, ...]
    failed: tuple[Failure, ...]


async def put_several(call: Call) -> Together:
    """Store files that were sent together."""
    query: KeepSeveral = call.query
    async with uploads_of(call).together:
        files = _split(await _read(call.request))
        outcomes = await call.client.write_several(files, **query.options)
    failed = tuple(Failure(one.key, told_as(one.error)) for one in outcomes if isinstance(one, FailedFile))
    return Together(tuple(one for one in outcomes if isinstance(one, StoredFile)), failed)


async def _read(request: Request) -> bytearray:
    data = bytearray()
    try:
        async with asyncio.timeout(_SILENCE_SECONDS) as silence:
            async for piece in request.stream():
                data += piece
                if len(data) > _LIST_MAX + SIZE_MAX:
                    raise TooLongError(f"These files have more than {SIZE_MAX:,} bytes.", "Send fewer at once.")
                silence.reschedule(asyncio.get_running_loop().time() + _SILENCE_SECONDS)
    except (TimeoutError, ClientDisconnect):
        raise ChangedError("The files did not arrive, and none was stored.", "Send them again.") from None
    return data


def _split(data: bytearray) -> list[NewFile]:
    """Return the files that were sent."""
    end = data.find(b"\n")
    try:
        listed = decode_strictly(bytes(data[: max(end, 0)]), list[SmallFile])
    except ValueError as error:
        raise UsageError(f"The first line does not list the files: {error}.", "See the API's page.") from None
    if len(listed) > FILES_MAX:
        raise UsageError(f"These are more than {FILES_MAX:,} files.", "Send fewer at once.")
    if end + 1 + sum(file.size for file in listed) != len(data):
        raise UsageError("The files have other sizes than the list says.", "Send all bytes that it tells of.")
    files, start = [], end + 1
    for file in listed:
        files.append(NewFile(file.key, bytes(data[start : start + file.size]), file.modified))
        start += file.size
    return files


OPERATIONS: Final = (
    Operation(
        *("POST", "/api/v1/files", "Store small files.", put_several),
        query=KeepSeveral,
        returns=Together,
        sends_file=True,
    ),
)
