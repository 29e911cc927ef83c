"""Simulated buckets: one that fails when it is told to, and the eventually consistent service behind a remote."""

from __future__ import annotations

import asyncio
import math
import random
from collections import Counter
from collections.abc import AsyncIterator, Callable, Container, Mapping, Sequence
from contextlib import asynccontextmanager
from enum import Enum, auto
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.bucket.objects import OBJECTS
from capsa.errors import NoSpaceError
from capsa.runtime import loop_time
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ObjectInfo, UnreadableError
from capsa.stores.bucket.lag import CUT_TAIL_SIZE
from capsa.stores.bucket.pacing import RATE_MIN, Pacer, current_attempt

_THROTTLED_SECONDS: Final = 15.0
"""How long a request waits after it has hit a rate limit."""
_PIECE_SECONDS: Final = 0.5
_LISTED_SIZE: Final = 244
"""The bytes that a listing takes for each object, as with SFTP."""
_CALM_SECONDS: Final = 60.0
"""The time after a fault in which there is no other one, so that a repeated request succeeds."""


class RequestFault(Enum):
    """The faults that can be injected into a request to a simulated bucket."""

    BUSY = auto()
    REFUSED = auto()
    HANGS = auto()
    UNANSWERED = auto()
    """The request is executed, but its response never arrives."""


class CutEnd(Enum):
    """What happens to a read of the end of an interrupted upload."""

    READABLE = auto()
    UNDECRYPTABLE = auto()
    """It fails as with rclone's crypt, in words that capsa knows."""
    UNEXPLAINED = auto()
    """It fails, and for a segment in words that capsa does not know."""


class SimBucket:
    """An in-memory `Bucket` with fault injection. Tests may change its `objects` freely."""

    location = "simulated"
    page_size = 7
    billed_days_min = 0

    def __init__(self, *, latency_s: float = 0.0, upload_rate: float = math.inf) -> None:
        self.objects: dict[str, bytes] = {}
        self.written_at: dict[str, float] = {}
        """The Unix times of objects, as far as a test sets them."""
        self.unlisted = set[str]()
        self.quota = math.inf
        self.choose_fault: Callable[[str, str], RequestFault | None] = lambda method, name: None
        """A hook that receives each request's method and object name, and returns the fault to inject, or None."""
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
        fault = self.choose_fault(method, name)
        if fault is RequestFault.BUSY:
            raise BucketError("The bucket's service is busy or down (503).")
        if fault is RequestFault.REFUSED:
            raise BucketRefusedError("The bucket refuses the credentials (403).")
        if fault is RequestFault.HANGS:
            await asyncio.Event().wait()
        yield
        await (asyncio.Event().wait() if fault is RequestFault.UNANSWERED else asyncio.sleep(self.latency_s / 2))


class _Change(Struct, frozen=True):
    """A write or a deletion that a service has carried out, and may not show yet."""

    before: bytes | None
    """What the service shows in the meantime; None for no object."""
    read_at: float
    """The time of the loop from which reads show the change."""
    listed_at: float
    """The event loop time from which listings show the change."""


class SimBandwidth:
    """One direction of a connection, whose bytes per second all transfers share equally."""

    def __init__(self, rate: float = math.inf) -> None:
        self.rate = rate
        self.carried = 0
        """The bytes that have crossed the connection, including those of transfers that were given up."""
        self._turn = asyncio.Lock()

    async def carry(self, size: int, on_progress: Callable[[int], None] = lambda size: None) -> None:
        """Wait until `size` bytes have crossed the connection, piece by piece."""
        if self.rate == math.inf:
            self.carried += size
            return
        while size:
            piece = min(size, max(1, int(self.rate * _PIECE_SECONDS)))
            async with self._turn:
                await asyncio.sleep(piece / self.rate)
            size -= piece
            self.carried += piece
            on_progress(piece)


class SimService:
    """The simulated delays and failures of a cloud drive. By default it is consistent, and never fails."""

    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.latency_s = 0.05
        self.uplink = SimBandwidth()
        self.downlink = SimBandwidth()
        self.lag: Callable[[str], tuple[float, float]] = lambda name: (0.0, 0.0)
        """Returns for how many seconds a change to an object stays hidden from reads, and from listings."""
        self.fault_share = 0.0
        """The share of the requests that are throttled, are dropped or hang, before or after they are carried out."""
        self._calm_until = 0.0
        self.denies: Callable[[str], bool] = lambda name: False
        """Whether reads and listings leave out an object now, although they have shown it before."""
        self.changes: dict[str, _Change] = {}
        """The last change of each object, by its name."""
        self.cut_end = CutEnd.READABLE
        self.unfinished = set[str]()
        """The names of the objects whose last upload has not ended."""

    def check_readable(self, found: ObjectInfo, start: int, stop: int) -> None:
        """Raise if a range has a byte of the last block of an interrupted upload, and such blocks cannot be read."""
        last_block = (found.size - 1) // CUT_TAIL_SIZE * CUT_TAIL_SIZE
        if found.name in self.unfinished and start < found.size and stop > last_block:
            if self.cut_end is CutEnd.UNEXPLAINED and f"/{OBJECTS}/" in found.name:
                raise BucketError("A request to the remote has failed: bad block.")
            if self.cut_end is not CutEnd.READABLE:
                raise UnreadableError

    def hide(self, name: str, before: bytes | None, read_s: float, listed_s: float) -> None:
        """Keep showing an object's old content (None: no object) for `read_s` in reads and `listed_s` in listings."""
        self.changes[name] = _Change(before, loop_time() + read_s, loop_time() + listed_s)

    def deny(self, names: Container[str], seconds: float) -> None:
        """Answer "not found" for some objects for a while."""
        end = loop_time() + seconds
        self.denies = lambda name: name in names and loop_time() < end

    def misbehave(self, lag_s: float) -> None:
        """Delay changes by up to `lag_s` seconds, most often in the listing of segments. Let a few requests fail."""

        def delay(share: float) -> float:
            return self.rng.uniform(0, lag_s) if self.rng.random() < share else 0.0

        self.lag = lambda name: (delay(0.1), delay(0.9 if f"/{OBJECTS}/" in name else 0.2))
        self.fault_share = 0.02

    def draw_bandwidth(self, rng: random.Random) -> None:
        """Give half of the services a slow connection, whose rate is at least the slowest that capsa waits for."""
        self.uplink.rate = self.downlink.rate = rng.choice((math.inf, math.inf, 1.25 * RATE_MIN, 10 * RATE_MIN))

    async def travel(self) -> None:
        """Simulate the network delay of a request or response, which may randomly be throttled, dropped or hang."""
        await asyncio.sleep(self.latency_s / 2)
        if loop_time() >= self._calm_until and self.rng.random() < self.fault_share / 2:
            self._calm_until = loop_time() + _CALM_SECONDS
            match self.rng.choice(("throttled", "dropped", "dropped", "hangs")):
                case "throttled":
                    await asyncio.sleep(_THROTTLED_SECONDS)
                case "dropped":
                    raise BucketError("The target has closed the connection.")
                case _:
                    await asyncio.Event().wait()

    def shown(self, objects: Mapping[str, bytes]) -> dict[str, bytes]:
        """Return what a new client can count on now: the objects that it finds in a listing, and can read."""
        shown = dict[str, bytes | None](objects)
        for name, change in self.changes.items():
            # A target's descriptor is read by its name, so a delayed listing does not hide it.
            is_found_by_name = name.count("/") < 2
            if loop_time() < change.read_at:
                shown[name] = change.before
            elif loop_time() < change.listed_at and change.before is None and not is_found_by_name:
                shown[name] = None
        return {name: data for name, data in shown.items() if data is not None}


class SimRemote:
    """One client's connection to a simulated, eventually consistent cloud drive, with the `Bucket` interface.

    `service` adds the delays and failures, and `storage` keeps the objects and the quota. There are no etags. An upload
    overwrites the object in place, so an interrupted one leaves a truncated object. As with rclone, only downloads show
    their progress.
    """

    location = "simulated remote"
    page_size = SimBucket.page_size
    billed_days_min = 0
    may_lag = True

    def __init__(self, service: SimService, storage: SimBucket) -> None:
        self._service = service
        self._storage = storage
        self.pacer = Pacer(shows_downloads=True, is_remote_target=True)
        self.on_request: Callable[[str, str], None] = lambda method, name: None
        """Is called as each request begins, and in the middle of each upload. It may raise, or cut the power."""

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        data = b"".join(pieces)
        async with self._request("put", name):
            self._note_change(name)
            await self._storage.put(name, [data[: self._service.rng.randrange(len(data))]])
            self._service.unfinished.add(name)
            self.on_request("upload", name)
            await self._service.uplink.carry(len(data))
            await self._service.travel()
            self._note_change(name)
            await self._storage.put(name, [data])
            self._service.unfinished.discard(name)
            return ""

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        async with self._request("get", name):
            if self._service.denies(name):
                return None
            found, change = await self._storage.get(name, start, stop), self._service.changes.get(name)
            if found:
                self._service.check_readable(found[1], start, stop)
            if change is not None and loop_time() < change.read_at:
                data = change.before
                found = None if data is None else (data[start:stop], ObjectInfo(name, len(data), ""))
            await self._service.downlink.carry(len(found[0]) if found else 0, current_attempt().note_progress)
            return found

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        async with self._request("list", folder):
            sizes = dict[str, int]()
            while page := await self._storage.page(folder, max(sizes, default=after)):
                sizes |= {one.name: one.size for one in page}
            for name, change in self._service.changes.items():
                if loop_time() < change.listed_at and name.startswith(f"{folder}/") and name > after:
                    sizes.pop(name, None)
                    if change.before is not None:
                        sizes[name] = len(change.before)
            names = sorted(name for name in sizes if not self._service.denies(name))
            await self._service.downlink.carry(_LISTED_SIZE * len(names[: self.page_size]))
            return [ObjectInfo(name, sizes[name], "") for name in names[: self.page_size]]

    async def delete(self, name: str) -> None:
        async with self._request("delete", name):
            if name in self._storage.objects:
                self._note_change(name)
            await self._storage.delete(name)

    def _note_change(self, name: str) -> None:
        service, before = self._service, self._storage.objects.get(name)
        if (last := service.changes.get(name)) and loop_time() < max(last.read_at, last.listed_at):
            before = last.before
        service.hide(name, before, *service.lag(name))

    @asynccontextmanager
    async def _request(self, method: str, name: str) -> AsyncIterator[None]:
        self.on_request(method, name)
        await self._service.travel()
        yield
        await self._service.travel()
