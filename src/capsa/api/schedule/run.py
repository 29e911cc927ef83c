"""Keep one folder once, in a process of its own.

A node must answer while a disk that hangs is looked at, and is to be as small as before when all is stored.
"""

from __future__ import annotations

import asyncio
import os
import select
import sys
import threading
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from shlex import quote
from typing import Final

import msgspec

from capsa.api.copies.wait import wait_for_copies
from capsa.api.files.after_put import finish_put
from capsa.api.files.put import put_sources
from capsa.api.files.sources import PutSources, make_sources
from capsa.api.home.connection import HomeConnection, watch_node
from capsa.api.keystore.unlock import open_unattended
from capsa.api.publications.renewal import renewing
from capsa.api.results import FailedFile, RemovedFile, StoredFile
from capsa.api.schedule.backups import RESUME_LOCK, list_backups, store_settings
from capsa.api.schedule.settled import SettledSources, check_folder
from capsa.api.schedule.status import as_note
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import Snapshot, find_snapshots
from capsa.api.snapshots.notes import snapshots_turn
from capsa.client.puts.jobs import PutOptions
from capsa.client.snapshots.lookup import StoredSnapshot, by_number, open_snapshot
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.names import SEPARATOR
from capsa.core.schedule import FolderRule, Run, RunOrder
from capsa.core.snapshots.differences import Differences
from capsa.errors import (
    CapsaError,
    ChangedError,
    IntegrityError,
    LockedError,
    NoSpaceError,
    NotFoundError,
    RefusedError,
    UsageError,
)

_NICENESS: Final = 10
_KEYS_LOOKED_AT: Final = 100
_LOOK_S: Final = 60.0
_WORK_S: Final = 0.25
"""CPU time that counts as progress: whatever a run does takes some, and a run that hangs takes next to none."""
_COPIES_S: Final = 120.0
"""How long to wait for the copies of what was just stored: a snapshot is made in any case, but without them nothing is
taken out of the view."""
_WAITING_SHARE: Final = 10
"""At most one part in so many of the time between two runs is spent on that."""
_RETRY_S: Final = 3600.0
"""A mirror that waits for copies makes a snapshot with each try: until they are there, it tries only this often."""


async def run_once(order: RunOrder | str) -> Run:
    """Store what is new in a folder; given only the path of a home, store its settings."""
    try:
        if isinstance(order, RunOrder):
            check_folder(order.rule.folder, order.history.files)
        async with watch_node(Path(order if isinstance(order, str) else order.home)) as locked, renewing(locked):
            connection = replace(locked, opened=await open_unattended(locked))
            if isinstance(order, RunOrder):
                return await keep_folder(connection, order)
            await store_settings(connection)
            return Run()
    except LockedError:
        return Run(problem="run 'capsa unlock'", locked=True)
    except CapsaError as error:
        return Run(problem=as_note(f"{error.message} {error.hint}".strip()))


async def keep_folder(connection: HomeConnection, order: RunOrder) -> Run:
    """Carry out one run; a file that fails does not stop the others. Raises `CapsaError` if nothing can be stored."""
    with suppress(CapsaError):  # first, since the computer may be lost during this run; the node tries again
        await store_settings(connection)
    if not order.history.kept:
        await _check_first_run(connection, order.rule)
    done = await _keep(connection, order)
    if order.forget and done.snapshot:
        with suppress(CapsaError):  # the next snapshot is another chance
            await forget_snapshots(connection, SnapshotChoice(folder=(order.rule.key,), own=True), order.forget)
    return done


async def _keep(connection: HomeConnection, order: RunOrder) -> Run:
    rule = order.rule
    sources = make_sources(
        [rule.folder],
        rule.key,
        homes=[connection.home.root],
        exclude=rule.exclude,
        one_file_system=rule.one_file_system,
    )
    settled = SettledSources.of(sources, clock=connection.clock, quiet_s=order.quiet_s)
    files = failed = 0
    changed = order.history.changed or not order.history.snapshot
    first: CapsaError | None = None
    full: CapsaError | None = None
    async for outcome in put_sources(connection, settled, PutOptions(new_version=True, wait=False)):
        if isinstance(outcome, StoredFile):
            files += 1
            changed = changed or not outcome.unchanged
        elif not isinstance(outcome, FailedFile):
            changed = changed or isinstance(outcome, RemovedFile)
        elif isinstance(outcome.error, NoSpaceError):
            full = outcome.error
        elif isinstance(outcome.error, ChangedError):
            settled.busy.add(outcome.key)
            if not order.quiet_s:  # it was waited for long enough: the owner is to know
                first, failed = first or outcome.error, failed + 1
        elif not isinstance(outcome.error, NotFoundError):  # else it was removed meanwhile
            first = first or outcome.error
            failed += 1
    if full is not None:
        raise full
    if first is not None and not (files or settled.busy):
        raise first
    failure = as_note(first.message) if first else ""
    left = order.history.kept_back
    done = Run(files, failed, len(settled.busy), failure=failure, changed=changed, kept_back=left)
    if not order.snapshot:
        return done
    return await _finish(connection, settled, rule, done)


async def _finish(connection: HomeConnection, sources: PutSources, rule: FolderRule, done: Run) -> Run:
    """Make a snapshot if anything changed since the last one, and remove what is gone; return what became of it.

    A failure leaves it to a later run: all files are stored.
    """
    made, changed = False, done.changed
    kept_back = ""
    try:
        last = None if changed else await _snapshot_as_stored(connection, rule.key)
        if last is None:
            changed = True
        elif done.kept_back and last.record.lacking and 0 <= connection.clock.now() - last.created < _RETRY_S:
            return done
        if changed:
            await wait_for_copies(connection, (), min(_COPIES_S, rule.every / _WAITING_SHARE))
        async for one in finish_put(connection, sources, snapshot=changed, mirror=rule.mirror):
            if isinstance(one, Snapshot):
                made, changed = True, False
            elif isinstance(one, RemovedFile):
                changed = True
    except CapsaError as error:
        kept_back = error.message.rstrip(".")
    return msgspec.structs.replace(done, snapshot=made, changed=changed, kept_back=kept_back)


async def _snapshot_as_stored(connection: HomeConnection, key: str) -> StoredSnapshot | None:
    """Return this computer's last snapshot of a folder, unless it is outdated: a put by hand may have followed."""
    made = [one for one in await find_snapshots(connection) if (one.prefix, one.device) == (key, connection.home.node)]
    if last := max((one for one in made if not one.name), key=by_number, default=None):
        then, now = open_snapshot(connection.link, last), await connection.contents()
        differences = Differences([*then.roots.values()], [*now.roots.values()], KeyRange.under(key + SEPARATOR))
        with suppress(IntegrityError, NotFoundError):  # its list of files is lost
            return None if await now.drive(differences.next_one()) else last
    return None


async def _check_first_run(connection: HomeConnection, rule: FolderRule) -> None:
    """Raise if a folder would replace a paused backup, or mix with another computer's."""
    async with snapshots_turn(connection.home.root, RESUME_LOCK):
        backups = await list_backups(connection)
    if any((one.key, one.state) == (rule.key, "paused") for one in backups.folders):  # its table was written by hand
        raise RefusedError(f"The backup of {rule.key} is paused.", f"Run 'capsa resume {quote(rule.key)}'.")
    if not rule.named:
        await _check_own(connection, rule.key)


async def _check_own(connection: HomeConnection, key: str) -> None:
    """Raise if another device of the owner has files there: the two would add versions in turn, without end."""
    contents, looked_at, home = await connection.contents(), 0, connection.home
    own = (await connection.roster()).predecessors(home.node) | {home.node}
    async for view in contents.scan(key + SEPARATOR):
        if view.versions[0].dot.device not in own:
            raise UsageError(
                f"{key}/ has files of another device of yours.",
                f'Give this folder a key of its own in capsa.toml, or go on there with key = "{key}".',
            )
        looked_at += 1
        if looked_at == _KEYS_LOOKED_AT:
            return


def main() -> None:
    """Read an order of `run_once` from stdin, and write its `Run` to stdout."""
    order = msgspec.json.decode(sys.stdin.buffer.readline(), type=RunOrder | str)
    threading.Thread(target=_end_with_node, daemon=True).start()
    os.nice(_NICENESS)
    done = asyncio.run(run_once(order))
    sys.stdout.buffer.write(msgspec.json.encode(done))


def _end_with_node() -> None:
    """End this process when its node does, even if that is killed; until then, write empty lines while it works."""
    reported = time.process_time()
    with suppress(BrokenPipeError):
        while not select.select([0], [], [], _LOOK_S)[0]:  # not `sys.stdin`, for which the end of Python would wait
            if time.process_time() - reported >= _WORK_S:
                reported = time.process_time()
                os.write(1, b"\n")
    os._exit(1)


if __name__ == "__main__":
    main()
