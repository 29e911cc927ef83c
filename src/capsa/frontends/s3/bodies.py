"""Reading S3 request bodies: decoding `aws-chunked`, and verifying the announced lengths and checksums."""

from __future__ import annotations

import asyncio
import re
from base64 import b64decode
from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing
from hashlib import sha256
from typing import Final

from capsa.core.catalog.labels import Labels
from capsa.core.ids import Buffer
from capsa.frontends.s3 import documents
from capsa.frontends.s3.checksums import HEADER, Sums, show
from capsa.frontends.s3.errors import S3Error, not_implemented
from capsa.frontends.s3.messages import Request, parse_number
from capsa.frontends.s3.signatures import UNSIGNED, ChunkSigner

SIZE_MAX: Final = 5 * 1024**3
"""The maximum size in bytes of an object or a part in one request, which is the same as at AWS."""
SILENCE_SECONDS: Final = 30.0
_SIGNED_CHUNKS: Final = ("STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER")
_PLAIN_CHUNKS: Final = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
_SHA256: Final = re.compile("[0-9a-fA-F]{64}")
_MD5: Final = re.compile("[A-Za-z0-9+/]{22}==")
_CHUNK_HEAD: Final = re.compile(rb"([0-9a-fA-F]{1,16})(?:;chunk-signature=([0-9a-f]{64}))?\r\n")
_LINE_MAX: Final = 128
_TRAILERS_MAX: Final = 4096
_NO_VALUES: Final = ("algorithm", "mode", "type")
"""The suffixes of those `x-amz-checksum-*` headers that do not contain a checksum."""


class Body:
    """The body of an S3 request, with verification of its length and checksums.

    Iterate over `pieces`, pass each piece to `observe`, and then call `finish`.
    """

    def __init__(self, request: Request, signer: ChunkSigner | None, algorithm: str = "", *, sums: bool = True) -> None:
        """Prepare to read a request's body.

        `algorithm` is the checksum to compute if the request names none. If `sums` is false, the request's
        `x-amz-checksum-*` header does not describe this body, and is ignored.
        """
        self._request = request
        headers = request.headers
        payload = headers.get("x-amz-content-sha256", UNSIGNED)
        self._chunks = _Chunks(signer, payload) if payload.startswith("STREAMING-") else None
        if self._chunks is None and payload != UNSIGNED and not _SHA256.fullmatch(payload):
            raise S3Error("InvalidArgument", f"x-amz-content-sha256 is neither a SHA-256 nor {UNSIGNED}.")
        self._sha256 = (payload.lower(), sha256()) if _SHA256.fullmatch(payload) else None
        self._wanted_md5 = _md5_in(headers.get("content-md5"))
        length = headers.get("x-amz-decoded-content-length") or (
            None if self._chunks else headers.get("content-length")
        )
        self.size = None if length is None else parse_number(length, "The length")
        self._header = checksum_header(request) if sums else None
        self.algorithm = self._header.removeprefix(HEADER) if self._header else algorithm
        self._sums = Sums(self.algorithm)
        self._count = 0

    async def pieces(self, size_max: int = SIZE_MAX) -> AsyncGenerator[Buffer]:
        """Yield the decoded content of the body; raise `S3Error` if it exceeds `size_max` bytes or stops arriving."""
        request = self._request
        _check_size(self.size or 0, size_max)
        while not request.is_read:
            data = await receive_piece(request)
            for piece in self._chunks.feed(data) if self._chunks else (data,):
                self._count += len(piece)
                _check_size(self._count, size_max)
                yield piece

    def observe(self, data: Buffer) -> None:
        """Add content to the running checksums. This method may be called from any thread."""
        self._sums.observe(data)
        if self._sha256 is not None:
            self._sha256[1].update(data)

    def finish(self) -> Labels:
        """Verify the body's length and checksums against the announced values, and return the computed checksums."""
        trailers = self._chunks.finish() if self._chunks else {}
        if self.size not in (None, self._count):
            raise _incomplete()
        if self._sha256 is not None and self._sha256[0] != self._sha256[1].hexdigest():
            raise S3Error("XAmzContentSHA256Mismatch", "The bytes do not have the SHA-256 that was signed.")
        if self._wanted_md5 not in (None, (labels := self._sums.labels()).md5):
            raise S3Error("BadDigest", "The bytes do not have the MD5 that was announced.")
        if trailers.keys() - {self._header}:
            raise S3Error("MalformedTrailerError", "A trailer was not announced in x-amz-trailer.")
        if labels.checksum and self._header:
            announced = {self._request.headers.get(self._header), trailers.get(self._header)} - {None}
            if announced != {show(labels.checksum)}:
                raise S3Error("BadDigest", f"The bytes do not have the {self.algorithm.upper()} that was announced.")
        return labels

    async def is_empty(self) -> bool:
        """Whether the body has no content. It is read only as far as is necessary to know that."""
        if self.size:
            return False
        async with aclosing(self.pieces()) as pieces:
            async for piece in pieces:
                if piece:
                    return False
        return True

    async def read(self) -> bytes:
        """Read and verify a whole small body, such as an XML document."""
        data = bytearray()
        async for piece in self.pieces(documents.SIZE_MAX):
            data += piece
        self.observe(data)
        self.finish()
        return bytes(data)


async def receive_piece(request: Request) -> bytes:
    """Return the next bytes of a request's body, and set `is_read` at its end; `S3Error` if no more arrive."""
    try:
        async with asyncio.timeout(SILENCE_SECONDS):
            message = await request.receive()
    except TimeoutError:
        raise S3Error("RequestTimeout", f"No bytes came for {SILENCE_SECONDS:.0f} seconds.") from None
    if message["type"] != "http.request":
        raise _incomplete()
    request.is_read = not message.get("more_body")
    data: bytes = message["body"]
    return data


def checksum_header(request: Request) -> str | None:
    """Return the name of the header or trailer that has a request's checksum."""
    trailers = request.headers.get("x-amz-trailer", "").lower().replace(",", " ").split()
    names = {name for name in (*request.headers, *trailers) if name.startswith(HEADER)}
    names -= {HEADER + word for word in _NO_VALUES}
    if len(names) > 1:
        raise S3Error("InvalidRequest", "A request can have only one checksum.")
    return next(iter(names), None)


class _Chunks:
    """An incremental decoder for the `aws-chunked` content encoding."""

    def __init__(self, signer: ChunkSigner | None, payload: str) -> None:
        if payload != _PLAIN_CHUNKS and (payload not in _SIGNED_CHUNKS or signer is None):
            raise not_implemented("this way of signing chunks")
        self._signer = None if payload == _PLAIN_CHUNKS else signer
        self._line = b""
        self._left = 0
        """Bytes of the current chunk that are still to come."""
        self._in_chunk = False
        self._ended = False
        self._signature = ""
        self._digest = sha256()

    def feed(self, data: bytes) -> Iterator[memoryview]:
        """Decode the next bytes of the body, and yield their content. Each chunk's signature is checked at its end."""
        place = 0
        while place < len(data) and not self._ended:
            if self._left:
                piece = memoryview(data)[place : place + self._left]
                place, self._left = place + len(piece), self._left - len(piece)
                if self._signer:
                    self._digest.update(piece)
                yield piece
                continue
            end = data.find(b"\n", place, place + _LINE_MAX) + 1 or min(len(data), place + _LINE_MAX)
            self._line, place = self._line + data[place:end], end
            if self._line.endswith(b"\n") or len(self._line) >= _LINE_MAX:
                line, self._line = self._line, b""
                self._take(line)
        if self._ended:
            self._line += data[place : place + _TRAILERS_MAX + 1]
            if len(self._line) > _TRAILERS_MAX:
                raise S3Error("MalformedTrailerError", "The trailers are too long.")

    def finish(self) -> dict[str, str]:
        """Return the trailers, once the last chunk has come."""
        if not self._ended:
            raise _incomplete()
        lines = (line.decode("latin-1").partition(":") for line in self._line.splitlines() if line.strip())
        trailers = {name.strip().lower(): value.strip() for name, _, value in lines}
        signature = trailers.pop("x-amz-trailer-signature", "")
        if self._signer and trailers:
            text = "".join(f"{name}:{value}\n" for name, value in sorted(trailers.items()))
            self._signer.check_trailer(sha256(text.encode("latin-1")).hexdigest(), signature)
        return trailers

    def _take(self, line: bytes) -> None:
        if self._in_chunk and line == b"\r\n":
            self._end_chunk()
        elif not self._in_chunk and (head := _CHUNK_HEAD.fullmatch(line)):
            self._left, self._signature, self._in_chunk = int(head[1], 16), (head[2] or b"").decode(), True
            if not self._left:
                self._ended = True
                self._end_chunk()
        else:
            raise S3Error("IncompleteBody", "The chunks of this request are malformed.")

    def _end_chunk(self) -> None:
        if self._signer:
            self._signer.check_chunk(self._digest.hexdigest(), self._signature)
        self._in_chunk, self._digest = False, sha256()


def _md5_in(header: str | None) -> bytes | None:
    if header is not None and not _MD5.fullmatch(header):
        raise S3Error("InvalidDigest", "Content-MD5 is not an MD5 in Base64.")
    return None if header is None else b64decode(header)


def _check_size(size: int, size_max: int) -> None:
    if size > size_max:
        code = "EntityTooLarge" if size_max == SIZE_MAX else "MaxMessageLengthExceeded"
        raise S3Error(code, f"This request may have {size_max:,} bytes at most.")


def _incomplete() -> S3Error:
    return S3Error("IncompleteBody", "Other bytes came than were announced, and nothing was stored.")
