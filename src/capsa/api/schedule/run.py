"""The child process that runs one scheduled backup.

With a separate process, the node stays responsive when a disk hangs, and the backup's memory is freed afterwards.
"""

from __future__ import annotations

import asyncio
import logging
import os
import sys
import threading
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

import msgspec

from capsa.api.backup.jobs.listing import store_settings
from capsa.api.backup.jobs.runs import check_first_run, run_of
from capsa.api.backup.jobs.status import as_note, escaped
from capsa.api.backup.request import SCHEDULED, WATCHED, BackupRequest
from capsa.api.backup.run import run_with_hooks
from capsa.api.backup.settled import check_folder
from capsa.api.home.connection import CommandContext, connect_running_node
from capsa.api.home.settings import read_settings
from capsa.api.keystore.unattended import StaleFileError, open_unattended
from capsa.api.publications.renewal import renewing
from capsa.api.snapshots.notes import is_lock_held
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.tasks import update_targets
from capsa.api.thumbnails.update import LOCK, update_thumbnails
from capsa.core.backup.history import Run
from capsa.core.health.backups import UNLOCK_FOR_BACKUPS
from capsa.core.schedule import RunOrder
from capsa.errors import (
    CapsaError,
    LockedError,
)
from capsa.platform.limits import lower_priority
from capsa.platform.pipes import has_parent_ended
from capsa.runtime import loop_time
from capsa.suppression import printing_suppressed, suppress_and_log

_log = logging.getLogger(__name__)
_NICENESS: Final = 10
_LOOK_S: Final = 60.0
_HOOK_S: Final = 12 * 3600.0
"""The seconds for which a running backup hook counts as progress, so that the backup is not killed as stalled."""
_THUMBNAILS_S: Final = 300.0
"""The time limit for creating thumbnails, in seconds. After a longer backup, the limit is the backup's duration."""
_WORK_S: Final = 0.25
"""The CPU seconds that a backup must use to count as making progress. A hung backup uses almost none."""


async def run_once(order: RunOrder | str, *, thumbnails: bool = False) -> Run:
    """Run one scheduled backup, and return its outcome, including any error.

    If `order` is only the path of a data directory, store its backup settings in the network instead, or update its
    thumbnails if `thumbnails` is true.
    """
    try:
        if isinstance(order, RunOrder) and not (
            order.settings.before or order.settings.after or order.settings.stdin_from
        ):
            check_folder(order.settings.folder, order.history.files)
        async with (
            connect_running_node(Path(order if isinstance(order, str) else order.home)) as locked,
            renewing(locked),
        ):
            connection = replace(locked, opened=await open_unattended(locked))
            if isinstance(order, RunOrder):
                return await _back_up_with_thumbnails(connection, order)
            if thumbnails:
                began, decoded = loop_time(), await update_thumbnails(connection, seconds=_THUMBNAILS_S)
                return Run(changed=decoded > 0 and loop_time() - began >= _THUMBNAILS_S)
            await store_settings(connection)
            return Run()
    except StaleFileError as error:
        return Run(problem=as_note(error.message), advice=error.advice.edited(escaped))
    except LockedError:
        return Run(problem="the keys were locked", locked=True, advice=UNLOCK_FOR_BACKUPS)
    except CapsaError as error:
        return Run(problem=as_note(error.message), advice=error.advice.edited(escaped))


async def _back_up_with_thumbnails(connection: CommandContext, order: RunOrder) -> Run:
    began, done = loop_time(), await run_scheduled_backup(connection, order)
    if not is_lock_held(connection.home.root, LOCK):
        with suppress_and_log(
            CapsaError, reason="The backup is complete without thumbnails, and the next run adds them."
        ):
            await _add_thumbnails(connection, max(_THUMBNAILS_S, loop_time() - began))
    return done


async def _add_thumbnails(connection: CommandContext, seconds: float) -> None:
    """Store thumbnails after a backup, and copy them to the targets that would otherwise be outdated by them.

    The thumbnails come last, so that decoding photos never delays the copies of the files themselves.
    """
    current = {line.id for line in await ask_targets(connection) if line.is_current}
    await update_thumbnails(connection, seconds=seconds)
    if outdated := [line.id for line in await ask_targets(connection) if line.id in current and not line.is_current]:
        await update_targets(connection, outdated)


async def run_scheduled_backup(connection: CommandContext, order: RunOrder) -> Run:
    """Back up a scheduled folder once. A failed file does not stop the rest; `CapsaError` if nothing can be stored."""
    # The settings are stored first, because the computer may be lost during this run.
    with suppress_and_log(CapsaError, reason="The node tries again to store the settings."):
        await store_settings(connection)
    history = order.history
    if not history.kept:
        await check_first_run(connection, order.settings)
    job = msgspec.structs.replace(order.settings, forget=order.settings.forget or order.forget)
    try:
        read_settings(connection.home.root)
    except CapsaError as error:
        # The backup runs as it was last scheduled, but the invalid edit may have been meant to keep more snapshots.
        _log.warning("the keep rules are not applied: %s", error.message)
        job = msgspec.structs.replace(job, forget=None)
    waits: list[float] = []
    policy = SCHEDULED if order.snapshot else WATCHED
    how = BackupRequest(job, policy, order.quiet_s, history.files, on_wait=_write_heartbeat, on_waited=waits.append)
    how = msgspec.structs.replace(how, reread_between_snapshots=order.is_requested)
    summary = await run_with_hooks(connection, how)
    for warning in summary.warnings if summary.snapshot else ():
        _log.warning("%s", warning)
    done = msgspec.structs.replace(run_of(summary), waited_s=sum(waits))
    if order.snapshot:
        return msgspec.structs.replace(done, reread=connection.clock.now() if summary.reread else 0.0)
    return msgspec.structs.replace(done, changed=done.changed or history.changed, kept_back=history.kept_back)


def _write_heartbeat(seconds: float) -> None:
    if seconds < _HOOK_S:
        os.write(1, b"\n")


def main() -> None:
    """Read a job from stdin as JSON, run it at low priority, and write its outcome to stdout as JSON."""
    order = msgspec.json.decode(sys.stdin.buffer.readline(), type=RunOrder | str)
    threading.Thread(target=_end_with_node, daemon=True).start()
    lower_priority(_NICENESS)
    with printing_suppressed():
        done = asyncio.run(run_once(order, thumbnails="thumbnails" in sys.argv[1:]))
    sys.stdout.buffer.write(msgspec.json.encode(done))


def _end_with_node() -> None:
    """Exit when the parent node ends, even if it is killed.

    Until then, print empty lines as heartbeats while working.
    """
    reported = time.process_time()
    # A write fails if the node has closed the pipe, and then this process exits too.
    with suppress(OSError):
        while not has_parent_ended(_LOOK_S):
            if time.process_time() - reported >= _WORK_S:
                reported = time.process_time()
                os.write(1, b"\n")
    os._exit(1)


if __name__ == "__main__":
    main()
