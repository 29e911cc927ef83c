"""Restore a backup as a tar stream."""

from __future__ import annotations

import io
from collections.abc import Awaitable, Callable
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, cast

from capsa.api.files.get import FetchedDetails
from capsa.api.home.connection import CommandContext
from capsa.api.keywords import check_keywords
from capsa.api.restore.plan import ArchiveArguments, RestoreArguments, RestorePlan, RestoreSummary, plan_restore
from capsa.api.restore.tally import Report, RestoreTally
from capsa.api.snapshots.notes import postponing_compaction
from capsa.client.files.disk_paths import as_text, encode_name
from capsa.client.gets.sinks import Writable
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.catalog.entries import VersionEntry
from capsa.errors import CapsaError, UnreachableError, UsageError

if TYPE_CHECKING:
    from capsa.client.gets.tar_stream import TarStream


class _CallersStream:
    """Writes all bytes to a caller's stream, which may take only some of them at a time, or keep what it is given."""

    def __init__(self, out: Writable) -> None:
        self._out = out

    def write(self, data: memoryview, /) -> None:
        # The data is copied, because its buffer is reused for the next chunk.
        left = memoryview(data.tobytes())
        while left:
            written = self._out.write(left)
            # Other streams take everything, and may return None or a compressed size.
            if not isinstance(self._out, io.RawIOBase):
                return
            if not isinstance(written, int) or written <= 0:
                raise UsageError("The stream takes no more of the tar archive.", "Pass a blocking stream.")
            left = left[written:]


async def restore_as_tar(
    connection: CommandContext,
    what: str,
    out: Writable,
    options: ArchiveArguments,
    *,
    begin: Callable[[RestoreSummary], Awaitable[None]] | None = None,
    report: Report = lambda file: None,
    progress: Progress = ignore_progress,
) -> RestoreSummary:
    """Write the files of a backup to a stream as a tar archive.

    A file that cannot be opened because it is lost is reported and skipped. An error in the middle of a file is raised.
    """
    # This import is deferred because every client loads this module.
    from capsa.client.gets.tar_stream import TarStream

    check_keywords(options, ArchiveArguments.__annotations__)
    if not hasattr(out, "write"):
        raise UsageError(f"A tar stream cannot be written to a {type(out).__name__}.", "Pass a file opened with 'wb'.")
    async with postponing_compaction(connection.home.root):
        plan = await plan_restore(connection, what, Path("-"), cast(RestoreArguments, options))
        members, done = await _list_members(plan), plan.summary
        done.path, done.size = "-", sum(one.size for _, one in members)
        done.files = sum(not one.is_folder_metadata for _, one in members)
        if begin is not None:
            await begin(done)
        reader = connection.reader(listed=True)
        stream = TarStream(reader, _CallersStream(out), connection.workers, privileged=options.get("privileged", False))
        async with RestoreTally(connection, plan, report) as tally:
            for names, version in members:
                await _add_member(stream, "/".join(names), version, tally, progress)
            await stream.finish()
    return done


async def _list_members(plan: RestorePlan) -> list[tuple[list[str], VersionEntry]]:
    """Return each version with the parts of its path, folder by folder: tar finishes a folder when it leaves it."""
    order = plan.order
    members = [
        # A tar archive can hold any file name, so names need no escaping for this operating system.
        ([as_text(encode_name(name)) for name in str(order.place(one)).split("/")], one)
        async for one in order.versions(plan.backup.contents)
    ]
    return sorted(members, key=itemgetter(0))


async def _add_member(
    stream: TarStream, name: str, version: VersionEntry, tally: RestoreTally, progress: Progress
) -> None:
    try:
        root = await stream.open(version)
    except UnreachableError:
        raise
    except CapsaError as error:
        tally.fail(version.key, error)
        return
    lacking, counts = tuple(await stream.add(name, version, root, progress)), not version.is_folder_metadata
    tally.add(FetchedDetails(version.key, name, version.size, version.media_type, lacking=lacking, is_counted=counts))
