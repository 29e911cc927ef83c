"""Encode the requests and decode the replies of SFTP version 3, without any I/O.

The protocol is specified in draft-ietf-secsh-filexfer-02, and its extensions in the file PROTOCOL of OpenSSH.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator
from enum import IntEnum
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.errors import ProtocolError

INIT: Final = struct.pack(">IBI", 5, 1, 3)
"""The first packet of a client, which asks for version 3."""
FSYNC: Final = "fsync@openssh.com"
LIMITS: Final = "limits@openssh.com"
POSIX_RENAME: Final = "posix-rename@openssh.com"
STATVFS: Final = "statvfs@openssh.com"
CHUNK_SIZE: Final = 32768
"""The data in one read or write that every server should accept. A server can allow more by `LIMITS`."""
PACKET_SIZE_MAX: Final = 1 << 20
GREETING_SIZE_MAX: Final = 1 << 16

FOR_READING: Final = struct.pack(">I", 0x01)
FOR_CREATING: Final = struct.pack(">I", 0x02 | 0x08 | 0x20)
"""The flags WRITE, CREAT and EXCL, with which a file that exists is never opened."""
NO_ATTRIBUTES: Final = bytes(4)

_VERSION_START: Final = re.compile(rb"\x00\x00..\x02\x00\x00\x00\x03", re.DOTALL)
_CHUNK_SIZE_MIN: Final = 512
_WRITE_HEADER_SIZE_MAX: Final = 512
"""More than the bytes of a write request before its data, which include a handle of up to 256 bytes."""
_LIMITS: Final = struct.Struct(">QQQQ")
_HANDLE_SIZE_MAX: Final = 256
_NAME_SIZE_MAX: Final = 1024
_MESSAGE_LENGTH_MAX: Final = 200
_HAS_SIZE, _HAS_OWNER, _HAS_MODE, _HAS_TIMES, _HAS_EXTENSIONS = 1, 2, 4, 8, 1 << 31
_TYPE_MASK, _REGULAR_FILE, _FOLDER = 0o170000, 0o100000, 0o040000


class Kind(IntEnum):
    """The types of packets that capsa sends or expects."""

    OPEN = 3
    CLOSE = 4
    READ = 5
    WRITE = 6
    LSTAT = 7
    FSTAT = 8
    OPENDIR = 11
    READDIR = 12
    REMOVE = 13
    MKDIR = 14
    STAT = 17
    RENAME = 18
    STATUS = 101
    HANDLE = 102
    DATA = 103
    NAME = 104
    ATTRS = 105
    EXTENDED = 200
    EXTENDED_REPLY = 201


class Code(IntEnum):
    """The status codes that capsa tells apart. Those above 8 belong to later versions of the protocol."""

    OK = 0
    EOF = 1
    NO_SUCH_FILE = 2
    PERMISSION_DENIED = 3
    FAILURE = 4
    UNSUPPORTED = 8
    NO_SPACE = 14
    QUOTA_EXCEEDED = 15


class Status(Struct, frozen=True):
    """The reply to a request that has failed, or that has no other result."""

    code: int
    message: str = ""
    """The server's own words, shortened and without control characters."""


class Handle(Struct, frozen=True):
    """An open file or folder."""

    field: bytes
    """The SFTP server's handle for an open file or folder, already encoded for use in request packets."""


class Attributes(Struct, frozen=True):
    """The size and type of a file, as the SFTP server reports them."""

    size: int | None
    """The size in bytes; None if the server has left it out."""
    file_type: int
    """The type bits of the POSIX mode; 0 if the server has left them out."""

    @property
    def is_file(self) -> bool:
        return self.file_type == _REGULAR_FILE

    @property
    def is_folder(self) -> bool:
        return self.file_type == _FOLDER


class Names(Struct, frozen=True):
    """The reply to a READDIR request: the next entries of a folder, with their attributes."""

    entries: list[tuple[str, Attributes]]


class Space(Struct, frozen=True):
    """The state of the server's file system, from the reply to a `STATVFS` request."""

    free_bytes: int | None
    """The space that the account may use; 0 if no inode is left, and None if the file system reports no size."""
    is_read_only: bool


class Limits(Struct, frozen=True):
    """What the server accepts, from the reply to a `LIMITS` request. Each limit is 0 if the server does not say."""

    packet_size: int = 0
    read_size: int = 0
    """The most data in one read."""
    write_size: int = 0
    """The most data in one write."""
    handles: int = 0
    """The most files and folders that may be open at once."""

    def fit_chunk(self, size: int) -> int:
        """Return the most data for one request, given `read_size` or `write_size`."""
        in_packet = self.packet_size - _WRITE_HEADER_SIZE_MAX if self.packet_size else PACKET_SIZE_MAX
        return max(_CHUNK_SIZE_MIN, min(size or CHUNK_SIZE, in_packet))


Reply: TypeAlias = Status | Limits | Handle | Attributes | Names | Space | bytes
"""A decoded reply. The data of a file is plain `bytes`."""


def text(value: str) -> bytes:
    """Encode a path, or the name of an extension, as the field of a request."""
    return _string(value.encode(errors="surrogateescape"))


def extent(offset: int, size: int) -> bytes:
    """Encode the fields that follow the handle in a read or a write."""
    return struct.pack(">QI", offset, size)


def encode_request(kind: Kind, number: int, *fields: bytes | memoryview) -> bytes:
    """Return a packet with encoded fields. The server repeats the request's `number` in its reply."""
    return b"".join((struct.pack(">IBI", 5 + sum(map(len, fields)), kind, number), *fields))


def _string(value: bytes) -> bytes:
    return len(value).to_bytes(4) + value


def _printable(data: bytes) -> str:
    return "".join(one if one.isprintable() else " " for one in data[:_MESSAGE_LENGTH_MAX].decode(errors="replace"))


class Decoder:
    """Splits the output of a server into replies. It skips what a login script prints before the first packet."""

    def __init__(self) -> None:
        self.extensions: frozenset[str] | None = None
        """The extensions that the server offers; None until it has sent its version."""
        self._buffer = bytearray()

    @property
    def greeting(self) -> str:
        """The beginning of the text that the server has sent instead of its version, if any."""
        return _printable(bytes(self._buffer)).strip() if self.extensions is None else ""

    def feed(self, data: bytes) -> Iterator[tuple[int, Reply]]:
        """Yield the replies that `data` completes, with the numbers of their requests. Raises `ProtocolError`."""
        self._buffer += data
        if self.extensions is None and not self._skip_greeting():
            return
        while len(self._buffer) >= 4:
            if (end := 4 + int.from_bytes(self._buffer[:4])) > PACKET_SIZE_MAX:
                raise ProtocolError("The target's server has sent a packet that is too long.")
            if len(self._buffer) < end:
                return
            fields = _Fields(self._buffer[4:end])
            del self._buffer[:end]
            kind, number = fields.integer(1), fields.integer()
            if self.extensions is None:
                self.extensions = frozenset(_read_extensions(fields))
            else:
                yield number, _read_reply(kind, fields)

    def _skip_greeting(self) -> bool:
        if found := _VERSION_START.search(self._buffer, 0, GREETING_SIZE_MAX):
            del self._buffer[: found.start()]
        elif len(self._buffer) >= GREETING_SIZE_MAX:
            raise ProtocolError("The target's server does not speak version 3 of SFTP.")
        return found is not None


class _Fields:
    """A cursor that reads the fields of one SFTP packet in order."""

    def __init__(self, packet: bytearray) -> None:
        self.rest = memoryview(packet)

    def take(self, size: int) -> memoryview:
        if size > len(self.rest):
            raise ProtocolError("The target's server has sent an incomplete packet.")
        taken, self.rest = self.rest[:size], self.rest[size:]
        return taken

    def integer(self, size: int = 4) -> int:
        return int.from_bytes(self.take(size))

    def string(self, size_max: int = PACKET_SIZE_MAX) -> bytes:
        if (size := self.integer()) > size_max:
            raise ProtocolError("The target's server has sent a field that is too long.")
        return bytes(self.take(size))


def _read_extensions(fields: _Fields) -> Iterator[str]:
    while fields.rest:
        name, _version = fields.string(), fields.string()
        yield name.decode(errors="replace")


def _read_reply(kind: int, fields: _Fields) -> Reply:
    match kind:
        # Old servers send a status code without a message.
        case Kind.STATUS:
            code = fields.integer()
            return Status(code, _printable(fields.string()) if code and fields.rest else "")
        case Kind.DATA:
            return fields.string()
        case Kind.HANDLE:
            return Handle(_string(fields.string(_HANDLE_SIZE_MAX)))
        case Kind.ATTRS:
            return _read_attributes(fields)
        case Kind.NAME:
            return Names([_read_entry(fields) for _ in range(fields.integer())])
        # A reply does not name its extension, so the two kinds are distinguished by their size.
        case Kind.EXTENDED_REPLY if len(fields.rest) == _LIMITS.size:
            return Limits(*_LIMITS.unpack(fields.rest))
        case Kind.EXTENDED_REPLY:
            return _read_space(fields)
    raise ProtocolError("The target's server has sent a packet of an unknown type.")


def _read_entry(fields: _Fields) -> tuple[str, Attributes]:
    name, _line_of_ls = fields.string(_NAME_SIZE_MAX), fields.string()
    return name.decode(errors="surrogateescape"), _read_attributes(fields)


def _read_attributes(fields: _Fields) -> Attributes:
    flags = fields.integer()
    size = fields.integer(8) if flags & _HAS_SIZE else None
    if size and size >= 1 << 63:
        raise ProtocolError("The target's server has sent an impossible file size.")
    fields.take(8 if flags & _HAS_OWNER else 0)
    mode = fields.integer() if flags & _HAS_MODE else 0
    fields.take(8 if flags & _HAS_TIMES else 0)
    for _ in range(2 * fields.integer() if flags & _HAS_EXTENSIONS else 0):
        fields.string()
    return Attributes(size, mode & _TYPE_MASK)


def _read_space(fields: _Fields) -> Space:
    _, block_size, blocks, _, free_blocks, inodes, free_inodes, _, _, flags, _ = struct.unpack(">11Q", fields.take(88))
    free_bytes = 0 if inodes and not free_inodes else free_blocks * block_size
    return Space(free_bytes if blocks else None, is_read_only=bool(flags & 1))
