"""A simulated bucket, which is slow, hangs, refuses or loses answers when it is told to."""

from __future__ import annotations

import asyncio
import math
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from enum import Enum, auto

from blake3 import blake3

from capsa.errors import NoSpaceError
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ObjectInfo


class Trouble(Enum):
    """What may befall a request."""

    BUSY = auto()
    REFUSED = auto()
    HANGS = auto()
    UNANSWERED = auto()
    """It is carried out, and the answer never comes."""


class SimBucket:
    """A `Bucket`. `trouble` is asked for each request, with its method and name; `objects` may be changed freely."""

    location = "simulated"
    page_size = 7
    billed_days_min = 0

    def __init__(self, *, latency_s: float = 0.0, upload_rate: float = math.inf) -> None:
        self.objects: dict[str, bytes] = {}
        self.written_at: dict[str, float] = {}
        """The Unix times of objects, as far as a test sets them."""
        self.unlisted = set[str]()
        self.quota = math.inf
        self.trouble: Callable[[str, str], Trouble | None] = lambda method, name: None
        self.requests = Counter[str]()
        self.downloaded = 0
        self.latency_s = latency_s
        self.upload_rate = upload_rate
        self._line = asyncio.Lock()

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        async with self._request("put", name), self._line:
            data = b"".join(pieces)
            await asyncio.sleep(len(data) / self.upload_rate)
            if sum(map(len, self.objects.values())) + len(data) > self.quota:
                raise NoSpaceError("The bucket has reached its quota.")
            assert self.objects.setdefault(name, data) == data, "an object is written once"
            return self._info(name).etag

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        assert start < stop
        async with self._request("get", name):
            if name not in self.objects:
                return None
            self.downloaded += len(data := self.objects[name][start:stop])
            return data, self._info(name)

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        async with self._request("list", folder):
            names = sorted(name for name in self.objects.keys() - self.unlisted if name.startswith(f"{folder}/"))
            return [*map(self._info, [name for name in names if name > after][: self.page_size])]

    async def delete(self, name: str) -> None:
        async with self._request("delete", name):
            self.objects.pop(name, None)

    def _info(self, name: str) -> ObjectInfo:
        data = self.objects[name]
        return ObjectInfo(name, len(data), blake3(data).hexdigest(16), self.written_at.get(name, math.inf))

    @asynccontextmanager
    async def _request(self, method: str, name: str) -> AsyncIterator[None]:
        self.requests[method] += 1
        await asyncio.sleep(self.latency_s / 2)
        trouble = self.trouble(method, name)
        if trouble is Trouble.BUSY:
            raise BucketError("The bucket's service is busy or down (503).")
        if trouble is Trouble.REFUSED:
            raise BucketRefusedError("The bucket refuses the credentials (403).")
        if trouble is Trouble.HANGS:
            await asyncio.Event().wait()
        yield
        await (asyncio.Event().wait() if trouble is Trouble.UNANSWERED else asyncio.sleep(self.latency_s / 2))
