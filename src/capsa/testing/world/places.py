"""Simulated drives for targets, and the mount points of one computer at which they are plugged in."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager

from capsa.core.control.targets import TargetAddress
from capsa.errors import CapsaError, NoSpaceError, NotFoundError
from capsa.stores.bucket.base import Bucket, BucketRefusedError, ObjectInfo, copy_error
from capsa.stores.targets.contents import BorrowedDisk, Subfolder
from capsa.stores.targets.directory import UNFINISHED, AbsentError
from capsa.testing.world.bucket import SimBucket


class SimDrive(SimBucket):
    """A disk or a share. Unlike a bucket it has no etags, and a file can be replaced.

    `quota` limits its size, and `choose_fault` injects faults. To roll it back, assign the `objects` of a `copy`.
    """

    def __init__(self) -> None:
        super().__init__(latency_s=0.002)
        self.is_read_only = False
        self.full_error: CapsaError = NoSpaceError("The target is full.", "Free some space on it, or use a larger one.")
        """The error for a write that does not fit. A server may use words that capsa does not know."""

    @property
    def size(self) -> int:
        """Return the bytes of all its files."""
        return sum(map(len, self.objects.values()))

    def copy(self) -> SimDrive:
        """Return another drive with the same files, as `cp -r` makes it."""
        other = SimDrive()
        other.objects = dict(self.objects)
        return other

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        async with self._request("put", name):
            self._check_writable()
            if self.size + len(data := b"".join(pieces)) > self.quota:
                raise copy_error(self.full_error)
            self.objects[name] = data
            return ""

    async def delete(self, name: str) -> None:
        self._check_writable()
        await super().delete(name)

    def _check_writable(self) -> None:
        if self.is_read_only:
            raise BucketRefusedError("The target is read-only.", "Mount it for writing; its disk may have failed.")

    def _info(self, name: str) -> ObjectInfo:
        return ObjectInfo(name, len(self.objects[name]), "")


def address_of(mount: str) -> TargetAddress:
    """Return the address of the drive at a mount point."""
    return TargetAddress(mount.encode(), mount.encode())


class SimPlaces:
    """The simulated drives and buckets that one computer can open as backup targets, implementing `Places`.

    A drive that several computers have mounted acts as a network share.
    """

    def __init__(self) -> None:
        self.mounted: dict[str, SimDrive] = {}
        self.buckets: dict[str, Bucket] = {}
        """The buckets that this computer can reach, by their locations, which may be of any kind but a folder."""
        self.on_request: Callable[[str, str], None] = lambda method, name: None
        """Is called as each request begins, and may pull the drive or cut the power."""

    def plug(self, drive: SimDrive, mount: str) -> None:
        """Mount a drive at this mount point alone, in place of the one that was there."""
        self.pull(drive)
        self.mounted[mount] = drive

    def pull(self, drive: SimDrive) -> None:
        """Unplug a drive. Requests that are under way fail, although they may have been carried out."""
        self.mounted = {mount: one for mount, one in self.mounted.items() if one is not drive}

    def open(self, address: TargetAddress, folder: str = "") -> Bucket:
        if not address.kind.is_path:
            bucket = self.buckets[address.location.decode()]
            return Subfolder(bucket, folder) if folder else bucket
        return _Folder(self, address.location.decode(), folder)

    async def elsewhere(self, address: TargetAddress) -> Sequence[TargetAddress]:
        return [other for other in map(address_of, self.mounted) if other != address and address.kind.is_path]

    async def close_idle(self, seconds: float) -> None:
        """Do nothing, because simulated targets have no connections."""

    async def aclose(self) -> None:
        """Do nothing, because simulated targets have no connections to close."""

    def borrow(self, address: TargetAddress) -> AbstractAsyncContextManager[BorrowedDisk]:
        raise NotFoundError("A simulated drive has no data directory.")


class _Folder:
    """A folder of whichever drive is at a mount point. Like a `DirectoryBucket`, it never creates that folder."""

    page_size = SimDrive.page_size
    billed_days_min = 0

    def __init__(self, places: SimPlaces, mount: str, folder: str) -> None:
        self.location = f"{mount}/{folder}"
        self._places = places
        self._mount = mount
        self._prefix = folder and f"{folder}/"

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        async with self._request("put", name, b"".join(pieces)) as drive:
            return await drive.put(self._prefix + name, pieces)

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        async with self._request("get", name) as drive:
            found = await drive.get(self._prefix + name, start, stop)
            return found and (found[0], ObjectInfo(name, found[1].size, ""))

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        async with self._request("list", folder) as drive:
            page = await drive.page(self._prefix + folder, self._prefix + after)
            return [ObjectInfo(one.name.removeprefix(self._prefix), one.size, "") for one in page]

    async def delete(self, name: str) -> None:
        async with self._request("delete", name) as drive:
            await drive.delete(self._prefix + name)

    @asynccontextmanager
    async def _request(self, method: str, name: str, data: bytes = b"") -> AsyncIterator[SimDrive]:
        """Yield the drive. If it is pulled as a write begins, half of the `data` stays in an unfinished file."""
        before = self._drive()
        self._places.on_request(method, name)
        if before is not None and data and self._drive() is not before:
            before.objects[f"{self._prefix}{name}.1-0{UNFINISHED}"] = data[: len(data) // 2]
        # If the hook has cut the power, the task is cancelled here, before the request takes effect.
        await asyncio.sleep(0)
        if (drive := self._drive()) is None:
            raise AbsentError
        yield drive
        if self._drive() is not drive:
            raise AbsentError

    def _drive(self) -> SimDrive | None:
        """Return the drive at the mount point, if it has this folder."""
        drive = self._places.mounted.get(self._mount)
        has_folder = drive and (not self._prefix or any(name.startswith(self._prefix) for name in drive.objects))
        return drive if has_folder else None
