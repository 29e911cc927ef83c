"""Uploads that go on where the connection broke.

How a browser stores a file: `POST /api/v1/uploads` with its key, size and time (`new Date(file.lastModified)`), which
answers with the upload's id and offset: 0, or where the same file stopped before, also after a reload. Then `PATCH
/api/v1/uploads/ID` with `Upload-Offset` and `file.slice(offset, offset + 64 MiB)`, again and again; the answer to the
last one says `stored`. After an error of the network, `GET` says where to go on; a 409 says so, too, in
`Upload-Offset`. After a 404 begin anew: what is stored already is not stored twice. Send two or three files at once.

Key and size alone do not tell a file from another. Without a time, the answer has a new id and the offset of the
earlier upload, and the first `PATCH` from there proves by `Upload-SHA256` that the bytes before it are its file's.

Files of less than 1 MiB go together, up to 1,000 and 8 MiB at once, as `together` says: a request for each takes as
long as for a hundred.

Headers and problems are those of draft-ietf-httpbis-resumable-upload-11. The client tells the size at the beginning.
"""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Final, cast

from msgspec import Meta, Struct, field
from msgspec.structs import replace
from starlette.responses import Response

from capsa.api.results import StoredFile
from capsa.core.files.names import check_new_key
from capsa.errors import CapsaError, ChangedError, UsageError
from capsa.faces.http.conditions import conditions_of
from capsa.faces.http.files import Keep, check_conditions, content_of
from capsa.faces.http.operations import Call, Operation, as_json
from capsa.faces.http.problems import Problem
from capsa.faces.http.strictness import CONDITIONS
from capsa.faces.http.unfinished import WAITING_SECONDS, OffsetError, Upload, Uploads, Wanted

_DIGITS_MAX: Final = 15
_PROBLEMS: Final = "https://iana.org/assignments/http-problem-types#"


class NewUpload(Keep, frozen=True, kw_only=True):
    """A file to upload, of `size` bytes. Without `wait`, it is done when it is safe on this computer."""

    key: str
    size: Annotated[int, Meta(ge=0, lt=10**_DIGITS_MAX)]
    wait: bool = False


class UploadState(Struct, frozen=True):
    """An upload: `offset` is where to go on, `stored` is set when all is done."""

    id: str
    key: str
    size: int
    offset: int
    modified: datetime | None = None
    stored: StoredFile | None = None


class UploadList(Struct, frozen=True):
    """The uploads that are not complete."""

    uploads: tuple[UploadState, ...]


class WrongOffset(Problem, frozen=True):
    """An upload goes on at another byte."""

    expected: int = field(default=0, name="expected-offset")
    provided: int = field(default=0, name="provided-offset")


async def list_uploads(call: Call) -> UploadList:
    """Return the uploads under way."""
    return UploadList(tuple(_state(upload) for upload in uploads_of(call)))


async def begin_upload(call: Call) -> Response:
    """Begin an upload, or find the one of the same file that was begun before."""
    new: NewUpload = call.body
    wanted = Wanted(check_new_key(new.key), new.size, new.modified, conditions_of(call.request))
    expected = await check_conditions(call, wanted.key, wanted.conditions)
    upload = uploads_of(call).begin(wanted, new.options, expected)
    return _answer(upload, 201, uploads_of(call).offer(upload))


async def get_upload(call: Call) -> Response:
    """Tell how far an upload is; its error if it failed."""
    return _answer(_find(call), 200)


async def append_to_upload(call: Call) -> Response:
    """Add the bytes that follow; with the last ones, the file is stored."""
    upload = _find(call)
    offset = call.request.headers.get("upload-offset", "")
    if not (offset.isascii() and offset.isdecimal() and len(offset) <= _DIGITS_MAX):
        raise UsageError("It is not said where these bytes belong.", "Send the header Upload-Offset.")
    if call.request.headers.get("upload-complete", "?0") not in ("?0", "?1"):
        raise UsageError("The header Upload-Complete cannot be understood.", "Write ?1 or ?0.")
    if (sha256 := call.request.headers.get("upload-sha256")) is not None:
        upload = uploads_of(call).take_over(upload, int(offset), sha256)
    broken = ChangedError("The connection broke.", "Ask how far the upload is, and go on there.")
    try:
        await uploads_of(call).append(upload, int(offset), content_of(call.request, broken))
    except OffsetError as error:
        told = WrongOffset(
            *(error.message, 409, error.hint, error.kind, True, f"{_PROBLEMS}mismatching-upload-offset"),
            expected=error.offset,
            provided=error.wrong,
        )
        response = as_json(told, 409, "application/problem+json")
        response.headers.update(_headers(upload))
        return response
    if call.request.headers.get("upload-complete") == "?1" and upload.offset < upload.wanted.size:
        upload.end(UsageError(f"{upload.wanted.key} ended early, and is not stored.", "Begin again with its size."))
    return _answer(upload, 200)


async def end_upload(call: Call) -> Response:
    """End an upload; nothing of it is stored."""
    uploads_of(call).forget(_find(call).id)
    return Response(status_code=204)


def uploads_of(call: Call) -> Uploads:
    """Return the uploads of the home that a call is about."""
    return cast(Uploads, call.request.app.state.uploads)


def _find(call: Call) -> Upload:
    return uploads_of(call).find(str(call.request.path_params["id"]))


def _state(upload: Upload) -> UploadState:
    wanted, stored = upload.wanted, upload.outcome if isinstance(upload.outcome, StoredFile) else None
    return UploadState(upload.id, wanted.key, wanted.size, upload.offset, wanted.modified, stored)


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


OPERATIONS: Final = (
    Operation("GET", "/api/v1/uploads", "List unfinished uploads.", list_uploads, returns=UploadList),
    Operation(
        *("POST", "/api/v1/uploads", "Begin an upload, or find it again.", begin_upload),
        takes=NewUpload,
        returns=UploadState,
        status=201,
        headers=CONDITIONS,
    ),
    Operation("GET", "/api/v1/uploads/{id}", "Tell how far an upload is.", get_upload, returns=UploadState),
    Operation(
        *("PATCH", "/api/v1/uploads/{id}", "Add bytes to an upload.", append_to_upload),
        returns=UploadState,
        sends_file=True,
        headers=("Upload-Offset", "Upload-Complete", "Upload-SHA256"),
    ),
    Operation("DELETE", "/api/v1/uploads/{id}", "End an upload, and store nothing.", end_upload, status=204),
)
