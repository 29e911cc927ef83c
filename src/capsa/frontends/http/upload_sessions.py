"""Resumable uploads. Each upload streams into a store operation, which pauses while the client is disconnected."""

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
from capsa.frontends.http.slots import Client, Slots, evict_one
from capsa.runtime import Entropy, TaskGroup, TaskOwner

UPLOADS_MAX: Final = 16
"""The maximum number of concurrent uploads. Each needs two threads and a memory buffer."""
OUTCOMES_MAX: Final = 1000
"""The maximum number of finished uploads whose results are kept for clients to query."""
BATCHES_MAX: Final = 3
"""The maximum number of batch uploads that are stored at once."""
HELD_BATCHES_MAX: Final = 16
"""The maximum number of batch uploads in memory, which includes those that are still arriving."""
WAITING_SECONDS: Final = 3600.0
"""How long an idle upload, or the result of a finished upload, is kept before it expires."""

Expected: TypeAlias = Callable[[str | None], bool]

_log = logging.getLogger(__name__)


class UploadSpec(Struct, frozen=True):
    """The description of a file to upload: its stored path, size, modification time and preconditions."""

    path: str
    size: int
    modified: datetime | None = None
    conditions: Conditions = Conditions()


class OffsetError(ChangedError):
    """A request tried to continue an upload at an offset other than the number of bytes received so far."""

    def __init__(self, offset: int, wrong: int) -> None:
        proof = "" if offset else " To resume an earlier upload, send Upload-SHA256 of the bytes sent so far."
        super().__init__(f"This upload continues at byte {offset:,}.", f"Send the bytes from there on.{proof}")
        self.offset = offset
        self.wrong = wrong


class Upload:
    """One resumable upload, whose content arrives in one or more requests."""

    def __init__(self, identifier: str, wanted: UploadSpec, options: PutArguments, expected: Expected | None) -> None:
        self.id = identifier
        self.wanted = wanted
        self.options = options
        self.offset = 0
        """The number of bytes received so far."""
        self.outcome: StoredFile | CapsaError | None = None
        self.requests: list[Client] = []
        """The clients whose requests for this upload are currently being handled."""
        self.was_sent_to = False
        self._expected = expected
        self._digest = hashlib.sha256() if wanted.modified is None else None
        """The running SHA-256 of the received bytes. It identifies the file if no modification time was given."""
        self._putting: asyncio.Task[None] | None = None
        self._pieces: asyncio.Queue[bytes | CapsaError] = asyncio.Queue(1)
        self._receiving = asyncio.Lock()
        self._request: asyncio.Timeout | None = None
        """The timeout with which a newer request can abort the request that is currently sending data."""

    def begins_with(self, size: int, sha256: str) -> bool:
        """Whether the data received so far has exactly this size and this hexadecimal SHA-256."""
        return self._digest is not None and (self.offset, self._digest.hexdigest()) == (size, sha256.lower())

    async def receive(self, offset: int, sent: AsyncIterator[bytes]) -> None:
        """Append a request's body to the upload; raise `OffsetError` unless `offset` is the upload's current offset.

        An earlier request that has stalled at this offset is aborted, because its connection must be broken.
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
        # The last piece completes the file, so it is held back until the request is known to have no more data.
        last = b""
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
        """Store the file while its content arrives, and record the result or the error as the upload's outcome."""
        wanted = self.wanted
        try:
            stored = await client.write(
                wanted.path, self._arriving(), modified=wanted.modified, expected=self._expected, **self.options
            )
        except CapsaError as error:
            self._settle(error)
        except Exception as error:  # noqa: BLE001 - the client is told when it asks for the outcome
            _log.error("an upload failed", exc_info=error)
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

    def begin(self, tasks: TaskGroup, client: AsyncClient) -> None:
        """Start the task that stores the file, unless it has already been started or the upload has ended."""
        if self._putting is None and self.outcome is None:
            self._putting = tasks.create_task(self.put(client))

    def end(self, reason: CapsaError) -> None:
        """Abort the upload with an error, and store nothing. This has no effect on a finished upload."""
        if self.outcome is None:
            self._settle(reason)
            if self.offset < self.wanted.size:
                # The store operation raises this error, and frees the data that it has stored.
                self._pieces.put_nowait(reason)
            elif self._putting is not None:
                self._putting.cancel()

    def _settle(self, outcome: StoredFile | CapsaError) -> None:
        self.outcome = self.outcome or outcome
        # Emptying the queue wakes a request that is waiting to add its data.
        while not self._pieces.empty():
            self._pieces.get_nowait()

    async def wait(self) -> None:
        """Wait until the file is stored or the upload has failed."""
        if self._putting is not None:
            await asyncio.wait([self._putting])


class Uploads(TaskOwner):
    """The registry of the server's resumable uploads. It accepts data only while its `run` task is running."""

    def __init__(self, client: AsyncClient, entropy: Entropy) -> None:
        """Create an empty registry that stores files through an open client."""
        self._client = client
        self._entropy = entropy
        self.batches = asyncio.Semaphore(BATCHES_MAX)
        self.held_batches = Slots(HELD_BATCHES_MAX)
        self._uploads: dict[str, Upload] = {}
        self._expiries: dict[str, asyncio.TimerHandle] = {}
        """The expiry timers of the uploads that have no active request, by id, the longest idle first."""

    def __iter__(self) -> Iterator[Upload]:
        """Yield the uploads that have not ended."""
        return (one for one in self._uploads.values() if one.outcome is None)

    def begin(self, wanted: UploadSpec, options: PutArguments, expected: Expected | None = None) -> Upload:
        """Return the unfinished upload of the same file, or create a new upload.

        A file is recognised only if it has a modification time. Otherwise each upload is new, but can continue an
        earlier upload through `take_over`. If there are too many uploads, the longest idle is dropped, or else one
        whose request has stalled. `BusyError` is raised if all are making progress.
        """
        if wanted.modified is not None and (same := self._matching(wanted, options)):
            return same[0]
        if len(list(self)) >= UPLOADS_MAX:
            self._evict_idle(unfinished=True)
        if len(self._uploads) >= UPLOADS_MAX + OUTCOMES_MAX:
            self._evict_idle(unfinished=False)
        upload = Upload(self._entropy.take(16).hex(), wanted, options, expected)
        self._uploads[upload.id] = upload
        self._start_expiry(upload)
        return upload

    def offer(self, upload: Upload) -> int:
        """Return the byte offset at which a client may resume the latest matching upload, if that upload is idle.

        The earlier upload may be of a different file. A client that cannot prove otherwise is rejected once, and its
        own upload is then the latest.
        """
        earlier = [one for one in self._matching(upload.wanted, upload.options) if one.was_sent_to]
        return earlier[-1].offset if earlier and not earlier[-1].requests else upload.offset

    def take_over(self, upload: Upload, offset: int, sha256: str) -> Upload:
        """Replace an empty upload with an earlier idle upload whose data has this length and SHA-256, and return it.

        Without a match, the given upload is returned. Otherwise the earlier upload gets the new id. Its old id becomes
        invalid, because the rest of the earlier client's file may differ.
        """
        if upload.offset or upload.requests or upload.outcome is not None or not offset:
            return upload
        for earlier in self._matching(upload.wanted, upload.options):
            if not earlier.requests and earlier.begins_with(offset, sha256):
                self.forget(upload.id)
                self._cancel_expiry(earlier)
                del self._uploads[earlier.id]
                earlier.id = upload.id
                self._uploads[earlier.id] = earlier
                self._start_expiry(earlier)
                return earlier
        return upload

    def _matching(self, wanted: UploadSpec, options: PutArguments) -> list[Upload]:
        return [one for one in self if (one.wanted, one.options) == (wanted, options)]

    def _evict_idle(self, *, unfinished: bool) -> None:
        for identifier in self._expiries:
            if (self._uploads[identifier].outcome is None) is unfinished:
                self.forget(identifier)
                return
        sending = {upload.requests[-1]: upload for upload in self if upload.requests}
        if not unfinished or (evicted := evict_one(sending)) is None:
            raise BusyError("Too many files are being uploaded.", "Try again when one is done.")
        self.forget(sending[evicted].id)

    def find(self, identifier: str) -> Upload:
        """Return an upload; `NotFoundError` if it ended long ago, or before the node was restarted."""
        upload = self._uploads.get(identifier)
        if upload is None:
            raise NotFoundError("There is no such upload.", "Begin it again: what was stored is not stored twice.")
        return upload

    def forget(self, identifier: str) -> None:
        """Remove an upload from the registry. An incomplete upload is aborted, and nothing of it is stored."""
        self._cancel_expiry(upload := self.find(identifier))
        del self._uploads[identifier]
        upload.end(ChangedError("The upload was cancelled, and nothing was stored.", "Begin it again."))

    async def append(self, upload: Upload, offset: int, sent: AsyncIterator[bytes], client: Client) -> None:
        """Append data to an upload at an offset, and after its last byte wait until the file is stored.

        Raises the errors of `Upload.receive`.
        """
        if self._tasks is None:
            raise BusyError("The node is stopping.", "Try again when it runs.")
        tasks = self._tasks
        upload.was_sent_to = True
        # An empty file would be stored immediately, so it starts only after the request has proved to be empty.
        if upload.wanted.size:
            upload.begin(tasks, self._client)
        self._cancel_expiry(upload)
        upload.requests.append(client)
        try:
            if upload.outcome is None:
                await upload.receive(offset, sent)
            if upload.offset == upload.wanted.size:
                upload.begin(tasks, self._client)
                await upload.wait()
        finally:
            upload.requests.remove(client)
            self._start_expiry(upload)

    def _cancel_expiry(self, upload: Upload) -> None:
        if (expiry := self._expiries.pop(upload.id, None)) is not None:
            expiry.cancel()

    def _start_expiry(self, upload: Upload) -> None:
        """Start the timer that expires an idle upload unless another request arrives."""
        if upload.id in self._uploads and not upload.requests:
            loop = asyncio.get_running_loop()
            self._expiries[upload.id] = loop.call_later(WAITING_SECONDS, self.forget, upload.id)
