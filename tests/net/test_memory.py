"""Memory for bulk messages: lent out once at a time, kept within bounds."""

from __future__ import annotations

import asyncio
import gc
import tracemalloc
import weakref

import pytest

from capsa.net.memory import KEPT_SIZE_MAX, SIZE_MAX, BulkMemory
from tests.net.line import Side, join, settle

MIB = 1024 * 1024
KEPT_MAX = KEPT_SIZE_MAX // MIB


def test_what_somebody_still_looks_at_is_not_lent_again() -> None:
    memory = BulkMemory()
    first = memory.take(MIB)
    first[:] = b"a" * MIB
    part = first[10:20]
    del first
    memory.take(MIB)[:] = b"b" * MIB
    assert bytes(part) == b"a" * 10


def test_what_nobody_looks_at_any_more_is_lent_again() -> None:
    memory = BulkMemory()
    first = memory.take(MIB)
    owner = id(first.obj)
    del first
    assert id(memory.take(MIB - 30).obj) == owner


def test_memory_has_the_size_that_was_asked_for() -> None:
    memory = BulkMemory()
    for size in (1, MIB, MIB - 77, MIB + 77, SIZE_MAX, SIZE_MAX + 1):
        assert len(memory.take(size)) == size


@pytest.mark.parametrize(("before", "size"), [(MIB, 3 * MIB), (3 * MIB, MIB)])
def test_buffers_make_room_when_messages_have_another_size(before: int, size: int) -> None:
    memory = BulkMemory()
    lent = [memory.take(before) for _ in range(KEPT_MAX)]
    lent.clear()
    lent += [memory.take(size) for _ in range(KEPT_SIZE_MAX // size)]
    while lent:
        lent.pop()[:4] = b"kept"
    lent += [memory.take(size) for _ in range(KEPT_SIZE_MAX // size)]
    assert {bytes(view[:4]) for view in lent} == {b"kept"}


def test_idle_buffers_of_other_sizes_do_not_pile_up() -> None:
    memory = BulkMemory()
    tracemalloc.start()
    try:
        for size in range(MIB, 2 * MIB, MIB // 16):
            memory.take(size)
        assert tracemalloc.get_traced_memory()[0] < 6 * MIB
    finally:
        tracemalloc.stop()


def test_more_than_is_kept_is_still_lent() -> None:
    memory = BulkMemory()
    lent = [memory.take(MIB) for _ in range(2 * KEPT_MAX)]
    assert len({id(view.obj) for view in lent}) == 2 * KEPT_MAX


@pytest.mark.parametrize("secure", [True, False])
async def test_what_somebody_announced_goes_with_the_connection_and_not_with_the_collector(
    secure: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    lent: list[weakref.ref[memoryview]] = []

    def take(memory: BulkMemory, size: int) -> memoryview:
        buffer = memoryview(bytearray(size))
        lent.append(weakref.ref(buffer))
        return buffer

    monkeypatch.setattr(BulkMemory, "take", take)
    near, far = Side("near"), Side("far")
    join(near, far, secure=secure, room=100_000)
    await settle(near, far)
    near.send(bytes(1_000_000))
    while not lent:
        near.end.carry(1_000)
        await asyncio.sleep(0)
    gc.disable()
    try:
        near.end.abort()
        assert far.over
        assert lent[0]() is None
    finally:
        gc.enable()
