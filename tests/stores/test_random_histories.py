"""Random histories of a segment store in which everything fails: nothing acknowledged is lost."""

from __future__ import annotations

import asyncio

import pytest

from capsa.stores.index import Index
from capsa.stores.tables.schema import ID_TIERS
from tests.stores.histories import TIERS, History
from tests.variants import few

SHARDS = 10


@pytest.fixture(autouse=True)
def small_tiers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Index.__init__, "__defaults__", (TIERS[: len(ID_TIERS) - 1],))


@pytest.mark.full
@pytest.mark.parametrize("seed", range(10))
async def test_a_random_history(seed: int) -> None:
    async with asyncio.timeout(60):
        await History(seed).run()


@pytest.mark.gate
@pytest.mark.parametrize("number", range(10))
async def test_a_fresh_history(number: int, fresh_seed: int) -> None:
    async with asyncio.timeout(60):
        await History(fresh_seed + number).run()


@pytest.mark.long
@pytest.mark.parametrize("shard", few(range(SHARDS), 0, rest="long"))
async def test_many_random_histories(shard: int) -> None:
    for seed in range(10 + shard, 510, SHARDS):
        try:
            async with asyncio.timeout(60):
                await History(seed).run()
        except BaseException as error:
            error.add_note(f"seed {seed}")
            raise
