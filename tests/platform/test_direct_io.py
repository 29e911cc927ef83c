"""Direct I/O gives the same bytes as ordinary I/O, or none, and never reuses a buffer that somebody still sees."""

from __future__ import annotations

import os
import random

import pytest

from capsa.platform.direct_io.buffers import AlignedPool, allocate_aligned
from capsa.platform.direct_io.transfers import UncachedReader, write_direct
from capsa.platform.durable_files import LARGE, read_at, sync_file, write_at
from capsa.platform.files import open_file


@pytest.fixture
def descriptor(tmp_path):
    opened = open_file(tmp_path / "file", os.O_RDWR | os.O_CREAT)
    yield opened
    os.close(opened)


def test_a_buffer_is_lent_again_only_when_its_last_view_is_gone():
    pool = AlignedPool(1, 4096)
    part = pool.take()[10:20].toreadonly()
    assert pool.take() is None
    del part
    assert len(pool.take()) == 4096


def test_blocks_keep_their_bytes_however_many_are_held(descriptor):
    data = random.Random(0).randbytes(LARGE + 20_000)
    write_at(descriptor, 0, [data])
    sync_file(descriptor)
    reader = UncachedReader()
    held = {offset: reader.read(descriptor, offset, LARGE) for offset in range(0, 20_000, 1001)}
    assert not any(held.values()) or all(block == data[offset:][:LARGE] for offset, block in held.items())


@pytest.mark.parametrize("offset", [0, 7, 4096])
@pytest.mark.parametrize("size", [100, 8192, 8292])
def test_a_direct_write_says_how_much_is_left_for_an_ordinary_write(descriptor, offset, size):
    memory = allocate_aligned(size)
    memory[:] = data = random.Random(0).randbytes(size)
    count = write_direct(descriptor, offset, memory)
    write_at(descriptor, offset + count, [memory[count:]])
    assert read_at(descriptor, 0, 2**16) == bytes(offset) + data
