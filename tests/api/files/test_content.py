"""`write` takes what programs have, says what it takes, and never stores a part of it."""

from __future__ import annotations

import asyncio
import concurrent.futures
import gzip
import io
import mmap
import os
import socket
import sqlite3
import tarfile
import tempfile
import threading
from array import array
from contextlib import closing
from http.client import HTTPResponse
from pathlib import Path

import numpy as np
import pytest
from fastapi import UploadFile

import capsa
from capsa.api import NewFile
from capsa.errors import CapsaError, ChangedError, UsageError
from tests.node.network import noise

SMALL = b"Salve, munde! \n\0" * 4
LARGE = noise(1_500_000).replace(b"\n", b" ")
"""One line, which is longer than asyncio's streams allow."""


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    root = tmp_path_factory.mktemp("content") / "home"
    capsa.create_home(root, copies=0)
    with capsa.Client(root) as client:
        yield client


@pytest.fixture
async def async_client(tmp_path):
    await asyncio.to_thread(capsa.create_home, tmp_path / "home", copies=0)
    async with capsa.AsyncClient(tmp_path / "home") as client:
        yield client


@pytest.fixture
def key(request):
    return request.node.name


def in_pieces(data, size=1000):
    return (data[start : start + size] for start in range(0, len(data), size))


def in_one_resized_buffer(data):
    buffer = bytearray()
    for piece in [b"", *in_pieces(data[:50], 7), *in_pieces(data[50:], 400_000)]:
        buffer.clear()
        buffer += piece
        yield buffer


async def in_async_pieces(data):
    for piece in in_pieces(data, 100_000):
        yield piece


def mapped(data):
    memory = mmap.mmap(-1, len(data))
    memory[:] = data
    return memory


def member_of_streamed_tar(data):
    header = tarfile.TarInfo("member")
    header.size = len(data)
    archive = tarfile.open(fileobj=io.BytesIO(header.tobuf() + data), mode="r|")  # noqa: SIM115 - it has no descriptor
    return archive.extractfile(archive.next())


class OnlyRead:
    """A file without any other method, which returns less than it is asked for."""

    def __init__(self, data):
        self._content = io.BytesIO(data)

    def read(self, size):
        return self._content.read(min(size, 5000))


SOURCES = {
    "bytearray": bytearray,
    "memoryview": memoryview,
    "array": lambda data: array("I", data),
    "numpy": lambda data: np.frombuffer(data, "<f4").reshape(2, -1),
    "numpy with gaps": lambda data: np.repeat(np.frombuffer(data, "u1"), 2)[::2],
    "numpy records": lambda data: np.frombuffer(data, [("Open", "<f4")]),
    "mmap": mapped,
    "file": io.BytesIO,
    "gzip": lambda data: gzip.open(io.BytesIO(gzip.compress(data, 1))),  # noqa: SIM115 - it has no descriptor
    "streamed tar": member_of_streamed_tar,
    "only read": OnlyRead,
    "UploadFile": lambda data: UploadFile(io.BytesIO(data)),
    "list": lambda data: list(in_pieces(data)),
    "generator": in_pieces,
    "resized buffer": in_one_resized_buffer,
    "asynchronous generator": in_async_pieces,
}


@pytest.mark.safety
@pytest.mark.parametrize("kind", SOURCES)
def test_each_kind_of_source_is_stored_whole(client, key, kind):
    for data in (SMALL, LARGE):
        client.write(key, SOURCES[kind](data), new_version=True)
        assert client.read(key) == data


@pytest.mark.safety
async def test_the_asynchronous_client_stores_the_same_and_its_own_files(async_client):
    reader = asyncio.StreamReader()
    reader.feed_data(LARGE)
    reader.feed_eof()
    await async_client.write("stream", reader)
    await async_client.write("generator", in_pieces(LARGE))
    async with await async_client.open("stream") as file:
        await async_client.write("copy", file)
        assert not file.closed
    assert [await async_client.read(key) for key in ("stream", "generator", "copy")] == [LARGE] * 3


def test_a_source_without_pieces_is_an_empty_file(client, key):
    assert client.write(key, iter(())).size == 0


def test_a_buffer_can_be_resized_after_its_write(client, key):
    buffer = bytearray(SMALL)
    client.write(key, buffer)
    buffer.clear()
    assert client.read(key) == SMALL


class TextReader:
    def read(self, size):
        return ""


class AsyncTextReader:
    async def read(self, size):
        return ""


class WholeReader:
    def read(self):
        return b"all at once"


class AsyncWholeReader:
    async def read(self):
        return b"all at once"


async def async_lines():
    yield "a line"


def spooled_text():
    with tempfile.SpooledTemporaryFile(mode="w+") as file:
        return file


NO_CONTENT = {
    "text": lambda: "soup",
    "empty text": str,
    "numpy text": lambda: np.str_("soup"),
    "None": lambda: None,
    "number": lambda: 7,
    "path": lambda: Path("soup.txt"),
    "empty dictionary": dict,
    "set": lambda: {b"one", b"two"},
    "numbers": lambda: [1, 2, 3],
    "a text after bytes": lambda: [LARGE, "soup"],
    "objects": lambda: np.array([b"one", None], dtype=object),
    "empty text file": io.StringIO,
    "spooled text file": spooled_text,
    "text reader": TextReader,
    "reader without a size": WholeReader,
    "asynchronous text reader": AsyncTextReader,
    "asynchronous reader without a size": AsyncWholeReader,
    "asynchronous lines": async_lines,
}


@pytest.mark.gate
@pytest.mark.parametrize("kind", NO_CONTENT)
def test_anything_else_is_a_usage_error_and_a_type_error(client, key, kind):
    with pytest.raises(TypeError) as raised:
        client.write(key, NO_CONTENT[kind]())
    assert isinstance(raised.value, UsageError)
    assert "binary" in raised.value.hint
    assert not list(client.ls(key))


def test_a_text_among_several_files_stores_none_of_them(client, key):
    with pytest.raises(TypeError, match="not of str"):
        client.write_several([NewFile(f"{key}/bytes", b"soup"), NewFile(f"{key}/text", "soup")])
    assert not list(client.ls(key))


@pytest.mark.safety
@pytest.mark.parametrize("start", [SMALL, LARGE], ids=["small", "large"])
@pytest.mark.parametrize(
    ("failure", "raised"),
    [
        (ZeroDivisionError, ZeroDivisionError),
        (KeyboardInterrupt, KeyboardInterrupt),
        (ConnectionResetError, CapsaError),
        (concurrent.futures.CancelledError, ChangedError),
    ],
)
def test_a_generator_that_fails_stores_nothing(client, key, start, failure, raised):
    def pieces():
        yield start
        raise failure

    with pytest.raises(raised):
        client.write(key, pieces())
    assert not list(client.ls(key))


@pytest.mark.safety
@pytest.mark.parametrize("start", [SMALL, LARGE], ids=["small", "large"])
async def test_a_source_that_is_cancelled_ends_the_write_and_stores_nothing(async_client, start):
    async def pieces():
        yield start
        download = asyncio.get_running_loop().create_future()
        download.cancel()
        yield await download

    async with asyncio.timeout(60):
        with pytest.raises(ChangedError, match="was cancelled"):
            await async_client.write("half", pieces())
    assert not [file async for file in async_client.ls()]


@pytest.mark.safety
def test_a_download_that_ends_early_is_not_stored(client, key):
    def response(size):
        near, far = socket.socketpair()
        with near, far:
            far.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\nSalve!" % size)
            answer = HTTPResponse(near)
        answer.begin()
        return answer

    with response(9) as cut_off, pytest.raises(ChangedError, match="3 bytes early"):
        client.write(key, cut_off)
    assert not list(client.ls(key))
    with response(6) as whole:
        assert client.write(key, whole).size == 6


@pytest.mark.gate
async def test_a_pipe_that_is_silent_holds_up_neither_other_writes_nor_its_cancellation(async_client):
    class Silent:
        def read(self, size):
            loop.call_soon_threadsafe(is_read.set)
            may_end.wait()
            return b""

    loop, is_read, may_end = asyncio.get_running_loop(), asyncio.Event(), threading.Event()
    writing = asyncio.create_task(async_client.write("silent", Silent()))
    try:
        async with asyncio.timeout(60):
            await is_read.wait()
            await async_client.write("other", io.BytesIO(LARGE))
            writing.cancel()
            await asyncio.wait([writing])
            await loop.shutdown_default_executor()  # as `asyncio.run` does at its end
    finally:
        may_end.set()
    assert [file.key async for file in async_client.ls()] == ["other"]


@pytest.mark.gate
def test_a_file_is_piped_from_a_client_into_the_same_client(client, key):
    client.write(f"{key}/source", LARGE)
    reading, writing = os.pipe()

    def send():
        with os.fdopen(writing, "wb") as pipe:
            pipe.write(client.read(f"{key}/source"))

    with concurrent.futures.ThreadPoolExecutor() as threads, os.fdopen(reading, "rb") as pipe:
        threads.submit(send)
        client.write(f"{key}/copy", pipe)
    assert client.read(f"{key}/copy") == LARGE


@pytest.mark.gate
async def test_the_asynchronous_client_runs_a_generator_in_one_other_thread(async_client):
    def pieces():
        for piece in in_pieces(LARGE):
            threads.add(threading.current_thread())
            yield piece

    threads = set()
    await async_client.write("file", pieces())
    [thread] = threads
    assert thread is not threading.current_thread()
    await asyncio.to_thread(thread.join)


@pytest.mark.gate
def test_a_generator_may_use_the_client_and_what_is_bound_to_its_thread(client, key):
    def dump():
        yield client.read(f"{key}/header")
        yield from (line.encode() for line in database.iterdump())

    client.write(f"{key}/header", b"-- dump\n")
    with closing(sqlite3.connect(":memory:")) as database:
        client.write(f"{key}/dump", dump())
    assert client.read(f"{key}/dump") == b"-- dump\nBEGIN TRANSACTION;COMMIT;"
