"""Read, write and list files in an SFTP session, with as few round trips as possible.

Requests are pipelined: a server must handle those for one file in the order in which they were sent. All functions
raise `StatusError` for a request that has failed, and `BucketError` if the session has ended.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import Final

from capsa.stores.bucket.base import BucketError, BucketRefusedError
from capsa.stores.targets.remote.sftp.packets import (
    FOR_CREATING,
    FOR_READING,
    FSYNC,
    NO_ATTRIBUTES,
    POSIX_RENAME,
    Attributes,
    Code,
    Handle,
    Kind,
    Names,
    Reply,
    Status,
    extent,
    text,
)
from capsa.stores.targets.remote.sftp.session import SERVER_HINT, Pending, Session, StatusError
from capsa.stores.targets.remote.sftp.window import Window

ENTRIES_MAX: Final = 2_000_000
"""The most entries of one folder. With objects of 16 MiB, that is over 30 TB."""
_READDIRS_FIRST: Final = 3
_READDIRS_MAX: Final = 32


class WriteError(StatusError):
    """The server has created a file, but has not stored its data."""


def has_code(reply: Reply, *codes: Code) -> bool:
    """Whether a reply is a status with one of these codes."""
    return isinstance(reply, Status) and reply.code in codes


def file_size(attributes: Attributes) -> int | None:
    """Return the size of a regular file, or None for anything else.

    Raises `BucketRefusedError` if the server does not tell, since a guess could make a good file count as lost.
    """
    if not attributes.file_type or (attributes.is_file and attributes.size is None):
        raise BucketRefusedError("The target's server does not report the types and sizes of its files.", SERVER_HINT)
    return attributes.size if attributes.is_file else None


async def attributes_of(session: Session, pending: Pending) -> Attributes | None:
    """Wait for the reply to a STAT or LSTAT request; None if the path does not exist."""
    if has_code(await session.reply(pending), Code.NO_SUCH_FILE):
        return None
    return await session.expect(Attributes, pending)


@contextmanager
def _closing(session: Session, opening: Pending) -> Iterator[Pending]:
    """Close a handle after the context, even if the handle arrives only later. Nobody waits for the closing."""

    def close(_: object) -> None:
        if isinstance(handle := opening.result(), Handle):
            session.send_and_forget(Kind.CLOSE, handle.field)

    try:
        yield opening
    finally:
        _when_done(opening, close)


def _when_done(pending: Pending, action: Callable[[Pending], None]) -> None:
    """Call `action` once a reply has arrived.

    If it is already there, the call is immediate, so that the action's requests are sent before the caller's next ones.
    """
    if pending.done():
        action(pending)
    else:
        pending.add_done_callback(action)


def open_file(session: Session, path: str) -> AbstractContextManager[Pending]:
    """Ask for a handle with which a file can be read during the context."""
    return _closing(session, session.send(Kind.OPEN, text(path), FOR_READING, NO_ATTRIBUTES))


def open_folder(session: Session, path: str) -> AbstractContextManager[Pending]:
    """Ask for a handle with which a folder can be listed during the context."""
    return _closing(session, session.send(Kind.OPENDIR, text(path)))


async def read_range(session: Session, handle: Handle, start: int, stop: int, size: int) -> bytes:
    """Return a range of an open file, up to its end. Raises `BucketError` unless the file has this `size`."""
    status = session.send(Kind.FSTAT, handle.field)
    chunks, stop = dict[int, bytes](), min(stop, size)
    asked = deque[tuple[int, int, Pending]]()

    def ask(offset: int, length: int) -> None:
        pending = session.send(Kind.READ, handle.field, extent(offset, length))
        session.downloads.occupy(length, pending)
        asked.append((offset, length, pending))

    async def receive() -> None:
        offset, length, pending = asked.popleft()
        data = b"" if has_code(await session.reply(pending), Code.EOF) else await session.expect(bytes, pending)
        if not 0 < len(data) <= length:
            raise _changed()
        chunks[offset] = data
        # SFTP allows a short read anywhere in a file, so the rest is requested again.
        if len(data) < length:
            ask(offset + len(data), length - len(data))

    while start < stop:
        if asked:
            await session.downloads.wait_for_room(asked[-1][2])
        while asked and asked[0][2].done():
            await receive()
        ask(start, length := min(session.downloads.chunk_size, stop - start))
        start += length
    while asked:
        await receive()
    if isinstance(opened := await session.reply(status), Attributes) and opened.size not in (size, None):
        raise _changed()
    return b"".join(chunks[offset] for offset in sorted(chunks))


def _changed() -> BucketError:
    return BucketError("The target has a file whose size is not the one that its server has reported.", SERVER_HINT)


async def list_files(session: Session, handle: Handle) -> dict[str, int]:
    """Return the names and sizes of the regular files in an open folder."""
    sizes, seen, at_once, is_complete = dict[str, int](), 0, _READDIRS_FIRST, False
    while not is_complete:
        for pending in [session.send(Kind.READDIR, handle.field) for _ in range(at_once)]:
            reply = await session.reply(pending)
            is_complete |= has_code(reply, Code.EOF)
            # A server may answer the pipelined requests after the end of the folder with errors.
            if is_complete and isinstance(reply, Status):
                continue
            entries = (await session.expect(Names, pending)).entries
            if (seen := seen + max(1, len(entries))) > ENTRIES_MAX:
                raise BucketRefusedError("The target's server lists too many files in one folder.", SERVER_HINT)
            for name, attributes in entries:
                if name not in ("", ".", "..") and "/" not in name and (size := file_size(attributes)) is not None:
                    sizes[name] = size
        at_once = min(2 * at_once, _READDIRS_MAX)
    return sizes


@contextmanager
def folder_sync(session: Session, path: str) -> Iterator[Callable[[], Awaitable[None]]]:
    """Yield a function that makes the entries of a folder durable, if the server can do that.

    SFTP has no request for it, but OpenSSH opens a folder like a file, and syncs that. Other servers and some file
    systems refuse, so errors are ignored.
    """

    async def sync() -> None:
        if opening and isinstance(handle := await session.reply(opening), Handle):
            await session.reply(session.send(Kind.EXTENDED, text(FSYNC), handle.field))

    with open_file(session, path) if session.offers(FSYNC) else nullcontext() as opening:
        yield sync


class Upload:
    """A new file under a temporary name. The constructor asks the server to create it."""

    def __init__(self, session: Session, path: str) -> None:
        self._session = session
        self._path = path
        self._creation = session.send(Kind.OPEN, text(path), FOR_CREATING, NO_ATTRIBUTES)
        self._is_open = True
        self._renaming: Pending | None = None

    async def lacks_folder(self) -> bool:
        """Whether the file could not be created because its folder was missing."""
        return has_code(await self._session.reply(self._creation), Code.NO_SUCH_FILE)

    async def write(self, pieces: Sequence[bytes]) -> None:
        """Write, sync and close the file. Raises `WriteError` if the server fails in one of these steps."""
        session = self._session
        handle = await session.expect(Handle, self._creation)
        unconfirmed, offset = deque[Pending](), 0
        try:
            for parts in _chunks(pieces, session.uploads):
                if unconfirmed:
                    await session.uploads.wait_for_room(unconfirmed[-1])
                while unconfirmed and unconfirmed[0].done():
                    await session.expect(Status, unconfirmed.popleft())
                size = sum(map(len, parts))
                unconfirmed.append(session.send(Kind.WRITE, handle.field, extent(offset, size), *parts))
                session.uploads.occupy(size, unconfirmed[-1])
                unconfirmed[-1].add_done_callback(partial(_note_written, session, size))
                offset += size
            sync = session.send(Kind.EXTENDED, text(FSYNC), handle.field) if session.offers(FSYNC) else None
            self._is_open = False
            for pending in (*unconfirmed, session.send(Kind.CLOSE, handle.field)):
                await session.expect(Status, pending)
            if sync and not has_code(await session.reply(sync), Code.UNSUPPORTED):
                await session.expect(Status, sync)
        except StatusError as error:
            raise WriteError(error.status) from None

    def rename(self, path: str) -> Pending:
        """Ask to give the file its final name. Only a server that offers `POSIX_RENAME` replaces a file."""
        if self._session.offers(POSIX_RENAME):
            self._renaming = self._session.send(Kind.EXTENDED, text(POSIX_RENAME), text(self._path), text(path))
        else:
            self._renaming = self._session.send(Kind.RENAME, text(self._path), text(path))
        return self._renaming

    def close(self) -> None:
        """Have the file removed unless it gets its final name. This does not wait, so a cancelled caller can do it."""
        _when_done(self._renaming or self._creation, self._discard)

    def _discard(self, last: Pending) -> None:
        if isinstance(handle := self._creation.result(), Handle) and last.result() != Status(Code.OK):
            if self._is_open:
                self._session.send_and_forget(Kind.CLOSE, handle.field)
            self._session.send_and_forget(Kind.REMOVE, text(self._path))


def _note_written(session: Session, size: int, _: Pending) -> None:
    session.note_progress(size)


def _chunks(pieces: Sequence[bytes], window: Window) -> Iterator[list[memoryview]]:
    """Regroup pieces into chunks of the size that suits a window, without copying them."""
    parts, room = list[memoryview](), window.chunk_size
    for piece in pieces:
        rest = memoryview(piece)
        while len(rest) >= room:
            yield [*parts, rest[:room]]
            parts, rest, room = [], rest[room:], window.chunk_size
        if rest:
            parts.append(rest)
            room -= len(rest)
    if parts:
        yield parts
