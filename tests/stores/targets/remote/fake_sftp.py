"""An SFTP server in memory, in the place of ssh. It shares no code with capsa's client."""

from __future__ import annotations

import asyncio
import random
import struct
from collections import deque
from itertools import count
from posixpath import dirname
from types import SimpleNamespace

from capsa.core.targets.sftp_location import parse_sftp_location
from capsa.stores.targets.remote.sftp.bucket import SftpRemote

FOLDER, LINK = 0o040755, 0o120777
REQUESTS = {3: "open", 4: "close", 5: "read", 6: "write", 7: "stat", 8: "fstat", 11: "opendir", 12: "readdir"}
REQUESTS |= {13: "remove", 14: "mkdir", 17: "stat", 18: "rename"}


def string(data):
    return len(data).to_bytes(4) + data


def split(data):
    end = 4 + int.from_bytes(data[:4])
    return data[4:end].decode(), data[end:]


def status(code, message=b"Failure"):
    return 101, code.to_bytes(4) + string(message) + string(b"")


def attributes(entry):
    return struct.pack(">IQI", 5, *((0, entry) if isinstance(entry, int) else (len(entry), 0o100644)))


class FakeServer:
    """Serves the folder `/nas`. Its attributes can be changed at any time."""

    def __init__(self, extensions=("fsync", "posix-rename", "statvfs", "limits")):
        self.entries = {"/nas": FOLDER}
        self.extensions, self.greeting = extensions, b""
        self.read_size_max, self.free_blocks, self.mount_flags = 1 << 20, 10**6, 0
        self.round_trip_seconds, self.bytes_per_second = 0, float("inf")
        self.limits = (101_000, 100_000, 100_000, 0)
        """The largest packet, read and write, and the most open handles, that the server announces."""
        self.login_seconds = 0
        self.intercept = lambda request: None
        """Is called with the name of each request before it is handled. It may return a reply in its place."""
        self.garble = lambda packet: packet
        self.requests, self.connections = [], []
        entropy = SimpleNamespace(take=random.Random(0).randbytes)
        self.remote = SftpRemote(parse_sftp_location("sftp://ann@nas/nas"), entropy, self._start)
        self.bucket = self.remote.bucket()

    async def _start(self, location):
        if self.login_seconds:
            await asyncio.sleep(self.login_seconds)
        self.connections.append(FakeSsh(self))
        return self.connections[-1]

    async def __aenter__(self):
        return self

    async def __aexit__(self, *error):
        await self.remote.close()
        assert all(one.is_closed for one in self.connections)

    @property
    def files(self):
        return {path[5:]: bytes(entry) for path, entry in self.entries.items() if isinstance(entry, bytearray)}


class FakeSsh:
    """One connection, with the interface of a `Child`."""

    def __init__(self, server):
        self.stdin, self.stdout, self.stderr_lines = self, asyncio.StreamReader(), []
        self.is_closed = self.is_silent = False
        self.handles = {}
        self._server, self._entries = server, server.entries
        self._numbers, self._queue, self._busy_until = count(), deque(), 0

    def hang(self):
        self.is_silent = True

    def drop(self):
        self.hang()
        self.stdout.feed_eof()

    async def close(self, grace_seconds=0):
        self.is_closed = True
        self.drop()

    def is_closing(self):
        return self.is_closed

    def write(self, packet):
        loop, size = asyncio.get_running_loop(), int.from_bytes(packet[-4:]) if packet[4] == 5 else len(packet)
        self._busy_until = max(self._busy_until, loop.time()) + size / self._server.bytes_per_second
        self._queue.append(packet)
        loop.call_at(self._busy_until + self._server.round_trip_seconds, self._answer_next)

    def _answer_next(self):
        if not self.is_silent and (answer := self._answer(self._queue.popleft())):
            self.stdout.feed_data(self._server.garble(answer))

    def _answer(self, packet):
        server = self._server
        assert (
            int.from_bytes(packet[:4]) + 4
            == len(packet)
            <= (server.limits[0] if "limits" in server.extensions else 34_000)
        )
        if packet[4] == 1:
            offers = (string(f"{name}@openssh.com".encode()) + string(b"1") for name in server.extensions)
            return server.greeting + string(b"\2\0\0\0\3" + b"".join(offers))
        request, fields = split(packet[9:]) if packet[4] == 200 else (REQUESTS[packet[4]], packet[9:])
        server.requests.append(request := request.removesuffix("@openssh.com"))
        reply = server.intercept(request)
        if self.is_silent:
            return None
        try:
            kind, body = reply or getattr(self, f"_{request.replace('-', '_')}")(*split(fields)) or status(0)
        except KeyError:
            kind, body = status(2)
        return string(bytes([kind]) + packet[5:9] + body)

    def _new_handle(self, opened):
        self.handles[handle := str(next(self._numbers))] = opened
        return 102, string(handle.encode())

    def _create(self, path, entry):
        if self._entries[dirname(path)] != FOLDER or path in self._entries:
            return status(4)
        self._entries[path] = entry
        return None

    def _open(self, path, rest):
        return (rest[3] & 8 and self._create(path, bytearray())) or self._new_handle(self._entries[path])

    def _mkdir(self, path, rest):
        return self._create(path, FOLDER)

    def _close(self, handle, rest):
        del self.handles[handle]

    def _read(self, handle, rest):
        offset, size = struct.unpack(">QI", rest)
        data = bytes(self.handles[handle][offset : offset + min(size, self._server.read_size_max)])
        return (103, string(data)) if data else status(1)

    def _write(self, handle, rest):
        offset, size = struct.unpack(">QI", rest[:12])
        self.handles[handle][offset : offset + size] = rest[12:]

    def _stat(self, path, rest):
        return 105, attributes(self._entries[path])

    def _fstat(self, handle, rest):
        return 105, attributes(self.handles[handle])

    def _opendir(self, path, rest):
        inside = [(name[len(path) + 1 :], entry) for name, entry in self._entries.items() if dirname(name) == path]
        return self._new_handle([(".", self._entries[path]), ("..", FOLDER), *inside])

    def _readdir(self, handle, rest):
        some, self.handles[handle] = self.handles[handle][:100], self.handles[handle][100:]
        listed = b"".join(string(name.encode()) + string(b"") + attributes(entry) for name, entry in some)
        return (104, len(some).to_bytes(4) + listed) if some else status(1)

    def _remove(self, path, rest):
        del self._entries[path]

    def _rename(self, path, rest):
        return status(4) if split(rest)[0] in self._entries else self._posix_rename(path, rest)

    def _posix_rename(self, path, rest):
        self._entries[split(rest)[0]] = self._entries.pop(path)

    def _fsync(self, handle, rest):
        return None if "fsync" in self._server.extensions and handle in self.handles else status(4)

    def _limits(self, nothing, rest):
        return 201, struct.pack(">4Q", *self._server.limits)

    def _statvfs(self, path, rest):
        server = self._server
        return 201, struct.pack(
            ">11Q", 4096, 4096, 10**7, 10**6, server.free_blocks, 0, 0, 0, 0, server.mount_flags, 255
        )
