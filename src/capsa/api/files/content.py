"""Accept the content that a program passes to `write`: a buffer, a binary file, or an iterable of bytes."""

from __future__ import annotations

import inspect
import io
import os
import sys
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from contextlib import suppress
from contextvars import copy_context
from tempfile import SpooledTemporaryFile
from typing import Any, Final, Protocol, TypeAlias

from capsa.api.runtime import ThreadWorkers
from capsa.client.scan.sources import Readable, StreamSource, view_of_bytes
from capsa.errors import ChangedError, UsageError, WrongTypeError
from capsa.runtime import Lane

_PIECE_SIZE: Final = 256 * 1024
"""The number of bytes to collect from a source before they are passed to another thread."""


class BytesLike(Protocol):
    """An object with the buffer protocol, such as `bytes`, `bytearray`, `memoryview` or an array."""

    def __buffer__(self, flags: int, /) -> memoryview: ...


class AsyncReadable(Protocol):
    """An asynchronous binary file, such as an `AsyncStoredFile` or FastAPI's `UploadFile`."""

    async def read(self, size: int, /) -> BytesLike: ...


Content: TypeAlias = BytesLike | Readable | AsyncReadable | Iterable[BytesLike] | AsyncIterable[BytesLike]
"""All that `write` accepts."""
RunBlocking: TypeAlias = Callable[[Callable[[], Any]], Awaitable[Any]]
"""A function that calls a blocking function outside the event loop, and returns its result."""


class BlockingPieces:
    """An asynchronous stream of the pieces of a blocking iterator.

    The iterator does not run in the client's workers. It may wait for a long time, and may use the client itself.
    """

    def __init__(self, pieces: Iterator[memoryview], run_blocking: RunBlocking | None) -> None:
        """Prepare to run the iterator with `run_blocking`, or else in one new thread."""
        self._pieces = pieces
        self._run_blocking = run_blocking

    async def __aiter__(self) -> AsyncIterator[memoryview]:
        workers, context = ThreadWorkers(), copy_context()
        run_blocking: RunBlocking = self._run_blocking or (lambda job: workers.run(Lane.READ, lambda: context.run(job)))
        try:
            while (piece := await run_blocking(lambda: next(self._pieces, None))) is not None:
                yield piece
        finally:
            # A source that hangs must hold up neither a cancellation nor the end of the program.
            workers.close(wait=False)


def accept_content(
    data: Content, run_blocking: RunBlocking | None = None
) -> bytes | Readable | AsyncIterable[BytesLike]:
    """Return content as bytes, a seekable blocking file or an asynchronous stream. No file or stream is read yet.

    Raises `WrongTypeError` for anything that is not `Content`. Passing the result again returns an equivalent result.
    The stream of a file that is not empty, but stands at its end, raises `UsageError`.
    """
    given: Any = data
    if isinstance(given, bytes):
        return given
    if _is_text_file(given):
        raise WrongTypeError("A file in text mode cannot be stored.", "Open it in binary mode, with 'rb'.")
    read = getattr(given, "read", None)
    if inspect.iscoroutinefunction(read) and _takes_size(read):
        # Many asynchronous files are iterable too, but by lines, which have no maximum length.
        return _pieces_of_async_file(given)
    if isinstance(given, AsyncIterable):
        return given
    if isinstance(given, io.IOBase) or (callable(read) and _takes_size(read)):
        file: Readable = given
        # Only reading tells cheaply whether anything follows the position, since seeking may decompress the whole file.
        is_at_start = _is_seekable(file) and not _position_of(file)
        return file if is_at_start else BlockingPieces(_pieces_of_file(file), run_blocking)
    if _has_buffer(given):
        return view_of_bytes(given).tobytes()
    if isinstance(given, Iterable) and not isinstance(given, str | Mapping | AbstractSet):
        return BlockingPieces(_joined(given), run_blocking)
    raise _not_content(given)


def _is_text_file(given: object) -> bool:
    if isinstance(given, SpooledTemporaryFile):
        return "b" not in given.mode
    return isinstance(given, io.TextIOBase)


def _takes_size(read: Callable[..., object]) -> bool:
    try:
        inspect.signature(read).bind(_PIECE_SIZE)
    except TypeError:
        return False
    except ValueError:  # Many functions that are written in C have no signature.
        return True
    return True


def _is_seekable(file: Any) -> bool:
    try:
        return bool(file.seekable())
    except AttributeError, OSError:  # A member of a streamed tar archive has the method, and raises in it.
        return False


def _position_of(file: Any) -> Any:
    """Return the result of a file's `tell`, which may be awaitable; 0 if the file has no position, like a pipe."""
    with suppress(AttributeError, OSError, NotImplementedError):
        return file.tell()
    return 0


def _has_buffer(given: Any) -> bool:
    try:
        memoryview(given).release()
    except TypeError, ValueError:
        return False
    return not isinstance(given, str)  # numpy's strings have a buffer


async def _pieces_of_async_file(file: AsyncReadable) -> AsyncIterator[memoryview]:
    is_empty = True
    while (piece := view_of_bytes(await file.read(_PIECE_SIZE))).nbytes:
        is_empty = False
        yield piece
    if is_empty and await _position_of_async_file(file):
        raise _at_its_end()


async def _position_of_async_file(file: Any) -> int:
    # FastAPI's `UploadFile` has no `tell`, but the blocking file inside it has.
    position = _position_of(file if hasattr(file, "tell") else getattr(file, "file", None))
    with suppress(OSError, NotImplementedError):
        return int(await position if inspect.isawaitable(position) else position)
    return 0


def _pieces_of_file(file: Readable) -> Iterator[memoryview]:
    source, buffer = StreamSource(file), memoryview(bytearray(_PIECE_SIZE))
    size = source.read_into(buffer)
    if not size and _position_of(file) and not _is_emptied(file):
        raise _at_its_end()
    while size == len(buffer):
        yield buffer
        size = source.read_into(buffer)
    _check_response_is_whole(getattr(file, "raw", file))
    yield buffer[:size]


def _is_emptied(file: Any) -> bool:
    """Whether a file has no content although its position is not 0, as after `truncate(0)`."""
    return _is_seekable(file) and file.seek(0, io.SEEK_END) == 0


def _at_its_end() -> UsageError:
    return UsageError(
        "The file object stands at its end, so none of its content would be stored.",
        "Rewind it with seek(0). To store an empty file, pass b''.",
    )


def _check_response_is_whole(file: object) -> None:
    """Raise `ChangedError` if a response of `urlopen` has ended early, which its `read(size)` does not report."""
    http_client = sys.modules.get("http.client")
    if http_client is not None and isinstance(file, http_client.HTTPResponse) and file.length:
        raise ChangedError(f"The download ended {file.length:,} bytes early.", "Download it again.")


def _joined(pieces: Iterable[object]) -> Iterator[memoryview]:
    """Join small pieces, such as lines, because passing each to another thread would take longer than storing it."""
    joined = bytearray()
    for piece in map(view_of_bytes, pieces):
        is_large = piece.nbytes >= _PIECE_SIZE
        if not is_large:
            joined += piece.tobytes()
        if is_large or len(joined) >= _PIECE_SIZE:
            yield memoryview(joined)
            joined = bytearray()
        if is_large:
            yield piece
        # The source cannot resize a reused `bytearray` while a view of it exists.
        piece.release()
    yield memoryview(joined)


def _not_content(given: object) -> WrongTypeError:
    hint = "Pass bytes or another buffer, a binary file, or an iterable of bytes. Both may be asynchronous."
    if isinstance(given, str):
        hint += " Encode a text with text.encode()."
    elif isinstance(given, os.PathLike):
        hint += " Store a local file with put."
    return WrongTypeError(
        f"Only bytes, binary files and iterables of bytes can be stored, not {type(given).__name__}.", hint
    )
