"""Reach targets from this computer: folders through the file system, wherever their disk is mounted, and buckets."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.api.home.bucket_settings import read_authorities, read_credentials, region_of
from capsa.api.home.other_home import borrow_home
from capsa.core.control.targets import TargetAddress
from capsa.platform.machine.drives import other_mounts, suppress_drive_dialogs
from capsa.stores.bucket.base import Bucket
from capsa.stores.targets.contents import Borrowed
from capsa.stores.targets.directory import DirectoryBucket

_MOUNTS_MAX: Final = 256


class SystemPlaces:
    """The `Places` of this computer. `authorities` is the file of further certificates to trust."""

    def __init__(self, authorities: str | None = None, home: Path | None = None) -> None:
        suppress_drive_dialogs()
        self._home = home
        self._authorities = authorities
        self._buckets: dict[tuple[TargetAddress, str], Bucket] = {}

    def open(self, address: TargetAddress, folder: str = "") -> Bucket:
        if len(self._buckets) > 4 * _MOUNTS_MAX:
            self._buckets.clear()
        if (address, folder) not in self._buckets:
            self._buckets[address, folder] = self._make_bucket(address, folder)
        return self._buckets[address, folder]

    def _make_bucket(self, address: TargetAddress, folder: str) -> Bucket:
        location = os.fsdecode(address.location)
        if not address.is_bucket:
            return DirectoryBucket(Path(location), folder)
        from capsa.stores.bucket.s3 import S3Bucket  # here, since most homes have none

        credentials = partial(read_credentials, os.fsdecode(address.credentials))
        store, region = f"{location}/{folder}".rstrip("/"), region_of(address.region)
        bucket = S3Bucket(store, address.endpoint, region, credentials, read_authorities(self._authorities))
        bucket.check()
        return bucket

    def borrow(self, address: TargetAddress) -> AbstractAsyncContextManager[Borrowed]:
        assert self._home is not None, "only a node borrows"
        return borrow_home(
            None if address.is_bucket else Path(os.fsdecode(address.location)), self._home / "recovering"
        )

    async def elsewhere(self, address: TargetAddress) -> Sequence[TargetAddress]:
        if address.is_bucket:
            return ()
        inside = address.location.removeprefix(address.mount)
        mounts = other_mounts(address.mount)
        return [replace(address, location=mount + inside, mount=mount) for mount in mounts[-_MOUNTS_MAX:]]
