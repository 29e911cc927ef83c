"""Putting files into a home."""

from __future__ import annotations

import io
import math
import os
from collections.abc import AsyncIterable, AsyncIterator, Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import BinaryIO, Final, TypeAlias, TypedDict

from msgspec import Struct
from msgspec.structs import replace as replace_options

from capsa.api.files.put_run import PutRun
from capsa.api.files.sources import PutSources, homes_at, is_folder, job_of, key_of
from capsa.api.files.stream_bridge import arriving
from capsa.api.home.connection import HomeConnection
from capsa.api.keywords import check_keywords
from capsa.api.results import FailedFile, RemovedFile, SkippedFile, StoredFile, stored_file_of
from capsa.client.catalog.removal import Removed
from capsa.client.catalog.writer import CONDITION_UNKNOWN, Expected
from capsa.client.puts.borders import Borders, made_up_devices
from capsa.client.puts.exclusions import Exclusions
from capsa.client.puts.jobs import Job, PutOptions, Stored
from capsa.client.puts.sources import StreamSource
from capsa.client.puts.walk import Skipped
from capsa.core.files.mirror import MirrorLimit, parse_mirror_limit
from capsa.core.files.names import check_new_key, last_part
from capsa.core.members.statements import COPIES_MAX
from capsa.core.text.quantities import parse_retention
from capsa.errors import CapsaError, ChangedError, SurpriseError, UsageError

Progress: TypeAlias = Callable[[int], None]
"""Called with a number of further bytes that are done."""

_TRIES: Final = 2
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


def ignore_progress(size: int) -> None:
    """Do nothing with a number of bytes that are done."""


class PutArguments(TypedDict, total=False):
    """How a file is stored, and kept."""

    copies: int
    """Wanted on other nodes; by default as many as the network wants, or as the version before has, if more."""
    retain: str | timedelta | datetime | None
    """For how long, or until when, it cannot be removed: `10y`, `2036-01-31`, or as Python has it."""
    private: bool
    """Encrypt it with a key of its own, so that equal files look different; by default if the version before is."""
    new_version: bool
    """Add a version where the key holds other bytes, times or permissions; else other bytes are a `RefusedError`."""
    wait: bool
    """Return when the copies are made, which is the default; else once the file is safe on this computer."""


class PutFolderArguments(PutArguments, total=False):
    """How a folder is stored, and what follows."""

    snapshot: bool
    """Make a snapshot of it when all is stored."""
    mirror: bool | int | str
    """Take out of the current view what is no longer in the folder; a number, or a share such as `30%`, may go."""


class NewFile(Struct, frozen=True):
    """Bytes in memory that are to be stored under a key; the file keeps the time when it was `modified`, else now."""

    key: str
    data: bytes
    modified: datetime | None = None


def make_put_options(now: float, options: PutArguments, known: type = PutArguments) -> PutOptions:
    """Return what a put is asked for; `UsageError` on those that no file can have, or that are not `known`."""
    check_keywords(options, known.__annotations__)
    until, slack = _until(options.get("retain"), now)
    copies = options.get("copies")
    if copies is not None and not 0 <= copies <= COPIES_MAX:
        raise UsageError(f"A file cannot have {copies} copies on other nodes.", f"Give 0 to {COPIES_MAX}.")
    return PutOptions(
        copies,
        private=options.get("private"),
        new_version=options.get("new_version", False),
        wait=options.get("wait", True),
        retain_until=until,
        retain_slack=slack,
    )


def _until(retain: str | timedelta | datetime | None, now: float) -> tuple[int, int]:
    if retain is None:
        return 0, 0
    if isinstance(retain, str):
        return parse_retention(retain, now)
    until = now + retain.total_seconds() if isinstance(retain, timedelta) else retain.timestamp()
    if until <= now:
        raise UsageError(f"The retention ends at {retain}, which has passed.", "Give a later time.")
    return math.ceil(until), 0


async def put_file(
    connection: HomeConnection,
    path: str | os.PathLike[str],
    key: str | None,
    put_options: PutOptions,
    progress: Progress,
) -> StoredFile:
    """Store one file under a key, by default its name; raises what it failed of."""
    path = os.fspath(path)
    if is_folder(path):
        raise UsageError(f"{path} is a folder.", "Use put_folder.")
    job = job_of(path, check_new_key(key_of(path) if key is None else key))
    return await _put_alone(connection, job, put_options, progress)


async def write(
    connection: HomeConnection,
    key: str,
    data: bytes | BinaryIO | AsyncIterable[bytes],
    put_options: PutOptions,
    progress: Progress,
    modified: datetime | None = None,
    expected: Expected | None = None,
) -> StoredFile:
    """Store bytes, or all that a reader gives, under a key."""
    name, mtime_ns = last_part(check_new_key(key)), _nanoseconds(modified)
    if isinstance(data, bytes | bytearray | memoryview):
        content = bytes(data)
        job = Job(key, lambda: _BytesSource(content, name, mtime_ns), len(content))
    elif isinstance(data, AsyncIterable):
        async with arriving(data) as (arrived, workers):
            job = Job(key, lambda: StreamSource(arrived, name, mtime_ns), repeatable=False)
            return await _put_alone(replace(connection, workers=workers), job, put_options, progress, expected)
    elif not hasattr(data, "read"):
        raise UsageError(f"Only bytes can be stored, not {type(data).__name__}.", "Encode a text: text.encode().")
    else:
        stream = data
        job = Job(key, lambda: StreamSource(stream, name, mtime_ns), repeatable=False)
    return await _put_alone(connection, job, put_options, progress, expected)


async def write_several(
    connection: HomeConnection, files: Sequence[NewFile], put_options: PutOptions
) -> list[StoredFile | FailedFile]:
    """Store files together; one that fails does not stop the rest."""
    jobs, failed = [], []
    for file in files:
        try:
            name, mtime_ns = last_part(check_new_key(file.key)), _nanoseconds(file.modified)
        except CapsaError as error:
            failed.append(FailedFile(file.key, error))
        else:
            jobs.append(Job(file.key, partial(_BytesSource, file.data, name, mtime_ns), len(file.data)))
    outcomes = [one async for one in connection.files().put(jobs, put_options)]
    return [
        *failed,
        *(stored_file_of(one) if one.error is None else FailedFile(one.key, one.error) for one in outcomes),
    ]


def _nanoseconds(modified: datetime | None) -> int | None:
    """Return a time in nanoseconds since 1970; one without a zone is local."""
    if modified is None:
        return None
    try:
        aware = modified if modified.tzinfo is not None else modified.astimezone()
    except (OverflowError, OSError, ValueError):
        raise UsageError(f"A file cannot have been modified at {modified}.", "Give another time.") from None
    return (aware - _EPOCH) // timedelta(microseconds=1) * 1000


class _BytesSource(StreamSource):
    """Bytes in memory."""

    def __init__(self, content: bytes, name: str, mtime_ns: int | None) -> None:
        super().__init__(io.BytesIO(content), name, mtime_ns)
        self._content_size = len(content)

    @property
    def size(self) -> int:  # type: ignore[override]
        return self._content_size


async def _put_alone(
    connection: HomeConnection,
    job: Job,
    put_options: PutOptions,
    progress: Progress,
    expected: Expected | None = None,
) -> StoredFile:
    for left in reversed(range(_TRIES if job.repeatable else 1)):
        files = connection.files()
        if expected is not None:
            (await files.catalog.contents()).check_whole(CONDITION_UNKNOWN)  # before a byte is sent
            files.catalog.expect(check_new_key(job.key), expected)
        [stored] = [one async for one in files.put([job], put_options, progress=progress)]
        if stored.unchanged and expected is not None and not expected(stored.version):  # the catalog was not asked
            raise SurpriseError(stored.key)
        if not isinstance(stored.error, ChangedError) or not left:
            break
    return stored_file_of(stored)


async def put_folder(
    connection: HomeConnection,
    folder: str | os.PathLike[str],
    key: str | None,
    options: PutFolderArguments,
    *,
    exclude: Sequence[str],
    progress: Progress,
) -> AsyncIterator[StoredFile | FailedFile | SkippedFile | RemovedFile]:
    """Store all that lies in a folder; a file that fails does not stop the rest.

    With `new_version`, files that became folders make way, and are told as removed, as is what leaves the view because
    of `mirror`. Raises `RefusedError` after all others if too much would.
    """
    snapshot, mirror = options.get("snapshot", False), _limit_of(options.get("mirror", False))
    put_options = make_put_options(connection.clock.now(), options, PutFolderArguments)
    path = os.fspath(folder)
    if not is_folder(path):
        raise UsageError(f"{path} is not a folder.", "Use put for a file.")
    sources = PutSources(
        [path],
        None if key is None else check_new_key(key),
        Exclusions([exclude] if isinstance(exclude, str) else exclude, [path]),
        Borders(homes_at(connection.home.root), made_up_devices()),
    )
    run = PutRun(sources, put_options if mirror is None else replace_options(put_options, new_version=True))
    async for outcome in run.put(connection.files(), progress):
        match outcome:
            case Stored(error=None):
                yield stored_file_of(outcome)
            case Stored(error=error):
                assert error is not None
                yield FailedFile(outcome.key, error)
            case Skipped():
                yield SkippedFile(outcome.key, outcome.what)
            case _:
                yield RemovedFile(outcome.key, outcome.versions, outcome.size)
    if snapshot or mirror is not None:
        from capsa.api.snapshots.after_put import finish_put  # here, since few ask for it

        async for one in finish_put(connection, sources, run.origins.unstored, snapshot=snapshot, mirror=mirror):
            if isinstance(one, Removed):
                yield FailedFile(one.key, one.error) if one.error else RemovedFile(one.key, one.versions, one.size)


def _limit_of(mirror: bool | int | str) -> MirrorLimit | None:
    """Return how much may leave the view; None if nothing is to."""
    if isinstance(mirror, bool):
        return MirrorLimit() if mirror else None
    return parse_mirror_limit(str(mirror))
