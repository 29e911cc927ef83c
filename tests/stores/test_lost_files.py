"""Files of an open store are deleted, moved or replaced: it confirms only what a restart will find."""

from __future__ import annotations

import os

import pytest

from capsa.errors import DiskError
from capsa.stores.disk import SystemDisk
from capsa.testing.store_cast import claim_id, ids_of, release_of, running
from tests.stores.filling import BOTH, NEW, OPEN, SEALED, fill, keep, store_on
from tests.stores.rigs import sim_disk

FIRST, LAST = "store/segments/0000000001.segment", "store/segments/0000000002.segment"


class Older:
    """A disk of a third party, with nothing but the methods that the protocol demands."""

    def __init__(self, disk):
        for name in ("open", "names", "make_folder", "rename", "remove", "sync_folder", "space", "database"):
            setattr(self, name, getattr(disk, name))


@pytest.mark.parametrize("replaced", [False, True])
@pytest.mark.parametrize("name", ["", "store", "store/segments", "store/index.db"])
async def test_without_its_index_or_folder_a_store_confirms_nothing(name, replaced):
    disk = sim_disk()
    async with running(store_on(disk)) as store:
        await fill(store)
        disk.replace(name, disk.contents() if replaced else None)
        found = disk.contents()
        for change in (keep(store, 3, NEW), keep(store, 2, OPEN), store.release(release_of(claim_id(1)))):
            with pytest.raises(DiskError, match="deleted, moved or replaced"):
                await change
        assert await store.claimed(ids_of(BOTH)) == await store.present(ids_of(BOTH)) == []
        assert store.failure is not None
        assert store.lost_files.is_set()
        assert disk.contents() == found
    async with running(store_on(disk)) as store:
        await keep(store, 3, NEW)
        kept = BOTH if replaced or name == "store/index.db" else []
        assert await store.claimed(ids_of([*BOTH, *NEW])) == ids_of([*kept, *NEW])


@pytest.mark.parametrize("first", ["claimed", "damaged", "put"])
@pytest.mark.parametrize(("name", "lost"), [(FIRST, SEALED), (LAST, OPEN)], ids=["sealed", "open"])
@pytest.mark.parametrize("wrap", [lambda disk: disk, Older], ids=["disk", "older disk"])
async def test_a_deleted_segment_costs_only_its_own_blocks(wrap, name, lost, first, caplog):
    disk = sim_disk()
    async with running(store_on(wrap(disk))) as store:
        await fill(store)
        disk.replace(name)
        if first == "claimed":
            assert await store.claimed(ids_of(BOTH)) == [block for block in ids_of(BOTH) if block not in ids_of(lost)]
        elif first == "damaged":
            assert await store.damaged() == ids_of(lost)
        await keep(store, 3, [*BOTH, *NEW])
        assert store.failure is None
        assert caplog.text.count(f"{name} was deleted") == 1
    async with running(store_on(disk.crash())) as store:
        assert [await store.get(block) for block in ids_of([*BOTH, *NEW])] == [data for _, data in [*BOTH, *NEW]]


@pytest.mark.parametrize("name", [FIRST, LAST])
async def test_a_segment_that_is_replaced_by_an_older_copy_is_not_relied_on(name):
    disk = sim_disk()
    async with running(store_on(disk)) as store:
        await fill(store)
        disk.replace(name, {name: disk.content(name)[:3000]})
        await keep(store, 3, [*BOTH, *NEW])
    async with running(store_on(disk.crash())) as store:
        assert [await store.get(block) for block in ids_of([*BOTH, *NEW])] == [data for _, data in [*BOTH, *NEW]]


async def test_proofs_are_read_from_the_file_that_bears_the_name():
    disk = sim_disk()
    async with running(store_on(disk)) as store:
        await fill(store)
        disk.replace(FIRST, {FIRST: bytes(len(disk.content(FIRST)))})
        await store.claimed(ids_of(SEALED))
        assert await store.sample(SEALED[0][0], 0, 16) == (bytes(16), 12_000)


@pytest.mark.parametrize("name", [LAST, "store/index.db"])
async def test_a_file_that_goes_while_a_batch_is_synced(name):
    disk = sim_disk()
    async with running(store_on(disk)) as store:
        await fill(store)
        sync, found = disk.sync, disk.contents()

        def replace_and_sync(file, synced):
            disk.sync = sync
            disk.replace(name, found)
            sync(file, synced)

        disk.sync = replace_and_sync
        try:
            await store.put(claim_id(3), NEW)
        except DiskError:
            assert name != LAST
        else:
            assert name == LAST
            async with running(store_on(disk.crash())) as after:
                assert await after.get(NEW[0][0]) == NEW[0][1]


async def test_compaction_removes_nothing_from_a_store_that_took_the_place_of_its_own():
    disk = sim_disk()
    async with running(store := store_on(disk)):
        await fill(store)
        backup = disk.contents()
        await store.release(release_of(claim_id(1)))
        await store.discard(ids_of(SEALED), 0)
        disk.replace("store", backup)
        with pytest.raises(DiskError):
            await store.compact()
        assert disk.contents() == backup


@pytest.mark.parametrize("older", [True, False])
async def test_a_copy_that_is_written_over_the_open_segment_counts_only_if_it_has_all_records(older, tmp_path):
    async with running(store_on(SystemDisk(tmp_path))) as store:
        await keep(store, 1, NEW)
        backup = (tmp_path / FIRST).read_bytes()
        await keep(store, 2, OPEN)
        newest = (tmp_path / FIRST).read_bytes()
        assert len(backup) == len(newest)
        (tmp_path / FIRST).write_bytes(backup if older else newest)
        os.utime(tmp_path / FIRST, (1, 1))
        assert await store.claimed(ids_of(OPEN)) == ([] if older else ids_of(OPEN))
        await keep(store, 2, OPEN)
    async with running(store_on(SystemDisk(tmp_path))) as store:
        assert await store.get(OPEN[0][0]) == OPEN[0][1]
