"""What the manual and the scheduled runs of a job share: the check before the first run, and the record of a run."""

from __future__ import annotations

from typing import Final

from capsa.advice import advise
from capsa.api.backup.dropped_attributes import summarize_dropped
from capsa.api.backup.jobs.listing import RESUME_LOCK, list_backups
from capsa.api.backup.jobs.status import as_note
from capsa.api.backup.request import BackupSummary
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.notes import named_lock
from capsa.core.backup.history import Run
from capsa.core.backup.settings import BackupSettings
from capsa.core.catalog.branches import writer_of
from capsa.core.files.names import SEPARATOR
from capsa.errors import (
    RefusedError,
    UsageError,
)

_PATHS_LOOKED_AT: Final = 100


def run_of(done: BackupSummary) -> Run:
    """Reduce a backup's summary to the outcome that the scheduler records."""
    return Run(
        done.files,
        done.failed,
        failure=as_note(done.failure),
        snapshot=done.snapshot is not None,
        changed=done.snapshot is None and done.stored > 0,
        kept_back=as_note(done.left_undone),
        size=done.size,
        new_bytes=done.sent,
        lacks_targets=done.has_enough_targets is False,
        dropped=as_note(summarize_dropped(done.dropped_attributes)),
    )


async def check_first_run(connection: CommandContext, settings: BackupSettings) -> None:
    """Check that a backup job may use its stored path, before it first runs.

    Raises if the path belongs to a paused backup, or if it is the default path and another computer stores files there.
    """
    async with named_lock(connection.home.root, RESUME_LOCK):
        backups = await list_backups(connection)
    # A paused backup has a job on this computer only if the user has added it to `capsa.toml` by hand.
    if any((one.key, one.state) == (settings.key, "paused") for one in backups.folders):
        raise RefusedError(
            f"The backup of {settings.key} is paused.",
            advise("Run `capsa resume {path}`.", web="Choose Restore my folders.", path=settings.key),
        )
    if not settings.named:
        await _check_own(connection, settings.key)


async def _check_own(connection: CommandContext, stored_path: str) -> None:
    """Raise `UsageError` if another of the owner's computers has stored files under a path.

    The two computers would otherwise keep superseding each other's versions.
    """
    contents, looked_at, home = await connection.contents(), 0, connection.home
    own = (await connection.roster()).predecessors(home.node) | {home.node}
    async for view in contents.scan(stored_path + SEPARATOR):
        if writer_of(view.versions[0], view.removals) not in own:
            raise UsageError(
                f"{stored_path}/ has files of another device of yours.",
                "Give this folder its own name ('key' in capsa.toml), or continue the other device's backup with key "
                f'= "{stored_path}".',
            )
        looked_at += 1
        if looked_at == _PATHS_LOOKED_AT:
            return
