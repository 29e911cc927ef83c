"""Reading the HTML form of a POST upload: its fields, and then its file as a stream.

See "Browser-based uploads using POST" in the API reference of Amazon S3. The library `multipart` parses the body.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from multipart import MultipartError, MultipartSegment, PushMultipartParser, parse_options_header
from starlette.types import Message

from capsa.core.files.pages import NAME_SIZE_MAX
from capsa.frontends.s3.addressing import ADDRESSING_HINT
from capsa.frontends.s3.bodies import receive_piece
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.messages import Request

_FILE_FIELD: Final = "file"
_OTHER_BYTES_MAX: Final = 64 * 1024
"""The maximum size of all that a form has before its file, and again of all that it has after it."""
_BOUNDARY_LENGTH_MAX: Final = 256


def is_form_upload(request: Request) -> bool:
    """Whether a request posts a form, and names no object. Such a request has its signature in the form."""
    if request.method != "POST" or request.key or "delete" in request.query:
        return False
    return _content_type(request)[0] == "multipart/form-data"


class Form:
    """The form in a request's body. Call `read_fields`, and then `receive_file` until the file has ended."""

    def __init__(self, request: Request) -> None:
        if not request.bucket:
            raise S3Error("InvalidRequest", f"The address of this form names no bucket. {ADDRESSING_HINT}")
        self._request = request
        boundary = _content_type(request)[1].get("boundary", "")
        if not 0 < len(boundary) <= _BOUNDARY_LENGTH_MAX:
            raise _malformed("its Content-Type names no usable boundary")
        self._parser = PushMultipartParser(boundary.encode("latin-1"))
        self._events = deque[MultipartSegment | bytes | None]()
        """What the parser has found: the head of a field, a piece of its value, or None for its end."""
        self._unparsed = b""
        self._allowance = _OTHER_BYTES_MAX
        """How many further bytes the parser may get outside the file."""
        self._file_size = 0
        self.fields: dict[str, str] = {}
        """The values of the fields before the file, by their names in lower case."""
        self.filename = ""
        """The name that the file has on the user's computer, without any folders."""
        self.allowed_sizes = range(0)
        """The sizes in bytes that the file may have. Set this before the file is received."""

    async def read_fields(self) -> None:
        """Read the form up to the beginning of its file."""
        while isinstance(head := await self._next_event(), MultipartSegment):
            name = (head.name or "").lower()
            if name == _FILE_FIELD:
                self.filename = (head.filename or "").replace("\\", "/").rpartition("/")[2]
                if len(self.filename) > NAME_SIZE_MAX:
                    raise S3Error("InvalidArgument", f"The file's name has more than {NAME_SIZE_MAX} characters.")
                return
            if name in self.fields:
                raise S3Error("InvalidArgument", f"The form has the field {name[:40]} twice.")
            self.fields[name] = await self._read_value()
        raise S3Error("InvalidArgument", f"The form has no field called {_FILE_FIELD}.")

    async def receive_file(self) -> Message:
        """Return the next piece of the file as an ASGI message. The file ends only once the whole form has arrived."""
        if isinstance(piece := await self._next_event(is_in_file=True), bytes):
            self._file_size += len(piece)
            if self._file_size >= self.allowed_sizes.stop:
                most = self.allowed_sizes.stop - 1
                raise S3Error(
                    "EntityTooLarge", f"The form's policy allows {most:,} bytes at most.", MaxSizeAllowed=most
                )
            return {"type": "http.request", "body": piece, "more_body": True}
        if self._file_size < (least := self.allowed_sizes.start):
            raise S3Error(
                "EntityTooSmall", f"The form's policy demands {least:,} bytes at least.", MinSizeAllowed=least
            )
        await self._skip_rest()
        return {"type": "http.request", "body": b""}

    async def _read_value(self) -> str:
        value = bytearray()
        while isinstance(piece := await self._next_event(), bytes):
            value += piece
        try:
            return value.decode()
        except UnicodeDecodeError:
            raise _malformed("a field is not UTF-8 text") from None

    async def _skip_rest(self) -> None:
        """Read the fields after the file, which are ignored. A second file would be lost, and is refused."""
        self._allowance = _OTHER_BYTES_MAX
        while self._events or not self._parser.closed:
            head = await self._next_event()
            if isinstance(head, MultipartSegment) and (head.name or "").lower() == _FILE_FIELD:
                raise S3Error("InvalidArgument", "A form can upload only one file.")

    async def _next_event(self, *, is_in_file: bool = False) -> MultipartSegment | bytes | None:
        """Return what the parser finds next; None at the end of a field, and at the end of a complete form."""
        while not self._events and not self._parser.closed:
            while not self._unparsed and not self._request.is_read:
                self._unparsed = await receive_piece(self._request)
            data = self._take_unparsed(is_in_file=is_in_file)
            try:
                # The parser takes empty data for the end of the body, and then checks that the form was complete.
                self._events.extend(self._parser.parse(data))
            except MultipartError:
                raise _malformed("it is incomplete, or is not encoded as multipart/form-data") from None
        return self._events.popleft() if self._events else None

    def _take_unparsed(self, *, is_in_file: bool) -> bytes:
        if is_in_file:
            data, self._unparsed = self._unparsed, b""
            return data
        if self._unparsed and not self._allowance:
            reason = (
                f"A form can have {_OTHER_BYTES_MAX:,} bytes besides its file, whose field is called {_FILE_FIELD}."
            )
            raise S3Error("MaxPostPreDataLengthExceededError", reason)
        data, self._unparsed = self._unparsed[: self._allowance], self._unparsed[self._allowance :]
        self._allowance -= len(data)
        return data


def _content_type(request: Request) -> tuple[str, dict[str, str]]:
    found: tuple[str, dict[str, str]] = parse_options_header(request.headers.get("content-type", ""))
    return found


def _malformed(reason: str) -> S3Error:
    return S3Error("MalformedPOSTRequest", f"The form cannot be read, because {reason}.")
