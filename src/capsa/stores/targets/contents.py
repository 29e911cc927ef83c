"""Find and create targets, and list and delete their files (`capsa.core.targets.layout`)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from typing import Final, Protocol

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice
from capsa.core.control.targets import TargetAddress
from capsa.core.target_kinds import S3_KIND
from capsa.core.targets.layout import (
    DESCRIPTOR,
    DESCRIPTOR_COPY,
    DESCRIPTOR_SIZE_MAX,
    README,
    README_NAME,
    Descriptor,
    prefix_of,
)
from capsa.errors import CapsaError, FormatError, HomeError
from capsa.stores.bucket.base import Bucket, BucketError, ObjectInfo, SilenceError, UnreadableError, drive_seconds_of
from capsa.stores.bucket.lag import may_lag
from capsa.stores.bucket.pacing import pacer_of
from capsa.stores.bucket.requests import Requests
from capsa.stores.disk import Disk
from capsa.stores.targets.connections import LoginError
from capsa.stores.targets.directory import DriveError, OutOfReachError

_DESCRIPTOR_SECONDS: Final = 20.0
"""The timeout for reading a target's descriptor, after any login. It allows for a sleeping disk to spin up."""
_COPY_SECONDS: Final = 50.0
"""The timeout for reading the descriptor's spare copy, while the drive may still be busy with a bad sector."""
_OPTIONS: Final = {"'capsa up --store-credentials FILE'": "--credentials", "--store-": "--", "--store ": "the address "}
"""Replacements that turn the option names in a bucket store's error hints into those of a target."""


class BorrowedDisk(Struct, frozen=True):
    """A temporary view of another node's data directory, through which its store can be opened without changing it."""

    disk: Disk
    statements: tuple[bytes, ...] = ()
    """The signed membership records with which the other node's data directory was created."""


class Places(Protocol):
    """The interface that opens targets by their addresses and owns their connections. The simulation implements it."""

    def open(self, address: TargetAddress, folder: str = "") -> Bucket:
        """Return a `Bucket` for a folder of a target, without any request. Raises `UsageError` for a bad address."""
        ...

    async def elsewhere(self, address: TargetAddress) -> Sequence[TargetAddress]:
        """Return the other addresses that a target would have if its disk were mounted at another place."""
        ...

    def borrow(self, address: TargetAddress) -> AbstractAsyncContextManager[BorrowedDisk]:
        """Provide a temporary view of another node's data directory, to open its block store without changing it.

        If the address is a bucket, the view is an empty disk.
        """
        ...

    async def close_idle(self, seconds: float) -> None:
        """Close the connections that no request has used for at least this long. Their buckets stay usable."""
        ...

    async def aclose(self) -> None:
        """Close all connections, and wait until their processes have ended."""
        ...


class Subfolder:
    """The objects below a folder of a `Bucket`, as a `Bucket`."""

    def __init__(self, bucket: Bucket, folder: str) -> None:
        self.location = f"{bucket.location}/{folder}"
        self.page_size = bucket.page_size
        self.billed_days_min = bucket.billed_days_min
        self.drive_seconds = drive_seconds_of(bucket)
        self.may_lag = may_lag(bucket)
        self.pacer = pacer_of(bucket)
        self._bucket = bucket
        self._prefix = f"{folder}/"

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        return await self._bucket.put(self._prefix + name, pieces)

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        found = await self._bucket.get(self._prefix + name, start, stop)
        return found and (found[0], replace(found[1], name=name))

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        page = await self._bucket.page(self._prefix + folder, after and self._prefix + after)
        return [replace(one, name=one.name.removeprefix(self._prefix)) for one in page]

    async def delete(self, name: str) -> None:
        await self._bucket.delete(self._prefix + name)


async def read_descriptor(places: Places, address: TargetAddress, *, is_glance: bool = False) -> Descriptor | None:
    """Read the descriptor file that identifies the target at an address; None if there is no target.

    If the descriptor is damaged, unreadable or missing, its spare copy is read. On a drive or an eventually consistent
    service, that also happens after a timeout. `is_glance` turns this off, for a quick probe where no target is
    expected. Raises `BucketError`, and the errors of `Descriptor.parse`.
    """
    try:
        return await _read_descriptor(places.open(address), is_glance=is_glance)
    except CapsaError as error:
        if address.kind is not S3_KIND:
            error.message = error.message.replace("The bucket", "The target", 1)
        error.advice = with_target_options(error.advice)
        raise


def with_target_options(advice: Advice) -> Advice:
    """Return the advice of a bucket's error with the options that a target has, in place of those of a node's store."""
    text = advice.text
    for option, ours in _OPTIONS.items():
        text = text.replace(option, ours)
    return advice if text == advice.text else Advice(text, advice.web)


async def _read_descriptor(bucket: Bucket, *, is_glance: bool) -> Descriptor | None:
    failure: CapsaError | None = None
    is_patient = bool(drive_seconds_of(bucket) or may_lag(bucket)) and not is_glance
    for name, seconds in (
        (DESCRIPTOR, _DESCRIPTOR_SECONDS),
        (DESCRIPTOR_COPY, _COPY_SECONDS if is_patient else _DESCRIPTOR_SECONDS),
    ):
        try:
            async with pacer_of(bucket).attempt(seconds):
                found = await _get_descriptor(bucket, name)
            if found and not _is_unfinished_copy(bucket, name, found[0]):
                return Descriptor.parse(found[0])
        except SilenceError as error:
            if not is_patient:
                raise
            failure = error
        except DriveError as error:
            failure = error
        # The copy is also tried for a descriptor of a newer format (`HomeError`), since its version may be damaged.
        except (FormatError, HomeError, UnreadableError) as error:
            failure = error
    if failure is not None:
        raise failure
    return None


def _is_unfinished_copy(bucket: Bucket, name: str, data: bytes) -> bool:
    """Whether a file is the descriptor's spare copy, cut short by an interrupted upload.

    The copy is written before the descriptor, so such a file does not show that a target exists.
    """
    return may_lag(bucket) and name == DESCRIPTOR_COPY and not data.endswith(b"}\n")


async def _get_descriptor(bucket: Bucket, name: str) -> tuple[bytes, ObjectInfo] | None:
    try:
        return await bucket.get(name, 0, DESCRIPTOR_SIZE_MAX)
    except UnreadableError as error:
        if _is_unfinished_copy(bucket, name, b""):
            return None
        raise UnreadableError(f"The file {name} cannot be read.", error.hint) from None
    except DriveError, LoginError, OutOfReachError:
        raise
    # The retry may succeed, because a service reports some settings, such as its region, only in a refusal.
    except BucketError:
        return await bucket.get(name, 0, DESCRIPTOR_SIZE_MAX)


async def create_target(requests: Requests, descriptor: Descriptor) -> None:
    """Write the initial files of a new target. The descriptor comes last, because it makes the target exist.

    If an eventually consistent service shows another target meanwhile, that target stays. So read the descriptor
    afterwards.
    """
    await requests.put(f"{descriptor.folder}/{README_NAME}", [README])
    for name in (DESCRIPTOR_COPY, DESCRIPTOR):
        if requests.may_lag and await _read_descriptor(requests.bucket, is_glance=False) not in (None, descriptor):
            return
        await requests.put(name, [descriptor.encode()])


async def replace_descriptor(requests: Requests, descriptor: Descriptor) -> None:
    """Overwrite a target's descriptor. Its spare copy comes first, so that an interruption leaves the old one valid."""
    for name in (DESCRIPTOR_COPY, DESCRIPTOR):
        await requests.put(name, [descriptor.encode()])


async def repair_descriptor(requests: Requests, descriptor: Descriptor) -> None:
    """Restore a target's damaged descriptor from its spare copy, or the copy from the descriptor.

    The intact file must match `descriptor`, which shows that this is still the same disk.
    """

    async def read(name: str) -> bytes | None:
        with suppress(FormatError, HomeError, UnreadableError):
            found = await requests.get(name, 0, DESCRIPTOR_SIZE_MAX)
            return found[0] if found and Descriptor.parse(found[0]) == descriptor else None
        return None

    for name, other in ((DESCRIPTOR, DESCRIPTOR_COPY), (DESCRIPTOR_COPY, DESCRIPTOR)):
        if await read(name) is None and (intact := await read(other)):
            await requests.put(name, [intact])


async def list_folder(requests: Requests, folder: str) -> AsyncIterator[str]:
    """Yield the names of the objects in a folder."""
    page = list[ObjectInfo]()
    while page := await requests.page(folder, page):
        for one in page:
            yield one.name


async def list_sizes(requests: Requests, folder: str) -> dict[str, int]:
    """Return the names and sizes of the files in a folder, leaving out names that capsa never writes."""
    sizes, page = dict[str, int](), list[ObjectInfo]()
    while page := await requests.page(folder, page):
        sizes |= {one.name: one.size for one in page if prefix_of(one.name)}
    return sizes


async def delete_files(requests: Requests, folder: str, is_wanted: Callable[[str], bool] = lambda _: True) -> None:
    """Delete the files of a folder for which `is_wanted` holds. A name that capsa does not write is never deleted."""
    async for name in list_folder(requests, folder):
        if prefix_of(name) and is_wanted(name):
            await requests.delete(name)
