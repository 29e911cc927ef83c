"""Update the targets, as the last step of a backup or by itself. Nothing is deleted there after a mass change."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

from msgspec.structs import replace

from capsa.api.backup.mass_changes import look_for_changes, may_have_mass_change
from capsa.api.copies.reconciliation import renew_claims, renew_for_targets
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.late import refresh_late_backups
from capsa.api.snapshots.listing import Snapshot, find_recorded_snapshots
from capsa.api.snapshots.notes import named_lock
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.outcomes import TargetUpdate
from capsa.api.targets.tasks import update_targets
from capsa.client.catalog.current import Branch
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.copies.replication import cached_summary
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.client.snapshots.settings import (
    find_recorded,
    is_record_released,
    read_targets_records,
    write_settings_record,
)
from capsa.core.backup.records import SETTLED_MAX, mark_of
from capsa.core.batches import batched
from capsa.core.catalog.chains import TellChain
from capsa.core.control.targets import DeviceMark, ListTargets, RelyOnTarget, RemovalsCopied
from capsa.core.copies.grades import Grade
from capsa.core.messages import LIST_MAX
from capsa.core.targets.record import VERSION, RecordedTarget, TargetsRecord, in_recorded_order
from capsa.core.targets.removals import find_removals
from capsa.errors import CapsaError
from capsa.suppression import log_suppressed, suppress_and_log

_REMOVALS_AT_ONCE: Final = 8192
_RECORD_LOCK: Final = "targets.lock"
_NOT_MERGED: Final = (
    "This computer's catalog could not be merged with a later one, so a recovery may miss files until the next update "
    "of the targets merges them."
)


async def store_targets(connection: CommandContext, forget: Collection[str] = ()) -> None:
    """Record this computer's targets in its catalog, unless they are recorded, so that a replacement knows them.

    The targets with the ids in `forget`, and those that were removed since the last call, are no longer reported as
    left behind by a revoked computer.
    """
    link, home = connection.link, connection.home
    async with named_lock(home.root, _RECORD_LOCK):
        contents = await connection.contents()
        targets = in_recorded_order(map(RecordedTarget.of, await ask_targets(connection)))
        records = await read_targets_records(link, contents, frozenset({home.node}))
        stored = records.get(home.node, TargetsRecord(VERSION, home.node))
        marks = stored.forgotten
        if removed := {*forget, *(one.id for one in stored.targets)} - {one.id for one in targets}:
            revoked = (await connection.roster()).revoked_devices(home.owner)
            new = sorted(mark_of(device, target) for device in revoked for target in removed)
            marks = tuple(dict.fromkeys((*marks, *new)))[-SETTLED_MAX:]
        if records:
            is_lost = await is_record_released(link, contents, home.node, TargetsRecord)
        else:
            is_lost = bool(await find_recorded(contents, [home.node], TargetsRecord))
        if is_lost or (targets, marks) != (stored.targets, stored.forgotten):
            record = TargetsRecord(VERSION, home.node, int(connection.clock.now()), targets, marks)
            await write_settings_record(connection.files(), record)
            # Count the files again. Otherwise a status with locked keys would mistake the new record for a file.
            await count_needed(connection)


async def sync_targets(
    connection: CommandContext,
    names: Sequence[str] = (),
    *,
    check: bool = False,
    drop_removed: bool = False,
    progress: Progress = ignore_progress,
) -> list[TargetUpdate]:
    """Copy new data to the named backup targets, by default to all, and return the result for each.

    If the keys are unlocked, expired data is also deleted from their bins. `check` first verifies this computer's data
    on each target, and rewrites damaged data. `drop_removed` lets a full target delete the files that were removed
    since its last update.
    """
    may_delete = None
    if connection.opened is not None:
        with suppress_and_log(CapsaError, reason="The next update records the targets in the catalog."):
            # The record is written before the update, so that the targets get this change too.
            await store_targets(connection)
    if connection.opened is not None and await ask_targets(connection):
        await _copy_removals(connection)
        may_delete = partial(is_safe_to_delete, connection)
    done = await update_targets(
        connection, names, check=check, may_delete=may_delete, drop_removed=drop_removed, progress=progress
    )
    if done and connection.opened is not None:
        # The update may have found newer catalogs of replaced computers on the targets.
        await refresh_late_backups(connection)
        is_renewed = await _claim_inherited(connection, done)
        try:
            is_joined = await _join_fork(connection)
        except CapsaError as error:
            is_joined = False
            warning = f"{_NOT_MERGED} {error.message}"
            done = [replace(one, warnings=(*one.warnings, warning)) for one in done]
        if is_joined:
            with suppress_and_log(CapsaError, reason="The next backup tries again to renew the claims."):
                await renew_claims(connection)  # snapshots of one branch may share claims that the other has released
        if is_joined or is_renewed:
            return [one.after(done) for one in await update_targets(connection, names, progress=progress)]
    return done


async def _copy_removals(connection: CommandContext) -> None:
    """Record in this computer's catalog which of its files the owner has deleted from other computers.

    On a server, this concerns the files of all servers, and the removals of the computers that are no servers. Until
    this has succeeded, the node keeps the content of those files on the backup targets.
    """
    link = connection.link
    with suppress_and_log(
        CapsaError, reason="The targets keep the deleted files until an update records the removals."
    ):
        contents, chain = await connection.contents(), await link.ask(TellChain())
        own = {contents.owner.device, chain.device, *chain.ended, *(await link.ask(ListTargets())).servers}
        others = [head for device, head in contents.newest.items() if device not in own]
        own_roots = [root for device, root in contents.roots.items() if device in own]
        removals = await contents.drive(find_removals(own_roots, [contents.roots[head.device] for head in others]))
        for some in batched(removals, _REMOVALS_AT_ONCE):
            await connection.files().recorder.transact(partial(CatalogTransaction.copy_in, entries=some))
        if not (contents.gaps or contents.awaited):
            marks = tuple(DeviceMark(head.device, head.sequence) for head in others[:LIST_MAX])
            await link.ask(RemovalsCopied(marks))


async def _claim_inherited(connection: CommandContext, updates: Sequence[TargetUpdate]) -> bool:
    """Take over the data of the owner's revoked computers, if the given updates of backup targets may have missed it.

    This renews the data's claims (requests to keep blocks), so that another update copies it. Returns whether any claim
    was renewed.
    """
    if any(one.state == "failed" or one.may_lack_inherited for one in updates):
        with suppress_and_log(CapsaError, reason="The results of the updates already say that files may be missing."):
            return await renew_for_targets(connection) > 0
    return False


async def _join_fork(connection: CommandContext) -> bool:
    """Merge a catalog that forked because this computer was restored from a disk image; return whether it had forked.

    The other branch is the later catalog, which a target has supplied.

    A new computer would read only the branch with the higher number. Raises `CapsaError` if the merge fails.
    """
    is_forked = False
    with suppress_and_log(CapsaError, reason="The next update looks for a fork of the catalog again."):
        is_forked = Branch.BEYOND in (await connection.contents()).branches.values()
    if is_forked:
        await connection.files().recorder.transact(lambda _: asyncio.sleep(0))
    return is_forked


@asynccontextmanager
async def relying_only_on(connection: CommandContext, target: str) -> AsyncIterator[None]:
    """Within the context, treat data that is only on other targets as lost, so that a backup stores it again.

    Afterwards, record which snapshots the given target still lacks.
    """
    lacks: tuple[str, ...] = ()
    await connection.link.ask(RelyOnTarget(target))
    try:
        yield
        await count_needed(connection)
        if (count := (await cached_summary(connection.link)).current) and not count.of(Grade.UNKNOWN, Grade.LOST):
            lacks = count.damaged
    finally:
        await connection.link.ask(RelyOnTarget(target, lacks))
        await count_needed(connection)


async def is_safe_to_delete(connection: CommandContext) -> bool:
    """Whether deleting data is safe: the catalog is complete and not forked, and no mass change is unacknowledged."""
    try:
        contents, chain = await connection.contents(), await connection.link.ask(TellChain())
        if any(head.device == chain.device and one is Branch.BEYOND for head, one in contents.branches.items()):
            return False
        # The returned result is checked too, because a full disk may have prevented saving it.
        watch = await look_for_changes(connection, contents)
        is_pinned = any(Snapshot.of(one).pinned for one in await find_recorded_snapshots(connection))
    except CapsaError as error:
        log_suppressed(error, reason="Nothing is deleted unless that is known to be safe.")
        return False
    return not (is_pinned or watch is None or watch.hit or may_have_mass_change(connection.home.root))
