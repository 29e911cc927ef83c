"""Notice that a server refuses writes for a reason that capsa does not know, so that its owner can still free it.

Servers have countless words for being full, and OpenSSH has none. Such an error may just as well mean a failing disk,
so it makes a target count as full only during a task in which the owner has asked to delete data.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from capsa.errors import NoSpaceError
from capsa.stores.bucket.base import (
    Bucket,
    BucketError,
    BucketRefusedError,
    ObjectInfo,
    SilenceError,
    ThrottledError,
    UnansweredError,
)
from capsa.stores.targets.directory import AbsentError


class FailedWrites:
    """The writes to one target that have failed during the current task, and how further failures are reported."""

    def __init__(self) -> None:
        self.names = set[str]()
        """The objects whose latest upload has ended with an error, other than a timeout, an absence or a rate limit."""
        self.mean_full = False
        """Whether such an error is raised as `NoSpaceError`, once it is a refusal or has been repeated."""

    def reset(self) -> None:
        """Forget the failures, and report further ones as they are."""
        self.names.clear()
        self.mean_full = False


class WatchedBucket:
    """A `Bucket` that notes its failed uploads in `failed`, and raises `NoSpaceError` for them if that says so."""

    def __init__(self, bucket: Bucket, failed: FailedWrites) -> None:
        self.location = bucket.location
        self.page_size = bucket.page_size
        self.billed_days_min = bucket.billed_days_min
        self._bucket = bucket
        self._failed = failed

    def __getattr__(self, name: str) -> Any:
        """Return an optional attribute of the wrapped bucket, such as `may_lag`."""
        return getattr(self._bucket, name)

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        has_failed_before = name in self._failed.names
        self._failed.names.discard(name)
        try:
            return await self._bucket.put(name, pieces)
        except AbsentError, SilenceError, ThrottledError, UnansweredError:
            raise
        except BucketError as error:
            self._failed.names.add(name)
            # A full server may end the connection or report an internal error, but then it does so at the retry too.
            if self._failed.mean_full and (has_failed_before or isinstance(error, BucketRefusedError)):
                raise NoSpaceError(error.message, error.advice) from None
            raise

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        return await self._bucket.get(name, start, stop)

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        return await self._bucket.page(folder, after)

    async def delete(self, name: str) -> None:
        await self._bucket.delete(name)
