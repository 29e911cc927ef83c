"""Files that are being uploaded: each feeds a put, which waits where the connection breaks."""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections.abc import AsyncIterator, Callable, Iterator
from datetime import datetime
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.api import AsyncClient, PutArguments
from capsa.api.results import StoredFile
from capsa.errors import BusyError, CapsaError, ChangedError, NotFoundError, UsageError
from capsa.frontends.http.conditions import Conditions
from capsa.runtime import Entropy, TaskOwner

UPLOADS_MAX: Final = 16
"""Uploads at once. Each has two threads, and memory for the bytes that are on their way to the disk."""
OUTCOMES_MAX: Final = 1000
"""Uploads that ended and can still be asked for."""
BATCHES_MAX: Final = 3
WAITING_SECONDS: Final = 3600.0
"""How long an upload waits for its next bytes, and then an outcome to be asked for."""

Expected: TypeAlias = Callable[[str | None], bool]

_log = logging.getLogger(__name__)


class Wanted(Struct, frozen=True):
    """A file that is to be stored: its key, its bytes, when it was modified, and on which conditions."""

    path: str
    size: int
    modified: datetime | None = None
    conditions: Conditions = Conditions()


class OffsetError(ChangedError):
    """The bytes that were sent do not follow those that arrived before."""

    def __init__(self, offset: int, wrong: int) -> None:
        proof = "" if offset else " To resume an earlier upload, send Upload-SHA256 of the bytes sent so far."
        super().__init__(f"This upload continues at byte {offset:,}.", f"Send the bytes from there on.{proof}")
        self.offset = offset
        self.wrong = wrong


class Upload:
    """A file that arrives in one request, or in several."""

    def __init__(self, identifier: str, wanted: Wanted, options: PutArguments, expected: Expected | None) -> None:
        self.id = identifier
        self.wanted = wanted
        self.options = options
        self.offset = 0
        """Bytes that arrived."""
        self.outcome: StoredFile | CapsaError | None = None
        self.requests = 0
        """Those that are being answered."""
        self.was_sent_to = False
        self._expected = expected
        self._digest = hashlib.sha256() if wanted.modified is None else None
        """Of the bytes that arrived, where nothing else tells this file from another."""
        self._putting: asyncio.Task[None] | None = None
        self._pieces: asyncio.Queue[bytes | CapsaError] = asyncio.Queue(1)
        self._receiving = asyncio.Lock()
        self._request: asyncio.Timeout | None = None
        """Ends the request whose bytes are being received."""

    def begins_with(self, size: int, sha256: str) -> bool:
        """Whether exactly these bytes have arrived, by their digest in hexadecimal digits."""
        return self._digest is not None and (self.offset, self._digest.hexdigest()) == (size, sha256.lower())

    async def receive(self, offset: int, sent: AsyncIterator[bytes]) -> None:
        """Take the bytes of a request, which begin at `offset`; `OffsetError` if others are missing.

        An earlier request whose bytes no longer come is ended: its connection is broken.
        """
        if self._request is not None and offset == self.offset and not self._request.expired():
            self._request.reschedule(0)
        async with self._receiving:
            if offset != self.offset:
                raise OffsetError(self.offset, offset)
            try:
                async with asyncio.timeout(None) as self._request:
                    await self._receive(sent)
            except TimeoutError:
                raise ChangedError(
                    "Another request is continuing this upload.", "Ask for the upload's offset."
                ) from None
            finally:
                self._request = None

    async def _receive(self, sent: AsyncIterator[bytes]) -> None:
        last = b""  # it would have the file stored: it waits until the request is known to have no more
        async for piece in sent:
            if self.outcome is not None:
                return
            left = self.wanted.size - self.offset - len(last)
            if len(piece) > left:
                self.end(UsageError(f"{self.wanted.path} is larger than was announced.", "Begin again with its size."))
                return
            if len(piece) < left:
                await self._take(piece)
            elif piece:
                last = piece
        await self._take(last)

    async def _take(self, piece: bytes) -> None:
        if piece and self.outcome is None:
            await self._pieces.put(piece)
            self.offset += len(piece)
            if self._digest is not None:
                self._digest.update(piece)

    async def put(self, client: AsyncClient) -> None:
        """Store the file as it arrives."""
        wanted = self.wanted
        try:
            stored = await client.write(
                wanted.path, self._arriving(), modified=wanted.modified, expected=self._expected, **self.options
            )
        except CapsaError as error:
            self._settle(error)
        except Exception:  # noqa: BLE001 - it belongs to the request that asks for the outcome
            _log.exception("an upload failed")
            self._settle(CapsaError("Something went wrong in the node.", "Its log says what."))
        else:
            self._settle(stored)

    async def _arriving(self) -> AsyncIterator[bytes]:
        left = self.wanted.size
        while left:
            piece = await self._pieces.get()
            if isinstance(piece, CapsaError):
                raise piece
            left -= len(piece)
            yield piece

    def begin(self, tasks: asyncio.TaskGroup, client: AsyncClient) -> None:
        """Begin to store the file; a repeat does nothing."""
        if self._putting is None and self.outcome is None:
            self._putting = tasks.create_task(self.put(client))

    def end(self, reason: CapsaError) -> None:
        """Store nothing of it; does nothing if it is stored, or failed."""
        if self.outcome is None:
            self._settle(reason)
            if self.offset < self.wanted.size:
                self._pieces.put_nowait(reason)  # the put fails of it, and frees what it stored
            elif self._putting is not None:
                self._putting.cancel()

    def _settle(self, outcome: StoredFile | CapsaError) -> None:
        self.outcome = self.outcome or outcome
        while not self._pieces.empty():  # a request may wait for room
            self._pieces.get_nowait()

    async def wait(self) -> None:
        """Wait until it is stored, or failed."""
        if self._putting is not None:
            await asyncio.wait([self._putting])


class Uploads(TaskOwner):
    """The uploads of a home, as long as `run` runs."""

    def __init__(self, client: AsyncClient, entropy: Entropy) -> None:
        """Store files by the open `client`."""
        self._client = client
        self._entropy = entropy
        self.batches = asyncio.Semaphore(BATCHES_MAX)
        """Limits the requests with many small files, whose bytes are all in memory."""
        self._uploads: dict[str, Upload] = {}
        self._expiries: dict[str, asyncio.TimerHandle] = {}
        """Of those that no request is about, the longest first."""

    def __iter__(self) -> Iterator[Upload]:
        """Yield the uploads that have not ended."""
        return (one for one in self._uploads.values() if one.outcome is None)

    def begin(self, wanted: Wanted, options: PutArguments, expected: Expected | None = None) -> Upload:
        """Return the upload of this file that was begun before, or a new one.

        Only the time when it was modified tells that a file is the same: without one, each upload is new, and may
        `take_over` from an earlier one. Where there are too many, the one that waited longest makes way; `BusyError` if
        none waits.
        """
        if wanted.modified is not None and (same := self._alike(wanted, options)):
            return same[0]
        if len(list(self)) >= UPLOADS_MAX:
            self._make_way(unfinished=True)
        if len(self._uploads) >= UPLOADS_MAX + OUTCOMES_MAX:
            self._make_way(unfinished=False)
        upload = Upload(self._entropy.take(16).hex(), wanted, options, expected)
        self._uploads[upload.id] = upload
        self._let_wait(upload)
        return upload

    def offer(self, upload: Upload) -> int:
        """Return where an upload that was just begun can go on: behind what the latest one like it has, if that waits.

        That may be the beginning of another file. A sender that does not prove otherwise is refused once, and its own
        upload is the latest from then on.
        """
        earlier = [one for one in self._alike(upload.wanted, upload.options) if one.was_sent_to]
        return earlier[-1].offset if earlier and not earlier[-1].requests else upload.offset

    def take_over(self, upload: Upload, offset: int, sha256: str) -> Upload:
        """Return the earlier upload that waits with exactly these bytes, under the id of the empty one; else that.

        The earlier id ends: the rest of its sender's file may be another.
        """
        if upload.offset or upload.requests or upload.outcome is not None or not offset:
            return upload
        for earlier in self._alike(upload.wanted, upload.options):
            if not earlier.requests and earlier.begins_with(offset, sha256):
                self.forget(upload.id)
                self._stop_waiting(earlier)
                del self._uploads[earlier.id]
                earlier.id = upload.id
                self._uploads[earlier.id] = earlier
                self._let_wait(earlier)
                return earlier
        return upload

    def _alike(self, wanted: Wanted, options: PutArguments) -> list[Upload]:
        return [one for one in self if (one.wanted, one.options) == (wanted, options)]

    def _make_way(self, *, unfinished: bool) -> None:
        for identifier in self._expiries:
            if (self._uploads[identifier].outcome is None) is unfinished:
                self.forget(identifier)
                return
        raise BusyError("Too many files are being uploaded.", "Try again when one is done.")

    def find(self, identifier: str) -> Upload:
        """Return an upload; `NotFoundError` if it ended long ago, or before the node was restarted."""
        upload = self._uploads.get(identifier)
        if upload is None:
            raise NotFoundError("There is no such upload.", "Begin it again: what was stored is not stored twice.")
        return upload

    def forget(self, identifier: str) -> None:
        """End an upload; nothing is stored of one that is not complete."""
        self._stop_waiting(upload := self.find(identifier))
        del self._uploads[identifier]
        upload.end(ChangedError("The upload was cancelled, and nothing was stored.", "Begin it again."))

    async def append(self, upload: Upload, offset: int, sent: AsyncIterator[bytes]) -> None:
        """Add bytes that begin at `offset`; after the last, wait for the outcome. Raises as `Upload.receive`."""
        if self._tasks is None:
            raise BusyError("The node is stopping.", "Try again when it runs.")
        tasks = self._tasks
        upload.was_sent_to = True
        if upload.wanted.size:  # an empty file is stored at once: only when no bytes came for it
            upload.begin(tasks, self._client)
        self._stop_waiting(upload)
        upload.requests += 1
        try:
            if upload.outcome is None:
                await upload.receive(offset, sent)
            if upload.offset == upload.wanted.size:
                upload.begin(tasks, self._client)
                await upload.wait()
        finally:
            upload.requests -= 1
            self._let_wait(upload)

    def _stop_waiting(self, upload: Upload) -> None:
        if (expiry := self._expiries.pop(upload.id, None)) is not None:
            expiry.cancel()

    def _let_wait(self, upload: Upload) -> None:
        """Forget it unless another request comes in time."""
        if upload.id in self._uploads and not upload.requests:
            loop = asyncio.get_running_loop()
            self._expiries[upload.id] = loop.call_later(WAITING_SECONDS, self.forget, upload.id)
