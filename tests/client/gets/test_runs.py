"""The reader asks for runs only while blocks arrive fast, and keeps a bounded number of blocks in flight."""

from __future__ import annotations

import asyncio
import io
from itertools import combinations

import pytest

from capsa.client.gets.reader import FileReader
from capsa.client.gets.runs import WINDOW
from capsa.core.ids import BlockId
from capsa.errors import NotFoundError
from tests.client.vault import Vault
from tests.node.network import SMALL, noise

CHUNKS = 200
CONTENT = noise(CHUNKS * SMALL.chunk_size - 1001)


class Inline:
    """Workers that run their jobs at once."""

    async def run(self, lane, fn, /, *args, **kwargs):
        return fn(*args, **kwargs)


class Line(Vault):
    """A vault behind a connection that carries `rate` blocks per second. It has its own clock, so nothing waits."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, rate: float) -> None:
        super().__init__()
        self.cap = self.file("film", CONTENT).cap
        self.near = set(self.blocks)
        self.runs: list[int] = []
        self.requested = 0
        self._rate = rate
        self._now = 0.0
        self._busy = asyncio.Lock()
        monkeypatch.setattr("capsa.client.gets.runs.loop_time", lambda: self._now)

    async def _carry(self, count: int) -> None:
        self.requested += count
        async with self._busy:
            await asyncio.sleep(0)
            self._now += count / self._rate

    async def fetch(self, block: BlockId, size: int = 0, /, *, keep: bool = False) -> memoryview:
        if size:
            await self._carry(1)
        return await super().fetch(block)

    async def fetch_run(self, sizes, /) -> dict[BlockId, memoryview]:
        self.runs.append(len(sizes))
        await self._carry(len(found := await super().fetch_run(sizes)))
        return found

    async def read(self, out=None) -> bytes:
        reader, out = FileReader(self, workers=Inline(), shape=SMALL), out or io.BytesIO()
        await reader.read(await reader.open(self.cap), out)
        return out.getvalue()


async def test_up_to_a_gigabit_a_second_blocks_are_fetched_one_by_one(monkeypatch) -> None:
    line = Line(monkeypatch, rate=115)
    assert await line.read() == CONTENT
    assert not line.runs


async def test_on_a_fast_connection_most_blocks_come_in_runs(monkeypatch) -> None:
    line = Line(monkeypatch, rate=1000)
    assert await line.read() == CONTENT
    assert CHUNKS // 2 < sum(line.runs) <= CHUNKS - WINDOW
    assert line.requested == CHUNKS


async def test_blocks_that_a_run_lacks_are_fetched_singly(monkeypatch) -> None:
    line = Line(monkeypatch, rate=1000)
    line.near = set(list(line.blocks)[::2])
    assert await line.read() == CONTENT
    assert line.requested == CHUNKS


async def test_a_source_without_runs_is_seldom_asked_for_them(monkeypatch) -> None:
    line = Line(monkeypatch, rate=200)
    line.near = set()
    assert await line.read() == CONTENT
    assert 0 < len(line.runs) < 10


async def test_a_lost_block_in_a_run_fails_the_read_with_its_own_error(monkeypatch) -> None:
    line = Line(monkeypatch, rate=1000)
    lost = [block for block, data in line.blocks.items() if len(data) > SMALL.chunk_size][-20]
    del line.blocks[lost]
    line.near.remove(lost)
    with pytest.raises(NotFoundError):
        await line.read()


@pytest.mark.parametrize(("rate", "most"), [(10, WINDOW), (1000, 26)])
async def test_a_reader_is_only_a_few_blocks_ahead_of_its_output(monkeypatch, rate, most) -> None:
    line, ahead = Line(monkeypatch, rate), []

    class Watching(io.BytesIO):
        def write(self, data):
            ahead.append(line.requested - len(ahead))
            return super().write(data)

    assert await line.read(Watching()) == CONTENT
    assert max(ahead) <= most


async def test_a_range_in_memory_has_the_right_bytes_at_all_edges_of_chunks() -> None:
    vault, size = Vault(), SMALL.chunk_size
    content = noise(4 * size - 1001)
    reader = FileReader(vault, workers=Inline(), shape=SMALL)
    root = await reader.open(vault.file("film", content).cap)
    for start, stop in combinations((0, 1, size - 1, size, size + 1, 3 * size, len(content), 5 * size, 6 * size), 2):
        assert await reader.read_range(root, start, stop) == content[start:stop]


async def test_a_run_of_equal_chunks_is_fetched_once(monkeypatch) -> None:
    monkeypatch.setattr("capsa.client.gets.runs.RUN_RATE", 0)
    vault, zeros = Vault(), bytes(6 * SMALL.chunk_size)
    reader = FileReader(vault, workers=Inline(), shape=SMALL)
    root = await reader.open(vault.file("zeros", zeros).cap)
    vault.fetched = 0
    assert await reader.read_range(root, 0, root.size) == zeros
    assert vault.fetched == 2
