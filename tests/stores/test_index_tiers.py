"""The index's map from ids to numbers while rows move down its tiers: read beside, cut short by power, rebuilt."""

from __future__ import annotations

import threading
from contextlib import suppress
from pathlib import Path
from typing import Final

import apsw
import pytest

from capsa.core.ids import BlockId
from capsa.core.store.segments import RecordHeader, RecordKind
from capsa.stores.disk import Disk, SystemDisk
from capsa.stores.index import DecodedRecord, Index, SegmentState
from capsa.stores.recovery.startup import open_index
from capsa.stores.tables.id_map import range_of
from capsa.stores.tables.queries import Place, Queries
from capsa.stores.tables.schema import ID_TIERS, VERSION
from capsa.testing.store_cast import START, claim_id, claim_part, ids_of, make_blocks, running
from capsa.testing.world.disk import SimDisk
from tests.stores.contents import INDEX, check_derived
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk
from tests.variants import few

TIERS: Final = (16, 48, 96)


def an_id(number: int, prefix: int | None = None) -> BlockId:
    """An id that is nobody's hash; `prefix` are its first six bytes."""
    spread = (number * 2654435761) % 2**48 if prefix is None else prefix
    return BlockId(spread.to_bytes(6) + number.to_bytes(26))


def blocks(ids: list[BlockId]) -> list[DecodedRecord]:
    return [
        (
            RecordHeader(RecordKind.BLOCK, 8, block, claim_id(1), int(START)),
            Place(1, 64 + 96 * int.from_bytes(block[6:]) + 88, 8),
            None,
        )
        for block in ids
    ]


def about(kind: RecordKind, ids: list[BlockId]) -> DecodedRecord:
    return RecordHeader(kind, 32 * len(ids), bytes(32), claim_id(1), int(START)), Place(1, 8, 8), tuple(ids)


def state(frontier: int) -> SegmentState:
    return SegmentState(1, bytes(32), frontier, sealed=False)


def open_on(disk: Disk) -> Index:
    return Index(disk.database(INDEX, durable=False), TIERS)


def rows(disk: Disk) -> dict[str, int]:
    connection = disk.database(INDEX, durable=False)
    check_derived(connection)
    counts = {name: len(list(connection.execute(f"SELECT * FROM {name}"))) for name in ID_TIERS}
    connection.close()
    return counts


def made_disk() -> SimDisk:
    disk = sim_disk()
    disk.make_folder("store")
    return disk


@pytest.mark.gate
@pytest.mark.parametrize("size", few([100, 1, 10, 1000]))
def test_each_tier_stays_about_as_small_as_it_should(size: int) -> None:
    disk = made_disk()
    ids = [an_id(number) for number in range(1500)]
    for start in range(0, len(ids), size):
        if start % 500 == 0:
            index = open_on(disk)  # however short the lives of processes are
        index.commit(blocks(ids[start : start + size]), [state(start + 1)])
    counts = rows(disk)
    assert all(counts[name] <= 2 * tier + size for name, tier in zip(ID_TIERS[:-1], TIERS, strict=True)), counts
    assert index.missing([*ids, an_id(9999)]) == [an_id(9999)]
    index.commit([about(RecordKind.DISCARD, ids)], [])
    assert set(rows(disk).values()) == {0}


@pytest.mark.gate
def test_ids_that_begin_alike_are_told_apart() -> None:
    disk = made_disk()
    index = open_on(disk)
    alike = [an_id(number, prefix=7) for number in range(300)]
    for start in range(0, 300, 30):
        index.commit(blocks(alike[start : start + 30]), [state(start)])
    assert len({range_of(block) for block in alike}) == 1
    reader = Queries(disk.database(INDEX, durable=False))
    for queries in (index, open_on(disk), reader):
        assert [queries.place(block) for block in alike] == [record[1] for record in blocks(alike)]
        assert queries.missing([*alike, an_id(300, prefix=7)]) == [an_id(300, prefix=7)]
        assert queries.place(an_id(300, prefix=7)) is None
    index.commit([about(RecordKind.DISCARD, alike[::2])], [])
    assert reader.missing(alike) == alike[::2]
    rows(disk)


@pytest.mark.full
def test_readers_beside_the_writer_miss_nothing_that_is_committed(tmp_path: Path) -> None:
    (tmp_path / "store").mkdir()
    disk = SystemDisk(tmp_path)
    index = open_on(disk)
    ids = [an_id(number) for number in range(6000)]
    committed, looks = 0, 0
    done = threading.Event()
    wrong: list[str] = []

    def read() -> None:
        nonlocal looks
        queries = Queries(disk.database(INDEX, durable=False))
        while not done.is_set():
            before = committed
            missing = queries.missing(ids)
            if missing != ids[len(ids) - len(missing) :]:
                wrong.append("some blocks of a batch, or a later batch alone")
            if len(ids) - len(missing) < before:
                wrong.append("less than was committed")
            if before and queries.place(ids[looks % before]) is None:
                wrong.append("a block that was committed is not found")
            looks += 1
        queries.close()

    threads = [threading.Thread(target=read) for _ in range(2)]
    for thread in threads:
        thread.start()
    for start in range(0, len(ids), 20):
        index.commit(blocks(ids[start : start + 20]), [state(start + 20)])
        committed = start + 20
    while looks < 5:
        done.wait(0.01)
    done.set()
    for thread in threads:
        thread.join()
    assert wrong == []
    index.close()
    rows(disk)


def commit_until_the_power_fails(disk: SimDisk) -> int:
    """How many commits were told to be done."""
    told = 0
    with suppress(apsw.Error, OSError):
        index = open_on(disk)
        for told in range(40):
            ids = [an_id(number) for number in range(10 * told, 10 * told + 10)]
            gone = [an_id(number) for number in range(10 * told, 10 * told + 2)]
            index.commit([*blocks(ids), about(RecordKind.DISCARD, gone)], [state(told + 1)])
    return told


@pytest.mark.full
@pytest.mark.parametrize("share", range(3))
def test_power_failure_while_rows_move_leaves_whole_commits(share: int) -> None:
    whole = made_disk()
    commit_until_the_power_fails(whole)
    assert min(rows(whole).values()) > 0
    for step in range(1 + share, whole.steps + 1, 3 * 11):
        disk = made_disk()
        disk.power_fails_at = step
        told = commit_until_the_power_fails(disk)
        disk = disk.crash()
        disk.make_folder("store")
        index = open_index(disk, INDEX)
        known = index.segments()
        count = known[0].frontier if known else 0
        assert told - 1 <= count <= told + 1  # the newest transaction may come back undone, or done
        here = [an_id(number) for number in range(10 * count) if number % 10 >= 2]
        assert index.missing([*here, an_id(10 * count + 5)]) == [an_id(10 * count + 5)]
        rows(disk)


async def test_an_index_of_an_older_version_is_rebuilt() -> None:
    disk = sim_disk()
    stored = make_blocks(*range(1, 60))
    part = claim_part(claim_id(1), stored[:30])
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        await store.put(claim_id(1), stored)
        await store.claim(part)
        before = await store.stats()
    connection = disk.database(INDEX, durable=False)
    connection.execute("DROP TABLE blocks; CREATE TABLE blocks (id BLOB PRIMARY KEY, segment INTEGER NOT NULL)")
    connection.pragma("user_version", VERSION - 1)
    connection.close()
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert [await store.get(block) for block, _ in stored] == [data for _, data in stored]
        assert await store.claimed(ids_of(stored)) == ids_of(stored[:30])
        after = await store.stats()
        assert (after.blocks, after.size_bytes, after.claims) == (before.blocks, before.size_bytes, before.claims)
    rows(disk)
