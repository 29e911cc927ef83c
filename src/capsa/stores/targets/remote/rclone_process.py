"""One process of `rclone serve restic --stdio`: how it is started, how it is asked, and when it counts as hung.

Despite its name, that command serves any files: it uploads, downloads, lists and deletes them, by HTTP/2 on its stdin
and stdout. So it opens no port, and exits when capsa does. `rclone rcd` could also rename files, but needs a TCP port
in rclone 1.60. `rclone serve sftp --stdio` answers from a cache of folders, which would hide lost files.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from http import HTTPStatus
from pathlib import PurePath
from posixpath import dirname
from typing import Final, NamedTuple
from urllib.parse import quote

from capsa.core.targets.rclone_location import RcloneLocation
from capsa.errors import CapsaError, reason_of
from capsa.runtime import loop_time, start_task, wait_at_most
from capsa.stores.bucket.base import WAIT_HINT, BucketRefusedError, SilenceError, copy_error
from capsa.stores.bucket.pacing import current_attempt
from capsa.stores.targets.remote.child import Child
from capsa.stores.targets.remote.http2 import Exchange, Http2Client
from capsa.stores.targets.remote.rclone_log import NOT_FOUND, RcloneLog, explain, is_undecryptable, unknown_error

StartChild = Callable[[Sequence[str], Mapping[str, str | None], Callable[[bytes], None]], Awaitable[Child]]
"""A function that starts a subprocess, given its command, changes to its environment, and a callback for stderr
lines.
"""

_OPTIONS: Final = (
    "--stdio",
    # The cache would still show a file that was deleted or truncated.
    "--cache-objects=false",
    # A password prompt would read from stdin, which carries our requests.
    "--ask-password=false",
    "--use-json-log",
    # Only the debug log distinguishes a missing file from a failed request.
    "--log-level=DEBUG",
    "--stats=0",
    # With the default of 10 retries, our timeout would pass before rclone logs the cause.
    "--low-level-retries=5",
    # The fast listings of Google Drive can omit new files for an hour.
    "--disable=ListR",
    # If the path is a file, rclone serves the folder around it. With any filter, it refuses to start instead.
    "--exclude=/no-file-of-capsa",
)
_DEFAULTS: Final = {
    "RCLONE_B2_HARD_DELETE": "true",
    "RCLONE_DRIME_HARD_DELETE": "true",
    "RCLONE_DRIVE_USE_TRASH": "false",
    "RCLONE_JOTTACLOUD_HARD_DELETE": "true",
    "RCLONE_MEGA_HARD_DELETE": "true",
    "RCLONE_PIKPAK_USE_TRASH": "false",
    "RCLONE_QUATRIX_HARD_DELETE": "true",
    "RCLONE_SUGARSYNC_HARD_DELETE": "true",
    "RCLONE_YANDEX_HARD_DELETE": "true",
}
"""These variables make deletions permanent. If the service kept deleted files, a full target could free no space.

OneDrive is left out, because its personal accounts do not support that option.
"""
_INHERITED: Final = re.compile(
    r"RCLONE_(CONFIG(_.+)?|PASSWORD_COMMAND|BWLIMIT|TPSLIMIT(_BURST)?|CA_CERT|CLIENT_(CERT|KEY)|USER_AGENT)"
)
"""The `RCLONE_*` variables that rclone inherits. Others could skip uploads, open a port, or redirect the log."""
_WRITES: Final = ("POST", "DELETE")
_ERROR_SIZE_MAX: Final = 4096
_START_SECONDS: Final = 60.0
_HANG_SECONDS: Final = 15.0
_LOG_SECONDS: Final = 2.0
"""How long a failed request waits for its cause. rclone logs it before it responds, but into another pipe."""
_CLEANUP_SECONDS: Final = 3.0
"""How long rclone gets at the end to remove the parts of cancelled uploads. It waits a second before it does so."""


class Request(NamedTuple):
    """A request in the terms of restic's REST protocol."""

    method: str
    path: str
    """The path below the location. That of a folder ends with a slash."""
    headers: Mapping[str, str] = {}
    body: Sequence[bytes] = ()
    size_max: int = 0
    """The longest body that a successful response may have, in bytes."""


class Response(NamedTuple):
    """rclone's HTTP response to a request, together with the cause of a failure from its log."""

    status: int
    """The status code, or 0 if the response broke off."""
    headers: Mapping[bytes, bytes]
    body: bytes
    is_success: bool
    is_missing: bool
    """Whether the service has said that there is no such file. The status 404 alone does not show that."""
    is_explained: bool
    """Whether the log has a cause for the failure."""
    error: CapsaError
    """The error to raise if the response is of no use."""
    is_undecryptable: bool
    """Whether the cause in the log is one that a crypt remote gives for a truncated file."""


def rclone_environment() -> dict[str, str | None]:
    """Return the variables to set for rclone. Those that it must not inherit have the value None."""
    ignored = [name for name in os.environ if name.startswith("RCLONE_") and not _INHERITED.fullmatch(name)]
    defaults = {name: os.environ.get(name, value) for name, value in _DEFAULTS.items()}
    return {**dict.fromkeys(ignored), **defaults}


def _is_short(exchange: Exchange) -> bool:
    """Whether a response has fewer bytes than it has announced, because the download has failed on the way."""
    announced = exchange.headers.get(b"content-length")
    return announced is not None and announced != b"%d" % sum(map(len, exchange.body))


class RcloneProcess:
    """A running rclone. Once it `has_ended`, all requests fail. Its owner must `close` it in any case."""

    def __init__(self, child: Child, log: RcloneLog) -> None:
        self._child = child
        self._log = log
        self._client = Http2Client(self._write)
        self._started_at = loop_time()
        self._failure: CapsaError | None = None
        """Why we have ended the process; None while it runs, or if it has exited by itself."""
        self._writes: dict[str, Exchange] = {}
        """The uploads and deletions that rclone may still be working on, by their paths."""
        self._cancelled_at: dict[Exchange, float] = {}
        """The loop's time at which each unfinished write was cancelled by its caller."""
        self._last_uploads: dict[str, Exchange] = {}
        """The latest upload into each folder."""
        self._running = start_task(self._run())

    @classmethod
    async def start(cls, location: RcloneLocation, start_child: StartChild) -> RcloneProcess:
        """Start rclone, without waiting until it is ready. Raises `BucketRefusedError`."""
        if PurePath(f"{location.remote}:").drive:
            raise BucketRefusedError(
                "On Windows, rclone takes a remote whose name is one letter for a drive.", "Rename the remote."
            )
        words = ["rclone", "serve", "restic", *_OPTIONS, "--", f"{location.remote}:{location.path}"]
        log = RcloneLog()
        try:
            return cls(await start_child(words, rclone_environment(), log.add_line), log)
        except FileNotFoundError:
            raise BucketRefusedError(
                "This target needs the program rclone, which was not found.",
                "Install rclone in a folder that is on the PATH, also for a running node.",
            ) from None
        except OSError as error:
            raise BucketRefusedError(f"rclone cannot be started: {reason_of(error)}.", "Install it again.") from None

    @property
    def has_ended(self) -> bool:
        return self._client.is_closed

    async def close(self) -> None:
        """End the process, and wait until it has exited."""
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(_CLEANUP_SECONDS):
                    for exchange in list(self._cancelled_at):
                        await exchange.ended.wait()
        finally:
            self._client.close()
            await self._child.close()
            await asyncio.wait([self._running])

    async def ask(self, request: Request) -> Response:
        """Send a request, and wait for the response without a time limit. Raises `BucketError` if rclone ends."""
        if request.body:
            await self._wait_for_folder(dirname(request.path))
        if request.method in _WRITES:
            await self._wait_for_earlier_write(request.path)
        with self._log.watch(request.method, request.path) as logged:
            exchange = await self._exchange(request)
            if self.has_ended and not exchange.is_complete:
                await self.close()
                raise copy_error(self._failure) if self._failure else self._log.explain_exit()
            is_success = exchange.status in (HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT)
            if not is_success or (request.method == "GET" and _is_short(exchange)):
                await asyncio.wait([logged], timeout=_LOG_SECONDS)
            cause = logged.result() if logged.done() else ""
        return Response(
            exchange.status,
            exchange.headers,
            b"".join(exchange.body),
            is_success=is_success,
            is_missing=exchange.status == HTTPStatus.NOT_FOUND and cause == NOT_FOUND,
            is_explained=bool(cause),
            error=explain(cause, is_upload=request.method == "POST")
            or unknown_error("A request of rclone to the remote has failed", cause),
            is_undecryptable=is_undecryptable(cause),
        )

    async def _exchange(self, request: Request) -> Exchange:
        began, size, size_max = loop_time(), sum(map(len, request.body)), max(request.size_max, _ERROR_SIZE_MAX)
        path = f"/{quote(request.path)}"
        exchange = self._client.begin(request.method, path, request.headers, body_size=size, size_max=size_max)
        exchange.on_progress = current_attempt().note_progress
        if is_write := request.method in _WRITES:
            self._writes[request.path] = exchange
        try:
            if size:
                self._last_uploads[dirname(request.path)] = exchange
                await self._client.send_body(exchange, request.body)
            await exchange.ended.wait()
        except asyncio.CancelledError:
            if is_write:
                self._cancelled_at[exchange] = loop_time()
            else:
                self._client.end(exchange)
            if self._seems_hung(began):
                self._kill()
            raise
        finally:
            self._writes = {name: one for name, one in self._writes.items() if not one.ended.is_set()}
            self._cancelled_at = {one: time for one, time in self._cancelled_at.items() if not one.ended.is_set()}
        return exchange

    async def _wait_for_folder(self, folder: str) -> None:
        """Wait until rclone has begun to read the previous upload into a folder.

        Before each upload, rclone asks a WebDAV server to create the folder. The server may lock the folder meanwhile,
        even if it exists. A second upload at that moment makes rclone slow down all requests, or fails.
        """
        while (last := self._last_uploads.get(folder)) and not (
            last.wants_body or last.ended.is_set() or last in self._cancelled_at
        ):
            await self._client.wait_for_continue(last)

    async def _wait_for_earlier_write(self, path: str) -> None:
        """Wait until rclone has stopped writing a path, and kill it if a cancelled write does not end.

        After a failed upload, rclone deletes the file. If the upload had been repeated in the meantime, that would
        delete a file which we have confirmed.
        """
        while (earlier := self._writes.get(path)) and not earlier.ended.is_set():
            waited = loop_time() - self._cancelled_at.get(earlier, loop_time())
            was_cancelled = earlier in self._cancelled_at
            if not await wait_at_most(_HANG_SECONDS - waited, earlier.ended) and was_cancelled:
                self._kill()

    def _seems_hung(self, began: float) -> bool:
        """Whether rclone has been silent for too long.

        `began` is the start time of a request that was just cancelled.
        """
        if self._client.heard_at is None:
            return loop_time() - self._started_at >= _START_SECONDS
        # rclone is also silent while it sends a large buffered chunk over a slow connection.
        is_uploading = any(one not in self._cancelled_at for one in self._writes.values())
        return not is_uploading and loop_time() - max(began, self._client.heard_at) >= _HANG_SECONDS

    def _kill(self) -> None:
        self._failure = SilenceError("rclone does not answer in time.", WAIT_HINT)
        self._client.close()
        self._child.kill()

    def _write(self, data: bytes) -> None:
        if not self._child.stdin.is_closing():
            self._child.stdin.write(data)

    async def _run(self) -> None:
        await self._client.run(self._child.stdout)
        await self._child.close()
