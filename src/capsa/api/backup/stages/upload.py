"""The middle stages of a backup: encode, claim and commit the changed files, and count the results."""

from __future__ import annotations

from msgspec.structs import replace

from capsa.api.backup.request import BackupRequest, BackupSummary
from capsa.api.backup.stages.changes import FolderChanges, worst_copies
from capsa.api.copies.local_copy import drop_local_copy, wants_local_copy
from capsa.api.files.put import make_put_options, put_sources
from capsa.api.files.put_run import BeforeRemoval, PlannedFile, PutResult, StoredDetails
from capsa.api.files.sources import is_folder
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import record_source_folder
from capsa.api.results import FailedFile, RemovedFile, SkippedFile, remote_copies
from capsa.client.needs.offload import ask_room
from capsa.client.scan.jobs import PutOptions
from capsa.client.scan.walk import PLACEHOLDER
from capsa.core.control.commands import Route
from capsa.core.copies.offload import PAGE_BLOCK_SIZE_MAX
from capsa.errors import CapsaError, NoSpaceError, NotFoundError


async def store_changes(
    connection: CommandContext, request: BackupRequest, changes: FolderChanges, before_removal: BeforeRemoval
) -> BackupSummary:
    """Store the changes of a folder; a file that fails does not stop the others.

    Raises the first error if the disk is full, if the source is a single file, or if a scheduled run stored no file.
    """
    settings, sources, errors = request.settings, changes.sources, list[CapsaError]()
    options = await _options_for(connection, request, changes)
    if not options.local_copy:
        await _free_local_space(connection, settings.key, changes.size or 0)
    unchanged = await changes.check_unchanged(local_copy=options.local_copy)
    summary = BackupSummary(
        settings.key, settings.folder, files=unchanged.files, remote=unchanged.remote, size=unchanged.size
    )
    summary.copies = None if request.dry_run else unchanged.copies
    summary.remote_copies = None if request.dry_run else unchanged.remote_copies
    request.progress(unchanged.size)
    request.on_stage("storing", changes.size)
    is_single = bool(settings.stdin_from) or not is_folder(settings.folder)
    async for result in put_sources(
        connection,
        sources,
        options,
        dry_run=request.dry_run,
        progress=request.progress,
        begin=request.begin,
        before_removal=before_removal,
    ):
        # Cloud-only files are counted in the summary, instead of being reported one by one.
        if isinstance(result, SkippedFile) and result.what == PLACEHOLDER:
            continue
        if not isinstance(result, FailedFile):
            _count(summary, result)
        elif is_single:
            raise result.error
        elif isinstance(result.error, NotFoundError):
            # The file was deleted after the scan, which is not a failure.
            continue
        else:
            summary.failed += 1
            errors = [result.error] if isinstance(result.error, NoSpaceError) else errors or [result.error]
        request.report(result)
    placeholders = changes.findings.placeholders
    summary.placeholders, summary.not_backed_up = len(placeholders.found), tuple(sorted(placeholders.not_backed_up))
    summary.unacknowledged = len(placeholders.not_backed_up - placeholders.acknowledged)
    if not options.local_copy:
        is_all_here = not summary.remote and unchanged.size > PAGE_BLOCK_SIZE_MAX
        summary.local_copy, summary.local_copy_waits = False, changes.findings.has_waiting or is_all_here
    summary.changing = tuple(sorted(changes.findings.changing))
    summary.busy, summary.failure = len(summary.changing), errors[0].message if errors else ""
    if errors and (isinstance(errors[0], NoSpaceError) or (request.policy.defers_errors and not summary.files)):
        raise errors[0]
    if not request.dry_run and not settings.stdin_from:
        record_source_folder(connection.home.root, settings.folder, settings.key)
    return summary


async def _free_local_space(connection: CommandContext, stored_path: str, size: int) -> None:
    """Drop a folder's unwanted local copy before `size` bytes are stored, if the disk might refuse those.

    Otherwise a full disk would end the backup at its first new file, before it gets to the stored ones.
    """
    if (await ask_room(connection.link)).room <= size:
        await drop_local_copy(connection, stored_path)


async def _options_for(connection: CommandContext, request: BackupRequest, changes: FolderChanges) -> PutOptions:
    settings, unnoted = request.settings, replace(changes.sources, findings=None)
    return replace(
        make_put_options(connection.clock.now(), {"retain": settings.retain or None, "new_version": True}),
        copies=settings.copies,
        wait=request.policy.waits_for_each_file,
        reread=request.reread,
        local_copy=request.dry_run or await wants_local_copy(connection, unnoted, settings.local_copy, changes.size),
        movable=settings.movable or not request.policy.is_limited_by_schedule,
        route=Route.HOME if request.is_interim else Route.HOME_AND_TARGETS,
    )


def _count(summary: BackupSummary, result: PutResult) -> None:
    if isinstance(result, StoredDetails):
        summary.files += 1
        summary.size += result.size
        summary.stored += not result.unchanged
        summary.sent += result.new_bytes
        summary.remote += 0 if result.local else result.size
        summary.copies = worst_copies(summary.copies, result.copies)
        summary.remote_copies = worst_copies(summary.remote_copies, remote_copies(result.copies, local=result.local))
    elif isinstance(result, PlannedFile):
        summary.files += 1
        summary.size += result.size
        summary.sent += result.size * (result.what != "unchanged")
        summary.new += result.what == "new"
        summary.changed += result.what == "changed"
    elif isinstance(result, RemovedFile):
        summary.stored += 1
