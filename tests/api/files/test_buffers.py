"""Data passes intact between capsa and a program's own buffers and streams."""

from __future__ import annotations

import asyncio
import io
import tarfile
import threading
from array import array
from contextlib import suppress

import pytest

import capsa
from capsa.api.files.put import NewFile
from capsa.api.files.stream_bridge import AHEAD_MAX
from capsa.client.encode.shared_writes import RECEIVED_SIZE_MAX, WHOLE_SIZE_MAX
from capsa.core.files.pages import CHUNK_SIZE
from capsa.errors import CapsaError, ChangedError, NotFoundError, UsageError
from tests.memory import tracing_buffers
from tests.node.network import noise

pytestmark = pytest.mark.gate


@pytest.fixture
async def client(tmp_path):
    await asyncio.to_thread(capsa.create_home, tmp_path / "home", name="ann", copies=0)
    async with capsa.AsyncClient(tmp_path / "home") as client:
        yield client


@pytest.mark.safety
@pytest.mark.parametrize("buffer_size", [65_536, AHEAD_MAX + 1])
async def test_a_stream_that_refills_one_buffer_is_stored_intact(client, buffer_size):
    content = noise(2 * buffer_size + 1000)

    async def pieces():
        source = io.BytesIO(content)
        buffer = bytearray(buffer_size)
        while size := source.readinto(buffer):
            yield memoryview(buffer)[:size].toreadonly()

    await client.write("file", pieces())
    assert await client.read("file") == content


@pytest.mark.safety
@pytest.mark.parametrize("kind", ["stream", "file"])
async def test_a_source_that_fails_before_its_end_stores_nothing(client, kind):
    async def pieces():
        yield noise(100_000)
        raise ConnectionResetError

    class FailingFile(io.BytesIO):
        def readinto(self, buffer):
            if count := super().readinto(buffer):
                return count
            raise ConnectionResetError

    with pytest.raises(CapsaError):
        await client.write("file", pieces() if kind == "stream" else FailingFile(noise(100_000)))
    with pytest.raises(NotFoundError):
        await client.read("file")


@pytest.mark.full
async def test_stalled_streams_stop_no_other_write_and_are_stored_when_they_continue(client, monkeypatch):
    monkeypatch.setattr("capsa.api.files.put.RECEIVING_SECONDS", 0.01)
    count = RECEIVED_SIZE_MAX // WHOLE_SIZE_MAX + 1
    stalled, continuing = asyncio.Barrier(count + 1), asyncio.Event()

    async def pieces(*, stalls):
        yield noise(70_000)
        if stalls:
            await stalled.wait()
            await continuing.wait()
        yield b"end"

    async with asyncio.TaskGroup() as group:
        for number in range(count):
            group.create_task(client.write(f"slow/{number}", pieces(stalls=True)))
        await stalled.wait()
        await client.write("fast", pieces(stalls=False))
        continuing.set()
    for path in ("fast", *(f"slow/{number}" for number in range(count))):
        assert await client.read(path) == noise(70_000) + b"end"


async def test_a_stream_may_resize_its_buffer_between_pieces(client):
    async def pieces():
        buffer = bytearray()
        for word in (b"one", b"", b"three"):
            buffer += word
            yield buffer
            buffer.clear()

    await client.write("file", pieces())
    assert await client.read("file") == b"onethree"


async def test_a_stream_of_wide_or_strided_buffers_is_stored_as_their_bytes(client):
    numbers = array("I", range(100))

    async def pieces():
        yield numbers
        yield memoryview(b"a-b-c")[::2]

    await client.write("file", pieces())
    assert await client.read("file") == numbers.tobytes() + b"abc"


async def test_several_files_that_are_generated_in_one_buffer_keep_their_own_content(client):
    def files():
        buffer = bytearray(3)
        for name in ("one", "two"):
            buffer[:] = name.encode()
            yield NewFile(name, buffer)

    await client.write_several(files())
    assert [await client.read(name) for name in ("one", "two")] == [b"one", b"two"]


class RawStream(io.RawIOBase):
    """An unbuffered stream that takes a limited number of bytes at a time, and keeps them without copying."""

    def __init__(self, limit):
        self.limit = limit
        self.pieces = []

    def write(self, data):
        self.pieces.append(data[: self.limit])
        return len(self.pieces[-1])


@pytest.fixture
async def film(client, tmp_path):
    content = noise(3_000_000)
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs" / "film").write_bytes(content)
    await client.backup(tmp_path / "docs")
    return content


async def test_a_tar_archive_is_whole_in_a_stream_with_short_writes(client, film):
    stream = RawStream(limit=65_536)
    await client.restore_as_tar("docs", stream)
    with tarfile.open(fileobj=io.BytesIO(b"".join(stream.pieces))) as archive:
        assert archive.extractfile("docs/film").read() == film


async def test_a_tar_archive_fails_in_a_stream_that_takes_nothing(client, film):
    with pytest.raises(UsageError, match="takes no more"):
        await client.restore_as_tar("docs", RawStream(limit=0))


async def test_a_slow_stream_gives_its_reservation_back_and_starts_no_thread(client, monkeypatch):
    # Otherwise the reservations would lapse by themselves.
    monkeypatch.setattr("capsa.client.encode.shared_writes.RECEIVING_SECONDS", 3600)
    count = RECEIVED_SIZE_MAX // WHOLE_SIZE_MAX + 1
    stalled, continuing = asyncio.Barrier(count + 1), asyncio.Event()

    async def pieces():
        yield noise(70_000)
        await stalled.wait()
        await continuing.wait()

    await client.write("first", b"")
    threads = threading.active_count()
    async with asyncio.timeout(60), asyncio.TaskGroup() as group:
        for number in range(count):
            group.create_task(client.write(f"slow/{number}", pieces()))
        await stalled.wait()
        assert threading.active_count() < threads + count
        continuing.set()
    assert await client.read("slow/0") == noise(70_000)


@pytest.mark.parametrize("size", [100_000, WHOLE_SIZE_MAX + 2_000_000])
@pytest.mark.parametrize("is_text", [False, True])
async def test_an_aborted_stream_frees_its_memory_without_the_cycle_collector(client, size, is_text):
    content = noise(size // 2).hex().encode() if is_text else noise(size)

    async def pieces():
        for start in range(0, size, 100_000):
            yield content[start : start + 100_000]
        raise ChangedError("The connection broke.")

    async def abort():
        with suppress(ChangedError):
            await client.write("file", pieces())
            pytest.fail("The write has succeeded.")
        await client.write("other", b"", new_version=True)

    await abort()
    with tracing_buffers() as buffer_bytes:
        await abort()
        assert buffer_bytes() < 100_000


async def test_a_piece_of_a_download_does_not_keep_the_read_ahead_buffer_in_memory(client):
    await client.write("file", noise(4 * CHUNK_SIZE))
    file = await client.open("file")
    sizes = {memoryview(piece.obj).nbytes async for piece in file.pieces(range(file.size), 256 * 1024)}
    assert max(sizes) < 2 * CHUNK_SIZE
