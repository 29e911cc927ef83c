"""Reach targets from this computer: folders through the file system, wherever their disk is mounted, and buckets."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager, suppress
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.api.home.bucket_settings import read_authorities, read_credentials, region_of
from capsa.api.home.other_home import borrow_home
from capsa.core.control.targets import TargetAddress
from capsa.stores.bucket.base import Bucket
from capsa.stores.targets.contents import Borrowed
from capsa.stores.targets.directory import DirectoryBucket

_MOUNTS_MAX: Final = 256
_NO_DISKS: Final = re.compile(
    rb"(/proc|/sys|/dev|/snap|/run/(?!media/)|/var/lib/(docker|containers|snapd))(/|$|(?<=/))"
)
"""Mount points that are not searched for a target."""


class SystemPlaces:
    """The `Places` of this computer. `authorities` is the file of further certificates to trust."""

    def __init__(self, authorities: str | None = None, home: Path | None = None) -> None:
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
            return DirectoryBucket(Path(location, folder))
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
        if address.is_bucket or address.mount == b"/":
            return ()
        inside = address.location.removeprefix(address.mount)
        mounts = [
            mount for mount in mount_points() if mount not in (b"/", address.mount) and not _NO_DISKS.match(mount)
        ]
        return [replace(address, location=mount + inside, mount=mount) for mount in mounts[-_MOUNTS_MAX:]]


def mount_points() -> list[bytes]:
    """Return where file systems are mounted, without asking any of them: a share may hang."""
    if sys.platform == "darwin":
        return [b"/", *(bytes(path) for path in Path("/Volumes").iterdir())]
    with suppress(OSError):
        rows = [line.split() for line in Path("/proc/self/mounts").read_bytes().splitlines()]
        escaped = dict.fromkeys(row[1] for row in rows if row[2] != b"autofs")  # looking into these mounts them
        return [re.sub(rb"\\([0-7]{3})", lambda match: bytes([int(match[1], 8)]), mount) for mount in escaped]
    return [b"/"]


def mount_of(path: bytes) -> bytes:
    """Return the mount point of an absolute path without links."""
    around = (mount for mount in mount_points() if (path + b"/").startswith(mount.rstrip(b"/") + b"/"))
    return max(around, key=len, default=b"/")


def disk_of(path: Path) -> int:
    """Return a number that is the same for all paths on one disk, also in two of its partitions; raises `OSError`."""
    device = path.stat().st_dev
    described = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
    with suppress(OSError, ValueError):
        if (described / "partition").exists():
            major, minor = map(int, (described.resolve().parent / "dev").read_text().split(":"))
            return os.makedev(major, minor)
    return device
