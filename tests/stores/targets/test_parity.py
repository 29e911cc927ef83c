"""`ParityBucket` on a simulated disk with wrong bytes, bad sectors, misleading sidecars and too little space."""

from __future__ import annotations

import asyncio
from functools import wraps

import pytest

from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.core.targets.layout import parity_path, parse_object_path
from capsa.core.targets.sidecars import encode_sidecar
from capsa.errors import NoSpaceError
from capsa.runtime import concurrently, loop_time
from capsa.stores.bucket.base import UnreadableError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.parity import ParityBucket, ParityContext
from capsa.testing.targets import TARGET_CHECKS
from capsa.testing.world.bucket import RequestFault
from capsa.testing.world.places import SimDrive, SimPlaces, address_of
from capsa.testing.world.world import simulate
from tests.core.targets.parity_reference import PREFIX, sample_object
from tests.stores.rigs import InlineWorkers

SECTOR = 4096


class Disk(SimDrive):
    """Each try of one of its `bad` sectors takes a minute. `bucket` is this disk with parity."""

    drive_seconds = 150.0

    def __init__(self):
        super().__init__()
        self.bad, self.corrected = {}, {}
        clock, entropy = SystemClock(), SystemEntropy()
        self.context = ParityContext(
            InlineWorkers(), clock, entropy, asyncio.create_task, lambda: True, self.note, self.corrected.keys
        )
        self.bucket = Requests(ParityBucket(self, self.context), clock, entropy)

    async def note(self, path, sectors):
        self.corrected[path] = list(sectors)

    async def get(self, name, start, stop):
        end = min(stop, len(self.objects.get(name, b"")))
        if any(max(start, one * SECTOR) < min(end, (one + 1) * SECTOR) for one in self.bad.get(name, ())):
            await asyncio.sleep(60)
            raise UnreadableError
        return await super().get(name, start, stop)

    async def store(self, size=400_000, number=1, prefix=PREFIX):
        """Write an object, by default of two columns; return its path and its bytes."""
        name, pieces = sample_object(size, number)
        await self.bucket.put(path := f"{prefix}/{name}", pieces)
        return path, b"".join(pieces)

    async def read(self, path, start=0, stop=10**7):
        return (await self.bucket.get(path, start, stop))[0]

    def flip(self, path, *sectors):
        data = bytearray(self.objects[path])
        for sector in sectors:
            data[sector * SECTOR + 30] ^= 1
        self.objects[path] = bytes(data)

    def spoil(self, path, *sectors):
        self.bad[path] = sectors


@pytest.fixture
def disk():
    return Disk()


def simulated(test):
    return wraps(test)(lambda **arguments: simulate(lambda world: test(**arguments), 0))


both_damages = pytest.mark.parametrize("damage", [Disk.flip, Disk.spoil])


@pytest.mark.parametrize("check", TARGET_CHECKS)
@simulated
async def test_it_is_a_bucket_like_any_other(disk, check):
    (places := SimPlaces()).plug(disk, "/usb")
    await check(lambda folder="": ParityBucket(places.open(address_of("/usb"), folder), disk.context))


@both_damages
@pytest.mark.parametrize(("size", "sectors"), [(100, [0]), (400_000, [0, 98]), (400_000, [14, 15, 16, 17])])
@simulated
async def test_reads_correct_damage_and_write_nothing(disk, damage, size, sectors):
    path, data = await disk.store(size)
    damage(disk, path, *sectors)
    for _ in ("examined", "remembered"):
        began = loop_time()
        pieces = await concurrently(disk.read(path, at, at + 30_001) for at in range(1, len(data), 30_001))
        assert b"".join(pieces) == data[1:]
    assert loop_time() < began + 60, "a bad sector was tried again"
    assert await disk.read(path) == data
    assert disk.corrected[path] and disk.requests["put"] == 2


@pytest.mark.parametrize("size", [95 * SECTOR, 96 * SECTOR - 1, 96 * SECTOR + 1, -1])
@simulated
async def test_a_truncated_end_is_recovered(disk, size):
    path, data = await disk.store()
    disk.objects[path] = data[:size]
    assert await disk.read(path) == data
    assert await disk.read(path, 5) == data[5:]


@both_damages
@pytest.mark.parametrize("sector", range(4), ids=["index", "P", "Q", "second index"])
@simulated
async def test_a_damaged_sidecar_still_corrects(disk, damage, sector):
    path, data = await disk.store(50_000)
    damage(disk, path, 3)
    damage(disk, parity_path(path), sector)
    assert await disk.read(path) == data


@simulated
async def test_damage_beyond_parity_costs_only_its_own_sectors_and_only_while_it_lasts(disk):
    path, data = await disk.store()
    disk.spoil(path, 2, 4, 6, 51)
    with pytest.raises(UnreadableError):
        await disk.read(path)
    assert await disk.read(path, 7 * SECTOR) == data[7 * SECTOR :]
    disk.spoil(path, 51)
    assert await disk.read(path, 1) == data[1:]


@pytest.mark.parametrize("is_object_damaged", [False, True])
@pytest.mark.parametrize("differing", [[20], [20, 22, 24], [20, 21, 23, 25]])
@simulated
async def test_a_sidecar_of_other_bytes_never_changes_good_data(disk, differing, is_object_damaged):
    path, data = await disk.store()
    disk.flip(path, *differing)
    sidecar = encode_sidecar(parse_object_path(path), [disk.objects[path]])
    disk.objects = {path: data, parity_path(path): b"".join(sidecar)}
    if is_object_damaged:
        disk.flip(path, 71, 73, 75)
    for _ in ("examined", "remembered"):
        assert await disk.read(path, 0, 60 * SECTOR) == data[: 60 * SECTOR]
    assert not disk.corrected


@simulated
async def test_neither_a_sidecar_nor_the_cache_brings_back_a_deleted_object(disk):
    path, data = await disk.store(100)
    disk.flip(path, 0)
    assert await disk.read(path) == data
    del disk.objects[path]
    assert await disk.bucket.get(path, 0, 1) is await disk.bucket.get(path, 0, len(data)) is None


@simulated
async def test_reading_a_whole_object_shows_that_its_sidecar_no_longer_helps(disk):
    path, data = await disk.store()
    disk.flip(path, 9)
    assert await disk.read(path) == data
    del disk.objects[parity_path(path)]
    assert await disk.read(path) == disk.objects[path]


@simulated
async def test_a_correction_outlives_an_impatient_reader(disk):
    path, data = await disk.store()
    disk.spoil(path, 0, 21, 40, 61)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(disk.read(path, 0, 9), 100)
    await asyncio.sleep(600)
    assert await asyncio.wait_for(disk.read(path, 0, 9), 1) == data[:9]


@pytest.mark.full
@simulated
async def test_a_burst_is_not_tried_sector_by_sector(disk):
    path, data = await disk.store(3_200_000)
    disk.spoil(path, *range(32, 64))
    began = loop_time()
    assert await disk.read(path) == data
    assert (loop_time() - began) // 60 == 3


@simulated
async def test_readers_share_one_read_of_the_index_and_the_cache_is_bounded(disk, monkeypatch):
    monkeypatch.setattr("capsa.stores.targets.correction._CACHE_SIZE", 3000)
    paths = [(await disk.store(100, number))[0] for number in range(3)]
    for number, index_reads in ((0, 1), (1, 1), (0, 0), (2, 1), (0, 0), (1, 1)):
        disk.requests.clear()
        await concurrently(disk.read(paths[number], at, at + 1) for at in range(5))
        assert disk.requests["get"] == 5 + index_reads


@pytest.mark.parametrize("trouble", [RequestFault.BUSY, RequestFault.REFUSED, RequestFault.HANGS])
@simulated
async def test_trouble_with_a_sidecar_fails_nothing(disk, trouble):
    disk.choose_fault = lambda method, name: trouble if "/parity" in name else None
    path, data = await disk.store(100)
    assert await disk.read(path) == data
    await disk.bucket.delete(path)
    assert not disk.objects


@simulated
async def test_all_parity_gives_way_to_objects_that_fit_exactly(disk):
    other = "f" * 16
    await disk.bucket.put(f"states/{other}-0000000001-000000000001", [b"state"])
    _, data = await disk.store(20_000, prefix=other)
    disk.quota = len(b"state") + 10 * len(data)
    for first in (0, 3, 6):
        await concurrently(disk.store(20_000, number) for number in range(first, first + 3))
    assert len(disk.objects) == 11 and disk.context.lacks_space


@simulated
async def test_no_more_parity_gives_way_than_needed_and_never_that_of_a_damaged_object(disk):
    (path, data), *_ = [await disk.store(100, number) for number in range(4)]
    disk.objects[stray := f"{PREFIX}/parity/photo.jpg"] = b"not capsa's"
    disk.flip(path, 0)
    await disk.read(path)
    disk.quota = disk.size
    await disk.store(100, 5)
    assert disk.requests["delete"] == 1
    with pytest.raises(NoSpaceError):
        await disk.store()
    assert await disk.read(path) == data and stray in disk.objects


@both_damages
@simulated
async def test_a_full_disk_keeps_the_parity_of_damage_that_no_read_has_met(disk, damage):
    (path, data), _ = [await disk.store(20_000, number) for number in range(2)]
    await disk.bucket.put(state := f"states/{PREFIX}-0000000001-000000000001", [bytes(100)])
    damage(disk, path, 1)
    damage(disk, state, 0)
    disk.quota = disk.size
    with pytest.raises(NoSpaceError):
        await disk.store()
    assert disk.requests["delete"] == 1
    assert await disk.read(path) == data and disk.objects[parity_path(state)] == bytes(100)


@simulated
async def test_a_full_disk_keeps_the_sidecar_of_a_damaged_object_even_if_it_cannot_be_read_now(disk):
    path, _ = await disk.store(20_000)
    disk.flip(path, 1)
    disk.choose_fault = lambda *request: RequestFault.BUSY if request == ("get", parity_path(path)) else None
    disk.quota = disk.size
    with pytest.raises(NoSpaceError):
        await disk.store()
    assert parity_path(path) in disk.objects
