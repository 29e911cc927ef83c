"""A folder tells a bad sector from a disk that has gone away, although the system reports both alike."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from capsa.core.targets.layout import DESCRIPTOR, DESCRIPTOR_COPY, VERSION, Descriptor
from capsa.stores.bucket.base import BucketError, UnreadableError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import read_descriptor
from capsa.stores.targets.directory import DirectoryBucket
from capsa.testing.world.places import SimDrive, address_of
from capsa.testing.world.sources import SeededEntropy
from capsa.testing.world.world import simulate
from tests.stores.targets.read_errors import fail_reads

OBJECT = "capsa-target/id/object"


async def filled(place):
    bucket = DirectoryBucket(place)
    await bucket.put(DESCRIPTOR, [b"{}"])
    await bucket.put(OBJECT, [b"0123456789"])
    return bucket


async def test_an_error_in_some_bytes_of_a_disk_that_answers_is_a_media_error(tmp_path, monkeypatch):
    bucket = await filled(tmp_path)
    fail_reads(monkeypatch, lambda status, start, stop: status.st_size == 10 and start <= 5 < stop)
    with pytest.raises(UnreadableError):
        await bucket.get(OBJECT, 0, 10)
    assert (await bucket.get(OBJECT, 6, 10))[0] == b"6789"


async def test_an_error_of_the_whole_disk_is_no_media_error(tmp_path, monkeypatch):
    bucket = await filled(tmp_path)
    fail_reads(monkeypatch, lambda status, start, stop: True)
    with pytest.raises(BucketError, match="Input/output error") as raised:
        await bucket.get(OBJECT, 0, 10)
    assert not isinstance(raised.value, UnreadableError)


async def test_a_single_error_is_overcome(tmp_path, monkeypatch):
    bucket, errors = await filled(tmp_path), iter([True])
    fail_reads(monkeypatch, lambda status, start, stop: next(errors, False))
    assert (await bucket.get(OBJECT, 0, 3))[0] == b"012"


async def test_a_small_file_that_comes_from_memory_does_not_make_a_failed_disk_seem_damaged(tmp_path, monkeypatch):
    bucket = await filled(tmp_path)
    for name in (OBJECT, f"{OBJECT}-2"):
        await bucket.put(name, [bytes(10_000)])
    await bucket.get(f"{OBJECT}-2", 5000, 6000)
    fail_reads(monkeypatch, lambda status, start, stop: status.st_size > 1000)
    with pytest.raises(BucketError) as raised:
        await bucket.get(OBJECT, 0, 10)
    assert not isinstance(raised.value, UnreadableError)


async def test_a_slow_read_that_has_failed_is_not_repeated(tmp_path, monkeypatch):
    bucket, failed = await filled(tmp_path), []
    monkeypatch.setattr("capsa.stores.targets.directory._SLOW_SECONDS", 0.0)
    fail_reads(monkeypatch, lambda status, start, stop: start == 5 and not failed.append(start))
    with pytest.raises(UnreadableError):
        await bucket.get(OBJECT, 5, 10)
    assert len(failed) == 1


class SlowDrive(SimDrive):
    """It serves one read at a time, and takes a minute to give up the file `bad`, even if nobody waits for that."""

    drive_seconds = DirectoryBucket.drive_seconds

    def __init__(self, bad):
        super().__init__()
        self._bad, self._busy_until = bad, 0.0

    async def get(self, name, start, stop):
        now = asyncio.get_running_loop().time()
        self._busy_until = max(now, self._busy_until) + (60 if name == self._bad else 0)
        await asyncio.sleep(self._busy_until - now)
        if name == self._bad:
            raise UnreadableError
        return await super().get(name, start, stop)


def test_a_slow_bad_sector_is_no_timeout():
    async def main(world):
        with pytest.raises(UnreadableError):
            await Requests(SlowDrive(OBJECT), world.host("ann").clock, SeededEntropy(0, "pauses")).get(OBJECT, 0, 1)

    simulate(main, 0)


def test_the_copy_is_read_after_a_slow_bad_sector_in_the_descriptor():
    descriptor = Descriptor(VERSION, "0" * 16, "usb", "0" * 64, "0" * 64, 30)

    async def main(world):
        drive = SlowDrive(DESCRIPTOR)
        drive.objects[DESCRIPTOR_COPY] = descriptor.encode()
        return await read_descriptor(SimpleNamespace(open=lambda address: drive), address_of("/media/usb"))

    assert simulate(main, 0) == descriptor
