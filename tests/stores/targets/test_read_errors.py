"""A folder tells a bad sector from a disk that has gone away, although the system reports both alike."""

from __future__ import annotations

import errno
import os

import pytest

from capsa.core.targets.layout import DESCRIPTOR
from capsa.platform.durable_files import read_at
from capsa.stores.bucket.base import BucketError, UnreadableError
from capsa.stores.targets.directory import DirectoryBucket

OBJECT = "capsa-target/id/object"


def fail_reads(monkeypatch, fails):
    """Let those reads of a target's files fail for which `fails(status, start, stop)` holds."""

    def read(descriptor, offset, size):
        if fails(os.fstat(descriptor), offset, offset + size):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return read_at(descriptor, offset, size)

    monkeypatch.setattr("capsa.stores.targets.directory.read_at", read)


async def filled(place):
    bucket = DirectoryBucket(place)
    await bucket.put(DESCRIPTOR, [b"{}"])
    await bucket.put(OBJECT, [b"0123456789"])
    return bucket


async def test_an_error_in_some_bytes_of_a_disk_that_answers_is_a_media_error(tmp_path, monkeypatch):
    bucket = await filled(tmp_path)
    fail_reads(monkeypatch, lambda status, start, stop: start <= 5 < stop)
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
