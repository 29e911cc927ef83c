"""A program may reuse its buffer as soon as capsa asks for the next piece or the next file."""

from __future__ import annotations

import asyncio
import io
from array import array

import pytest

import capsa
from capsa.api.files.put import NewFile
from capsa.api.files.stream_bridge import AHEAD_MAX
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
