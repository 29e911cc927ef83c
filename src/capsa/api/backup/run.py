"""Run one backup: lock the folder, run the hooks and the `pipeline`, and repeat the pipeline if it finds damage."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.api.backup.hooks import run_hook, warn_of_hidden_pipelines
from capsa.api.backup.losses import read_cached_losses
from capsa.api.backup.mass_changes import accept_own_changes
from capsa.api.backup.pipeline import DAMAGED, run_pipeline
from capsa.api.backup.progress import ProgressNotes
from capsa.api.backup.request import BackupRequest, BackupSummary, ignore_stage
from capsa.api.backup.sources import sources_of, with_unfinished_restores
from capsa.api.backup.stages.upkeep import count_small_catalog, forget_replaced
from capsa.api.backup.targets import relying_only_on, sync_targets
from capsa.api.files.put_run import PutResult
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status
from capsa.api.home.settings import settings_or_defaults
from capsa.api.results import FailedFile
from capsa.api.snapshots.borrowed import is_borrowing
from capsa.api.snapshots.file_warnings import note_file_warnings
from capsa.api.snapshots.listing import check_snapshot, is_on_enough_targets
from capsa.api.snapshots.notes import lock_of, named_lock
from capsa.api.snapshots.restores import read_all_unfinished
from capsa.api.targets.listing import ask_coverage, ask_targets, warn_of_overdue_targets
from capsa.api.targets.tasks import note_shared_disks
from capsa.client.scan.jobs import ignore_progress
from capsa.core.health.mass_changes import OwnChange
from capsa.core.ids import NodeId
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.advice import BORROWED_HINT, BORROWED_PLACE
from capsa.errors import CapsaError
from capsa.platform.machine.power import stay_awake
from capsa.runtime import loop_time

_BORROWING: Final = f"This backup is not complete: some of its data is {BORROWED_PLACE}. {BORROWED_HINT}"


async def run_with_hooks(connection: CommandContext, request: BackupRequest) -> BackupSummary:
    """Back up a folder, once no other command works on it; a file that fails does not stop the others.

    Raises `CapsaError` if nothing can be stored, or `before` fails. `after` runs in any case.
    """
    settings = request.settings
    if request.dry_run:
        return await _run(connection, request)
    async with named_lock(connection.home.root, lock_of(settings.key)), AsyncExitStack() as stack:
        stack.enter_context(stay_awake("capsa is making a backup."))
        request = ProgressNotes(connection.home.root, settings.key, connection.clock.now, loop_time).follow(request)
        before, after = ("", "") if request.is_interim else (settings.before, settings.after)
        facts, done = (
            {"CAPSA_FOLDER": settings.folder, "CAPSA_KEY": settings.key},
            BackupSummary(settings.key, settings.folder, failed=1),
        )
        failure: CapsaError | None = None
        try:
            await run_hook(before, "before", facts, request.on_wait)
            if before:
                request.exclude_files.forget_regular_files()
            done = await _run(connection, request)
            # A second pass would run the user's `--stdin-from` command twice, so such a backup is not repeated.
            if await _find_late_damage(connection, done) and not settings.stdin_from:
                done = await _run_again(connection, request, done)
            if request.policy.waits_for_each_file:
                await name_holders(connection, done)
            # The targets are updated before the `after` command, because that command may unmount their disk.
            if not request.is_interim:
                await update_targets_after(connection, request, done)
                done = await _replace_lost_data(connection, request, done)
                done = await _fill_from_folder(connection, request, done)
                await _fail_if_borrowing(connection, done)
                await count_small_catalog(connection)
        except CapsaError as error:
            failure = error
            raise
        finally:
            made = done.snapshot.id[:ID_SHOWN] if done.snapshot else ""
            try:
                await run_hook(
                    after, "after", facts | {"CAPSA_EXIT": str(done.exit_code), "CAPSA_SNAPSHOT": made}, request.on_wait
                )
            except CapsaError as error:
                done.left_undone = f"{done.left_undone} {error.message}".lstrip()
                done.warnings += (error.message,)
                if failure is not None:
                    failure.advice += error.message
        return done


async def _run(connection: CommandContext, request: BackupRequest) -> BackupSummary:
    settings = request.settings
    sources = sources_of(
        connection.home.root, settings, request.exclude_files, had=request.had, may_be_empty=request.acknowledged
    )
    sources = replace(sources, replaces=settings.mirror is not None or not request.policy.is_limited_by_schedule)
    sources = await with_unfinished_restores(connection, settings, sources)
    async with _accepting_changes(connection, request):
        done = await run_pipeline(connection, request, sources)
    done.unmatched, done.warnings = tuple(sources.exclusions.idle), (*done.warnings, *sources.exclusions.warnings)
    done.warnings += tuple(warn_of_hidden_pipelines(settings))
    if sources.unfinished:
        state = "may not be" if read_all_unfinished(connection.home.root) is None else "is not"
        done.warnings += (f"A restore of {settings.key} {state} finished, so its missing files stay in the backup.",)
    if not request.dry_run:
        root, findings = connection.home.root, sources.findings
        # The failures of a scheduled backup are recorded in its history, so they are not recorded here too.
        has_history = any(one.key == settings.key for one in settings_or_defaults(root).scheduled)
        failed = findings.failed if findings and not has_history else ()
        note_file_warnings(root, settings.key, done.changing, failed, done.not_backed_up)
    return done


@asynccontextmanager
async def _accepting_changes(connection: CommandContext, request: BackupRequest) -> AsyncIterator[None]:
    """Keep the changes of an acknowledged backup from counting as a mass change.

    The changes of earlier backups still count, and their pinned snapshots stay, because they may have been unintended.
    """
    if not request.acknowledged or request.dry_run:
        yield
        return
    first = (await connection.contents()).lamport + 1
    yield
    last = (await connection.contents()).lamport
    await accept_own_changes(connection, [OwnChange(request.settings.key, connection.home.node, first, last)])


async def _find_late_damage(connection: CommandContext, done: BackupSummary) -> bool:
    """Check whether a backup's new snapshot has turned out to be damaged, and if so mark the backup as failed.

    That can happen when compaction finds a corrupt block. Returns whether new damage was found.
    """
    if done.snapshot is None or done.snapshot.damaged or not (await read_cached_losses(connection)).are_suspected:
        return False
    done.snapshot = await check_snapshot(connection, done.snapshot)
    if done.snapshot.damaged:
        done.failed, done.failure = max(1, done.failed), DAMAGED.text
    return done.snapshot.damaged


async def _run_again(connection: CommandContext, request: BackupRequest, first: BackupSummary) -> BackupSummary:
    """Repeat a backup to store data that turned out to be lost, and return the combined summary of both passes.

    The new snapshot replaces the first snapshot, unless files changed, disappeared or failed in between.
    """

    def report_failure(result: PutResult) -> None:
        if isinstance(result, FailedFile):
            request.report(result)

    request.on_stage("finishing", None)
    settings = replace(request.settings, forget=None)
    again = await _run(
        connection,
        replace(request, settings=settings, report=report_failure, progress=ignore_progress, on_stage=ignore_stage),
    )
    if first.snapshot is None or again.snapshot is None:
        return first if first.snapshot else again
    # If the first snapshot's listing is lost, the second pass has counted every file as new.
    is_first_listing_lost = again.new > again.files - first.files + again.gone
    if is_first_listing_lost:
        again.new, again.changes = max(0, again.files - first.files), {}
    if not (again.changed or again.gone or again.failed):
        await forget_replaced(connection, [first.snapshot], again.snapshot)
    return replace(
        again,
        new=first.new + again.new,
        changed=first.changed + again.changed,
        gone=first.gone + again.gone,
        changes=first.changes | again.changes,
        stored=first.stored + again.stored,
        sent=first.sent + again.sent,
        pinned=first.pinned or again.pinned,
        forgotten=first.forgotten,
        warnings=tuple(dict.fromkeys((*first.warnings, *again.warnings))),
    )


async def _replace_lost_data(connection: CommandContext, request: BackupRequest, done: BackupSummary) -> BackupSummary:
    """Store files again if the update of a target has found that their only copy is gone from it.

    The run fails if its snapshot still cannot be restored after that.
    """
    has_stored_nothing = done.failed and done.snapshot is None
    if has_stored_nothing or not done.targets or not (await read_cached_losses(connection)).are_suspected:
        return done
    if done.snapshot is not None and not await _find_late_damage(connection, done):
        return done
    # A second pass would run the user's `--stdin-from` command twice, so such a backup is not repeated.
    if request.settings.stdin_from:
        return done
    first, done = done.targets, await _run_again(connection, request, done)
    await update_targets_after(connection, request, done)
    done.targets = tuple(one.after(first) for one in done.targets)
    await _find_late_damage(connection, done)
    return done


async def _fill_from_folder(connection: CommandContext, request: BackupRequest, done: BackupSummary) -> BackupSummary:
    """Store files again from the source folder if a target lacks them, and only a disconnected target has them."""
    short = [one.id for one in done.targets if one.state == "failed" and one.elsewhere]
    if not short or done.has_enough_targets is None or done.failed or request.settings.stdin_from:
        return done
    first = done.targets
    async with relying_only_on(connection, short[0]):
        done = await _run_again(connection, request, done)
    # The data was only treated as lost in order to store it again, so no repair is reported.
    done.repaired = False
    await update_targets_after(connection, request, done)
    done.targets = tuple(one.after(first) for one in done.targets)
    return done


async def _fail_if_borrowing(connection: CommandContext, done: BackupSummary) -> None:
    """Fail a backup if its snapshot still depends on another computer's data on a shared target.

    That happens if no target could be updated. The other computer could then damage the snapshot.
    """
    is_on_no_target = done.targets and all(one.state != "current" for one in done.targets)
    if is_on_no_target and await is_borrowing(connection, done.key):
        done.failed, done.failure = max(1, done.failed), done.failure or _BORROWING
        done.warnings += (_BORROWING,)


async def update_targets_after(connection: CommandContext, request: BackupRequest, done: BackupSummary) -> None:
    """Update the targets that are present, and add to a summary what that has achieved."""
    if await ask_targets(connection):
        request.on_stage("targets", None)
    done.targets = tuple(await sync_targets(connection, progress=request.on_copying))
    done.target, done.alone = request.target, connection.facts.members < 2
    if not done.targets:
        return
    warnings = await warn_of_overdue_targets(connection)
    if not request.settings.stdin_from:
        names = await note_shared_disks(connection, Path(request.settings.folder))
        warnings += [
            f"{name} is on the same disk as {request.settings.key}, and would be lost with it." for name in names
        ]
    done.warnings = tuple(dict.fromkeys((*done.warnings, *warnings)))
    if (coverage := await ask_coverage(connection)).replace_members:
        done.has_enough_targets = await is_on_enough_targets(connection, done.snapshot, coverage)
        if done.snapshot is not None:
            lacking = 0 if done.has_enough_targets else max(1, done.snapshot.lacking)
            done.snapshot = replace(done.snapshot, lacking=lacking)


async def name_holders(connection: CommandContext, done: BackupSummary) -> None:
    """Add to a summary which computers have copies, and which have no space for the missing ones."""
    roster, status = await connection.roster(), await ask_status(connection.link)
    done.full = tuple(one.name for one in status.refusing) if done.exit_code else ()
    done.holders = tuple(
        roster.device_name(NodeId(one.node)) if one.owner == connection.home.owner else one.name
        for one in status.holders
    )
