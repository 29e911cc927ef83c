"""The `Remote` interface of targets that need a connection, and the rule for when that connection is closed."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Protocol

from capsa.runtime import loop_time
from capsa.stores.bucket.base import Bucket, BucketRefusedError, ObjectInfo


class LoginError(BucketRefusedError):
    """The login has failed for a reason that only the user can fix. Servers block an address that keeps trying."""


class Remote(Protocol):
    """One location on a server. All its buckets share one connection, which is usually a child process.

    Any request opens the connection if there is none: at first, after it was lost, and after `close`.
    """

    def bucket(self, folder: str = "") -> Bucket:
        """Return a `Bucket` for a folder of this location, without sending a request."""
        ...

    async def close(self) -> None:
        """Close the connection, if there is one, and wait until its process has ended."""
        ...


class SharedRemote:
    """A `Remote` that tracks its requests, so that an idle connection can be closed without failing any of them."""

    def __init__(self, remote: Remote) -> None:
        self._remote = remote
        self._closing = asyncio.Lock()
        self._running_requests = 0
        self._last_used: float | None = None
        """The loop's time at the end of the last request; None if there was none since the connection was closed."""

    def bucket(self, folder: str = "") -> Bucket:
        return _TrackedBucket(self._remote.bucket(folder), self)

    async def close(self) -> None:
        async with self._closing:
            await self._remote.close()
            self._last_used = None

    async def close_if_idle(self, seconds: float) -> None:
        """Close the connection if no request has used it for at least this long."""
        if not self._running_requests and self._last_used is not None and loop_time() - self._last_used >= seconds:
            await self.close()

    @asynccontextmanager
    async def request(self) -> AsyncIterator[None]:
        """Keep the connection from being closed as idle. If it is being closed already, wait for that first."""
        self._running_requests += 1
        try:
            async with self._closing:
                pass
            yield
        finally:
            self._running_requests -= 1
            self._last_used = loop_time()


class _TrackedBucket:
    """A `Bucket` wrapper that keeps the shared server connection from being closed as idle during its requests."""

    def __init__(self, bucket: Bucket, remote: SharedRemote) -> None:
        self.location = bucket.location
        self.page_size = bucket.page_size
        self.billed_days_min = bucket.billed_days_min
        self._bucket = bucket
        self._remote = remote

    def __getattr__(self, name: str) -> object:
        """Pass on the attributes that only some buckets have."""
        return getattr(self._bucket, name)

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        async with self._remote.request():
            return await self._bucket.put(name, pieces)

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        async with self._remote.request():
            return await self._bucket.get(name, start, stop)

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        async with self._remote.request():
            return await self._bucket.page(folder, after)

    async def delete(self, name: str) -> None:
        async with self._remote.request():
            await self._bucket.delete(name)
