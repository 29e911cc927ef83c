"""A real store is moved while it is open, which Windows does not allow."""

from __future__ import annotations

import shutil

import pytest

from capsa.errors import DiskError
from capsa.stores.disk import SystemDisk
from capsa.testing.store_cast import ids_of, running
from tests.stores.filling import BOTH, NEW, fill, keep, store_on


@pytest.mark.parametrize("name", ["store", "store/segments", "store/index.db", "store/index.db-wal"])
async def test_a_store_goes_on_once_its_files_are_moved_back(name, tmp_path):
    async with running(store_on(SystemDisk(tmp_path))) as store:
        await fill(store)
        (tmp_path / name).rename(tmp_path / "aside")
        with pytest.raises(DiskError, match="moved"):
            await keep(store, 3, NEW)
        (tmp_path / "aside").rename(tmp_path / name)
        await keep(store, 3, NEW)
        assert await store.claimed(ids_of([*BOTH, *NEW])) == ids_of([*BOTH, *NEW])
        assert store.failure is None


async def test_a_real_store_that_is_replaced_by_its_copy_is_noticed(tmp_path):
    async with running(store_on(SystemDisk(tmp_path))) as store:
        await fill(store)
        shutil.copytree((tmp_path / "store").rename(tmp_path / "aside"), tmp_path / "store")
        with pytest.raises(DiskError, match="replaced"):
            await keep(store, 3, NEW)
