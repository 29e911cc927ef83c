"""The read-ahead of an open file: how much it fetches at once, and that it returns its memory."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.home.read_ahead import READ_AHEAD_SIZE, ReadAheadBudget
from capsa.core.files.pages import Kind
from capsa.errors import UnreachableError
from tests.node.network import noise

MIB = 1024 * 1024
CONTENT = noise(MIB + 1) * 30


class Ranges:
    """A reader of `CONTENT` that records the requested ranges, and fails once at each offset in `failing`."""

    def __init__(self, *failing):
        self.requested = []
        self._failing = set(failing)

    async def read_range(self, root, start, stop):
        self.requested.append((start, stop))
        await asyncio.sleep(0)
        if start in self._failing:
            self._failing.remove(start)
            raise UnreachableError("No holder answers.")
        return memoryview(CONTENT)[start:stop]


def open_file(ranges, budget):
    return AsyncStoredFile(ranges, SimpleNamespace(kind=Kind.FILE, size=len(CONTENT), entries=[object()]), budget)


def is_unused(budget):
    return budget.take(READ_AHEAD_SIZE) == READ_AHEAD_SIZE // 2


@pytest.mark.parametrize(("taken_by_others", "fetches_ahead"), [(0, 3), (READ_AHEAD_SIZE // 2, 1)])
def test_several_fetches_run_ahead_only_while_memory_is_ample(taken_by_others, fetches_ahead):
    async def scenario():
        ranges, budget = Ranges(), ReadAheadBudget()
        budget.take(taken_by_others)
        async with open_file(ranges, budget) as file:
            assert await file.read(13 * MIB) == CONTENT[: 13 * MIB]
            await asyncio.sleep(0)
            assert sum(start >= 13 * MIB for start, _ in ranges.requested) == fetches_ahead
            assert await file.read() == CONTENT[13 * MIB :]
        assert sum(stop - start for start, stop in ranges.requested) == len(CONTENT)

    asyncio.run(scenario())


def test_a_seek_or_a_failed_fetch_discards_all_fetches_ahead():
    async def scenario():
        budget = ReadAheadBudget()
        async with open_file(Ranges(13 * MIB), budget) as file:
            await file.read(13 * MIB)
            with pytest.raises(UnreachableError):
                await file.read(1)
            assert await file.read(8 * MIB) == CONTENT[13 * MIB : 21 * MIB]
            file.seek(5)
            assert await file.read(12 * MIB) == CONTENT[5 : 12 * MIB + 5]
        assert is_unused(budget)

    asyncio.run(scenario())
