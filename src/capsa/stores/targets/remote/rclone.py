"""A `Bucket` on any service that the user's rclone can reach. Its files have the same paths as in a folder.

rclone cannot rename files for us, so each file is uploaded under its final name. Servers that store an upload as it
arrives, such as many for WebDAV, then show a truncated file meanwhile, and keep it after a crash. Such an upload is
never confirmed. rclone also lists the files of subfolders as if they were in the folder itself, which does no harm,
because capsa lists only folders without subfolders.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from http import HTTPStatus
from typing import Final

import msgspec

from capsa.core.targets.layout import README_NAME, STATES
from capsa.core.targets.rclone_location import parse_rclone_location
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ObjectInfo, UnreadableError
from capsa.stores.bucket.lag import CUT_TAIL_SIZE
from capsa.stores.bucket.pacing import Pacer, current_attempt
from capsa.stores.targets.directory import RemoteAbsentError
from capsa.stores.targets.remote.child import Child
from capsa.stores.targets.remote.rclone_log import CHECK_HINT
from capsa.stores.targets.remote.rclone_process import RcloneProcess, Request, Response, StartChild

_AT_ONCE: Final = 16
"""The maximum number of concurrent requests. For many backends, rclone opens a connection for each of them."""
_LISTING_HEADERS: Final = {"accept": "application/vnd.x.restic.rest.v2"}
_LISTING_SIZE_MAX: Final = 128 * 1024 * 1024
_SIZE: Final = re.compile(rb"\d{1,18}")
_CONTENT_RANGE: Final = re.compile(rb"bytes (\d{1,18})-\d+/(\d{1,18})")


class _Entry(msgspec.Struct):
    """A file in a listing."""

    name: str
    size: int
    """The size in bytes. It is -1 for a document of Google Docs."""


class RcloneRemote:
    """The `Remote` at a location `rclone:REMOTE:PATH`. Raises `UsageError` for a bad location."""

    def __init__(self, location: str, start_child: StartChild = Child.start) -> None:
        self.location = parse_rclone_location(location)
        self._start_child = start_child
        self._process: RcloneProcess | None = None
        self._is_refused = False
        """Whether the service has refused a request. rclone is then restarted, to read a corrected configuration."""
        self._running_requests = 0
        self._replacing = asyncio.Lock()
        self._slots = asyncio.Semaphore(_AT_ONCE)
        self.pacer = Pacer(shows_downloads=True, is_remote_target=True)
        """rclone may buffer a whole upload before it sends anything, so uploads do not show all their progress."""

    def bucket(self, folder: str = "") -> RcloneBucket:
        return RcloneBucket(self, folder)

    async def close(self) -> None:
        async with self._replacing:
            await self._close_process()

    async def ask(self, request: Request) -> Response:
        """Send a request to rclone, which is started if necessary. Raises `BucketError` if rclone itself fails."""
        async with self._slot():
            process = await self._usable_process()
            self._running_requests += 1
            try:
                response = await process.ask(request)
            finally:
                self._running_requests -= 1
        self._is_refused |= isinstance(response.error, BucketRefusedError)
        return response

    @asynccontextmanager
    async def _slot(self) -> AsyncIterator[None]:
        with current_attempt().paused():
            await self._slots.acquire()
        try:
            yield
        finally:
            self._slots.release()

    async def _usable_process(self) -> RcloneProcess:
        async with self._replacing:
            if self._process and (self._process.has_ended or (self._is_refused and not self._running_requests)):
                await self._close_process()
            if self._process is None:
                self._process = await RcloneProcess.start(self.location, self._start_child)
            return self._process

    async def _close_process(self) -> None:
        if self._process:
            await self._process.close()
        self._process, self._is_refused = None, False


class RcloneBucket:
    """A `Bucket` for a folder of an rclone remote. If the folder is gone, the methods raise `RemoteAbsentError`."""

    page_size = 1_000_000
    """The number of objects per listing page. It is huge, because rclone lists the whole folder for each page."""
    billed_days_min = 0
    may_lag = True
    """Marks the bucket as eventually consistent, so that `Requests` reads each upload back, which rclone does not."""

    def __init__(self, remote: RcloneRemote, folder: str) -> None:
        self.location = f"{remote.location}/{folder}"
        self.pacer = remote.pacer
        self._remote = remote
        self._prefix = f"{folder}/" if folder else ""

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        await self._require_folder()
        response = await self._remote.ask(Request("POST", self._prefix + name, body=pieces))
        if not response.is_success:
            raise response.error
        return ""

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        response = await self._download(name, start, stop)
        if response.is_success and (sent := _CONTENT_RANGE.fullmatch(response.headers.get(b"content-range", b""))):
            info = ObjectInfo(name, int(sent[2]), "")
            if int(sent[1]) == start and len(response.body) == min(stop, info.size) - start:
                return response.body, info
        if isinstance(response.error, BucketRefusedError):
            raise response.error
        # A range behind the end of a file fails like any other download, so only the size can tell them apart.
        if response.is_missing or (size := await self._size_of(name)) is None:
            await self._require_folder()
            return None
        if size <= start:
            return b"", ObjectInfo(name, size, "")
        # A lost connection can have the same cause in the log, so a download of the last byte must confirm it.
        is_at_end = response.is_undecryptable and stop > size - CUT_TAIL_SIZE
        if is_at_end and (await self._download(name, size - 1, size)).is_undecryptable:
            raise UnreadableError(
                "The target has a file whose end rclone cannot read.",
                "Its upload may have been interrupted, or the password of a crypt remote may be wrong.",
            )
        raise response.error

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        if not (sizes := await self._list(f"{folder}/")):
            await self._require_folder()
        names = sorted(name for name in sizes if name > after)
        return [ObjectInfo(name, sizes[name], "") for name in names[: self.page_size]]

    async def delete(self, name: str) -> None:
        response = await self._remote.ask(Request("DELETE", self._prefix + name))
        if not response.is_success:
            await self._raise_unless_missing(name, response)
            await self._require_folder()

    async def _download(self, name: str, start: int, stop: int) -> Response:
        headers = {"range": f"bytes={start}-{stop - 1}"}
        return await self._remote.ask(Request("GET", self._prefix + name, headers, size_max=stop - start))

    async def _size_of(self, name: str) -> int | None:
        """Return the size of a file, or None if there is no such file."""
        response = await self._remote.ask(Request("HEAD", self._prefix + name))
        if response.is_success and (size := _SIZE.fullmatch(response.headers.get(b"content-length", b""))):
            return int(size[0])
        await self._raise_unless_missing(name, response)
        return None

    async def _raise_unless_missing(self, name: str, response: Response) -> None:
        if response.is_missing:
            return
        # A later rclone may word its log differently. A successful listing is slower, but as good a proof.
        is_unclear = response.status == HTTPStatus.NOT_FOUND and not response.is_explained
        if not is_unclear or name in await self._list(name[: name.rfind("/") + 1]):
            raise response.error

    async def _list(self, folder: str) -> dict[str, int]:
        """Return the sizes of the files in a folder, by their names. `folder` is empty, or ends with a slash."""
        request = Request("GET", self._prefix + folder, _LISTING_HEADERS, size_max=_LISTING_SIZE_MAX)
        response = await self._remote.ask(request)
        # Even the status 404 is a failure here, because rclone lists a missing folder as an empty one. A success with a
        # logged error lacks files. rclone logs that before it responds.
        if not response.is_success or response.is_explained:
            raise response.error
        try:
            entries = msgspec.json.decode(response.body, type=list[_Entry])
        except ValueError, RecursionError:
            raise BucketError("rclone has sent a listing that capsa cannot read.", CHECK_HINT) from None
        # Google Drive can have several files of one name, and may deliver any of them. So the smallest one counts.
        entries.sort(key=lambda one: -one.size)
        return {folder + one.name: one.size for one in entries if one.size >= 0}

    async def _require_folder(self) -> None:
        """Raise `RemoteAbsentError` unless the bucket's folder has any file.

        If a volume is not mounted on the server, or a proxy answers 404 to everything, every file seems to be missing.
        That must not count as a loss, and rclone must not create the folder again. The cheapest evidence comes first.
        """
        if not self._prefix or await self._size_of(README_NAME) is not None:
            return
        if not (await self._list(f"{STATES}/") or await self._list("")):
            raise RemoteAbsentError
