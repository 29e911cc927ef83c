r"""Routes that store files: resumable uploads, batches of small files, and empty folders.

A browser uploads two or three files at a time, each in these steps:

1. It sends `POST /api/v1/uploads` with the file's path, size and time (`new Date(file.lastModified)`). The response has
   the upload's id and offset. The offset is 0, or the point at which the same file stopped earlier, even before a
   reload.
2. It repeats `PATCH /api/v1/uploads/ID` with `Upload-Offset` and `file.slice(offset, offset + 64 MiB)`. The last
   response has the field `stored`.
3. After a network error, `GET` returns the offset to continue at, and so does `Upload-Offset` in a 409 response. After
   a 404, the upload must start again, but data that is already stored is not stored twice.

A path and a size do not identify a file. Without a time, the response therefore has a new id with the earlier upload's
offset, and the first `PATCH` must prove with `Upload-SHA256` that the earlier bytes belong to its file.

The headers and errors follow draft-ietf-httpbis-resumable-upload-11. The client must give the size at the start.

Files below 1 MiB are sent in batches of up to 1,000 files and 8 MiB, because each request writes and syncs the catalog.
The body of `POST /api/v1/files` is one line of JSON that lists the files, followed by their contents:

    const list = files.map((file) => ({key: …, size: file.size, modified: new Date(file.lastModified)}));
    fetch("/api/v1/files", {method: "POST", body: new Blob([JSON.stringify(list), "\n", ...files])});
"""

from __future__ import annotations

import asyncio
from datetime import datetime
from functools import partial
from tempfile import TemporaryDirectory
from typing import Annotated, Final, cast

from msgspec import Meta, Struct, field
from msgspec.structs import replace
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from capsa.api import NewFile
from capsa.api.results import FailedFile, StoredFile
from capsa.core.files.names import check_new_path
from capsa.errors import CapsaError, ChangedError, RefusedError, UsageError
from capsa.frontends.http.operations import Call, Routes, TooLongError, as_json, is_from_web_ui
from capsa.frontends.http.problems import Problem, problem_of
from capsa.frontends.http.routes.files import Keep, check_conditions, content_of
from capsa.frontends.http.slots import client_of
from capsa.frontends.http.strictness import CONDITIONS, conditions_of, decode_strictly
from capsa.frontends.http.upload_sessions import WAITING_SECONDS, OffsetError, Upload, Uploads, UploadSpec

_DIGITS_MAX: Final = 15
_PROBLEMS: Final = "https://iana.org/assignments/http-problem-types#"

FILES_MAX: Final = 1000
SIZE_MAX: Final = 8 * 1024 * 1024
"""The maximum total size of the files in one batch upload, in bytes."""
_LIST_MAX: Final = 2 * 1024 * 1024
_SILENCE_SECONDS: Final = 30.0
"""The idle timeout of a batch upload, which occupies one of a few slots while it is being received."""

routes = Routes()


class NewUpload(Keep, frozen=True, kw_only=True):
    """A request to start a resumable upload."""

    key: str
    """The stored path for the file."""
    size: Annotated[int, Meta(ge=0, lt=10**_DIGITS_MAX)]
    """The file's size in bytes."""
    wait: bool = False
    """Whether to wait for the remote copies. Otherwise the upload is done once the file is stored on this computer."""


class UploadState(Struct, frozen=True):
    """The progress of a resumable upload."""

    id: str
    key: str
    size: int
    offset: int
    """The byte offset at which the upload continues."""
    modified: datetime | None = None
    stored: StoredFile | None = None
    """The stored file once the upload is complete; until then, null."""


class UploadList(Struct, frozen=True):
    """The uploads that are not complete."""

    uploads: tuple[UploadState, ...]


class WrongOffset(Problem, frozen=True):
    """The error response to upload data that was sent at the wrong offset. It gives the expected offset."""

    expected: int = field(default=0, name="expected-offset")
    provided: int = field(default=0, name="provided-offset")


class NewFolder(Struct, frozen=True):
    """A request to create an empty folder."""

    key: str
    """The stored path for the folder."""


@routes.add("POST", "/api/v1/folders", status=201)
async def make_folder(call: Call, body: NewFolder) -> StoredFile:
    """Make an empty folder."""
    await call.files.check_write(path := check_new_path(body.key), {})
    folder = await asyncio.to_thread(TemporaryDirectory, prefix="capsa-")
    try:
        async for outcome in call.client.put_folder(folder.name, path, wait=False):
            if isinstance(outcome, FailedFile):
                raise outcome.error
            if isinstance(outcome, StoredFile):
                return outcome
    finally:
        await asyncio.to_thread(folder.cleanup)
    raise RefusedError(f"The folder {path} cannot be made.", "Choose another name.")


@routes.add("GET", "/api/v1/uploads")
async def list_uploads(call: Call) -> UploadList:
    """List unfinished uploads."""
    return UploadList(tuple(_state(upload) for upload in uploads_of(call)))


@routes.add("POST", "/api/v1/uploads", returns=UploadState, status=201, headers=CONDITIONS)
async def begin_upload(call: Call, body: NewUpload) -> Response:
    """Start a resumable upload, or find it again if you repeat the request within an hour.

    If you leave out `modified`, the node cannot know whether an earlier upload with the same path and size was the same
    file, so the response has a new `id`. If the earlier upload is idle, the response also has its `offset`, and you
    have three options:

    - Continue the earlier `id` at that offset.
    - Continue the new `id` at that offset, with the hash of the bytes so far in the header `Upload-SHA256`. The earlier
      `id` then becomes invalid. If the header is missing or the hash differs, the status is 409.
    - Start the new `id` at offset 0. The two uploads continue independently.
    """
    wanted = UploadSpec(check_new_path(body.key), body.size, body.modified, conditions_of(call.request))
    await call.files.check_write(wanted.path, body.options)
    expected = await check_conditions(call, wanted.path, wanted.conditions)
    upload = uploads_of(call).begin(wanted, body.options, expected)
    return _answer(upload, 201, uploads_of(call).offer(upload))


@routes.add("GET", "/api/v1/uploads/{id}", returns=UploadState)
async def get_upload(call: Call) -> Response:
    """Return the progress of an upload, or its error if it has failed."""
    return _answer(_find(call), 200)


@routes.add(
    "PATCH",
    "/api/v1/uploads/{id}",
    returns=UploadState,
    sends_file=True,
    headers=("Upload-Offset", "Upload-Complete", "Upload-SHA256"),
)
async def append_to_upload(call: Call) -> Response:
    """Append bytes to an upload.

    If the status is 409, continue at the `Upload-Offset` of that response. The response to the last bytes has the field
    `stored`.
    """
    upload = _find(call)
    offset = call.request.headers.get("upload-offset", "")
    if not (offset.isascii() and offset.isdecimal() and len(offset) <= _DIGITS_MAX):
        raise UsageError("The position of this data in the upload is missing.", "Send the header Upload-Offset.")
    if call.request.headers.get("upload-complete", "?0") not in ("?0", "?1"):
        raise UsageError("The header Upload-Complete cannot be understood.", "Write ?1 or ?0.")
    if (sha256 := call.request.headers.get("upload-sha256")) is not None:
        upload = uploads_of(call).take_over(upload, int(offset), sha256)
    broken = partial(ChangedError, "The connection broke.", "Ask for the upload's offset, and resume from there.")
    try:
        await uploads_of(call).append(
            upload, int(offset), content_of(call.request, broken), client_of(call.request.scope)
        )
    except OffsetError as error:
        problem = WrongOffset(
            error.message,
            409,
            error.hint,
            error.kind,
            True,
            f"{_PROBLEMS}mismatching-upload-offset",
            expected=error.offset,
            provided=error.wrong,
        )
        response = as_json(problem, 409, "application/problem+json")
        response.headers.update(_headers(upload))
        return response
    if call.request.headers.get("upload-complete") == "?1" and upload.offset < upload.wanted.size:
        upload.end(UsageError(f"{upload.wanted.path} ended early, and is not stored.", "Begin again with its size."))
    return _answer(upload, 200)


@routes.add("DELETE", "/api/v1/uploads/{id}", status=204)
async def end_upload(call: Call) -> Response:
    """Cancel an upload."""
    uploads_of(call).forget(_find(call).id)
    return Response(status_code=204)


def uploads_of(call: Call) -> Uploads:
    """Return the server's registry of resumable uploads."""
    return cast(Uploads, call.request.app.state.uploads)


def _find(call: Call) -> Upload:
    return uploads_of(call).find(str(call.request.path_params["id"]))


def _state(upload: Upload) -> UploadState:
    wanted, stored = upload.wanted, upload.outcome if isinstance(upload.outcome, StoredFile) else None
    return UploadState(upload.id, wanted.path, wanted.size, upload.offset, wanted.modified, stored)


def _headers(upload: Upload) -> dict[str, str]:
    return {
        "cache-control": "no-store",
        "location": f"/api/v1/uploads/{upload.id}",
        "upload-complete": "?1" if isinstance(upload.outcome, StoredFile) else "?0",
        "upload-length": str(upload.wanted.size),
        "upload-limit": f"max-age={WAITING_SECONDS:.0f}",
        "upload-offset": str(upload.offset),
    }


def _answer(upload: Upload, status: int, offset: int | None = None) -> Response:
    if isinstance(upload.outcome, CapsaError):
        raise upload.outcome
    state = _state(upload) if offset is None else replace(_state(upload), offset=offset)
    response = as_json(state, status)
    response.headers.update({**_headers(upload), "upload-offset": str(state.offset)})
    return response


class KeepSeveral(Keep, frozen=True):
    """The options for storing a batch of small files."""

    wait: bool = False
    """Whether to wait for the remote copies.

    Otherwise the response comes once the files are stored on this computer.
    """


class SmallFile(Struct, frozen=True):
    """One file in the JSON list that precedes the contents in a batch upload."""

    key: str
    size: Annotated[int, Meta(ge=0, le=SIZE_MAX)]
    modified: datetime | None = None


class Failure(Struct, frozen=True):
    """A file that was not stored, and why."""

    key: str
    problem: Problem


class Together(Struct, frozen=True):
    """The result of a batch upload: the files that were stored, and the files that failed."""

    stored: tuple[StoredFile, ...]
    failed: tuple[Failure, ...]


@routes.add("POST", "/api/v1/files", sends_file=True, for_programs=True)
async def put_several(call: Call, query: KeepSeveral) -> Together:
    """Store up to 1,000 files with a total of up to 8 MiB.

    The body is one line `[{"key": …, "size": …}, …]`, followed by the files' contents.
    """
    async with uploads_of(call).held_batches.holding(client_of(call.request.scope)):
        files = _split(await _read(call.request))
        async with uploads_of(call).batches:
            outcomes = await call.files.write_several(files, **query.options)
    plain = is_from_web_ui(call.request)
    failed = tuple(
        Failure(one.key, problem_of(one.error, plain=plain)) for one in outcomes if isinstance(one, FailedFile)
    )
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
    except TimeoutError, ClientDisconnect:
        raise ChangedError("The files did not arrive, and none was stored.", "Send them again.") from None
    return data


def _split(data: bytearray) -> list[NewFile]:
    """Split the body of a batch upload into its files, according to the JSON list in its first line."""
    end = data.find(b"\n")
    try:
        listed = decode_strictly(bytes(data[: max(end, 0)]), list[SmallFile])
    except ValueError as error:
        raise UsageError(
            f"The first line does not list the files: {error}.", "See the HTTP API reference in the manual."
        ) from None
    if len(listed) > FILES_MAX:
        raise UsageError(f"These are more than {FILES_MAX:,} files.", "Send fewer at once.")
    if end + 1 + sum(file.size for file in listed) != len(data):
        raise UsageError(
            "The files have other sizes than the list says.", "Send exactly the bytes that the list announces."
        )
    files, start = [], end + 1
    for file in listed:
        files.append(NewFile(file.key, bytes(data[start : start + file.size]), file.modified))
        start += file.size
    return files
