"""Reach targets from this computer: folders through the file system, buckets, and servers."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.home.bucket_settings import read_authorities, read_credentials, region_of
from capsa.api.home.other_home import borrow_home
from capsa.api.runtime import SystemEntropy
from capsa.core.control.targets import TargetAddress
from capsa.core.target_kinds import FOLDER_KIND, RCLONE_KIND, S3_KIND, SFTP_KIND, TargetKind
from capsa.core.targets.rclone_location import parse_rclone_location
from capsa.core.targets.sftp_location import parse_sftp_location
from capsa.platform.machine.drives import other_mounts, suppress_drive_dialogs
from capsa.runtime import concurrently
from capsa.stores.bucket.base import Bucket, BucketRefusedError
from capsa.stores.bucket.pacing import Pacer
from capsa.stores.targets.connections import Remote, SharedRemote
from capsa.stores.targets.contents import BorrowedDisk
from capsa.stores.targets.directory import DirectoryBucket

_MOUNTS_MAX: Final = 256


class Adapter(Struct, frozen=True):
    """The functions that parse and open the locations of one kind of remote backup target, such as SFTP or rclone."""

    parse: Callable[[str], object]
    """Checks a typed location, and returns a value whose `str` is its one stored spelling. Raises `UsageError`."""
    make: Callable[[str], Remote]
    """Returns the `Remote` for a stored location, without connecting."""
    find_local_folders: Callable[[str, str], Awaitable[list[Path]]]
    """Takes a stored location and its target's id, and returns the folders of this computer to which it leads."""


def _sftp_remote(location: str) -> Remote:
    # This import is deferred because most commands do not need it.
    from capsa.stores.targets.remote.sftp.bucket import SftpRemote

    return SftpRemote(parse_sftp_location(location), SystemEntropy())


def _rclone_remote(location: str) -> Remote:
    # This import is deferred because few users need the HTTP/2 library that it loads.
    from capsa.stores.targets.remote.rclone import RcloneRemote

    return RcloneRemote(location)


async def _sftp_folders(location: str, target_id: str) -> list[Path]:
    from capsa.stores.targets.remote.local_folders import find_sftp_folders

    return await find_sftp_folders(parse_sftp_location(location), target_id)


async def _rclone_folders(location: str, target_id: str) -> list[Path]:
    from capsa.stores.targets.remote.local_folders import find_rclone_folders

    return await find_rclone_folders(parse_rclone_location(location), target_id)


ADAPTERS: Final[Mapping[TargetKind, Adapter]] = {
    SFTP_KIND: Adapter(parse_sftp_location, _sftp_remote, _sftp_folders),
    RCLONE_KIND: Adapter(parse_rclone_location, _rclone_remote, _rclone_folders),
}


class SystemPlaces:
    """Opens the real locations of backup targets: local folders, S3 buckets, SFTP servers and rclone remotes.

    It implements `Places`. `authorities` is a file with further certificates to trust.

    It owns one connection for each location on a server, so whoever may have opened such a location calls `aclose`.
    """

    def __init__(self, authorities: str | None = None, home: Path | None = None) -> None:
        suppress_drive_dialogs()
        self._home = home
        self._authorities = authorities
        self._buckets: dict[tuple[TargetAddress, str], Bucket] = {}
        self._remotes: dict[str, SharedRemote] = {}
        self._s3_pacers: dict[TargetAddress, Pacer] = {}

    def open(self, address: TargetAddress, folder: str = "") -> Bucket:
        if len(self._buckets) > 4 * _MOUNTS_MAX:
            self._buckets.clear()
        if (address, folder) not in self._buckets:
            self._buckets[address, folder] = self._make_bucket(address, folder)
        return self._buckets[address, folder]

    def _make_bucket(self, address: TargetAddress, folder: str) -> Bucket:
        location = os.fsdecode(address.location)
        if address.kind is FOLDER_KIND:
            return DirectoryBucket(Path(location), folder)
        if address.kind is S3_KIND:
            return self._make_s3_bucket(address, f"{location}/{folder}".rstrip("/"))
        if address.kind not in ADAPTERS:
            raise BucketRefusedError("The target is of a kind that this version of capsa cannot use.", "Upgrade capsa.")
        if location not in self._remotes:
            self._remotes[location] = SharedRemote(ADAPTERS[address.kind].make(location))
        return self._remotes[location].bucket(folder)

    def _make_s3_bucket(self, address: TargetAddress, store: str) -> Bucket:
        # This import is deferred because most users have no bucket.
        from capsa.stores.bucket.s3 import S3Bucket

        credentials = partial(read_credentials, os.fsdecode(address.credentials))
        region = region_of(address.region)
        pacer = self._s3_pacers.setdefault(address, Pacer(shows_downloads=True, is_remote_target=True))
        bucket = S3Bucket(store, address.endpoint, region, credentials, read_authorities(self._authorities), pacer)
        bucket.check()
        return bucket

    async def close_idle(self, seconds: float) -> None:
        await concurrently([remote.close_if_idle(seconds) for remote in self._remotes.values()])

    async def aclose(self) -> None:
        await concurrently([remote.close() for remote in self._remotes.values()])

    def borrow(self, address: TargetAddress) -> AbstractAsyncContextManager[BorrowedDisk]:
        assert self._home is not None, "only a node borrows"
        return borrow_home(
            Path(os.fsdecode(address.location)) if address.kind.is_path else None, self._home / "recovering"
        )

    async def elsewhere(self, address: TargetAddress) -> Sequence[TargetAddress]:
        if not address.kind.is_path:
            return ()
        inside = address.location.removeprefix(address.mount)
        mounts = other_mounts(address.mount)
        return [replace(address, location=mount + inside, mount=mount) for mount in mounts[-_MOUNTS_MAX:]]
