"""Update the targets, as the last step of a backup or by itself. Nothing is deleted there after a mass change."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial

from capsa.api.backup.mass_changes import look_for_changes, read_watch
from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.listing import Snapshot, find_snapshots
from capsa.api.targets.tasks import TargetUpdate, update_targets
from capsa.client.catalog.current import Branch
from capsa.client.copies.replication import glance_at_summary
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.commands import Done
from capsa.core.control.targets import RelyOnTarget
from capsa.core.copies.grades import Grade
from capsa.errors import CapsaError


async def sync_targets(
    connection: HomeConnection, names: Sequence[str] = (), *, check: bool = False, progress: Progress = ignore_progress
) -> list[TargetUpdate]:
    """Do as `update_targets`. With unlocked keys, also free the space of what has been in their bins long enough."""
    may_delete = None if connection.opened is None else partial(_is_calm, connection)
    done = await update_targets(connection, names, check=check, may_delete=may_delete, progress=progress)
    if done and connection.opened is not None and await _join_fork(connection):
        return await update_targets(connection, names, progress=progress)
    return done


async def _join_fork(connection: HomeConnection) -> bool:
    """Join the catalog of a disk image with the later one from a target; return whether it had forked.

    A new computer would read only the branch with the higher number.
    """
    with suppress(CapsaError):
        if Branch.BEYOND in (await connection.contents()).branches.values():
            await connection.files().recorder.transact(lambda _: asyncio.sleep(0))
            return True
    return False


@asynccontextmanager
async def relying_only_on(connection: HomeConnection, target: str) -> AsyncIterator[None]:
    """Count what is only on other targets as lost within the context; then note which snapshots the target lacks."""
    lacks: tuple[str, ...] = ()
    await connection.link.ask(RelyOnTarget(target), Done)
    try:
        yield
        await count_needed(connection)
        if (count := (await glance_at_summary(connection.link)).current) and not count.of(Grade.UNKNOWN, Grade.LOST):
            lacks = count.damaged
    finally:
        await connection.link.ask(RelyOnTarget(target, lacks), Done)
        await count_needed(connection)


async def _is_calm(connection: HomeConnection) -> bool:
    """Whether the whole catalog can be read, and the owner has acknowledged every mass change."""
    try:
        contents = await connection.contents()
        await look_for_changes(connection, contents)
        is_pinned = any(Snapshot.of(one).pinned for one in await find_snapshots(connection))
    except CapsaError:
        return False
    watch = read_watch(connection.home.root)
    return not (contents.gaps or contents.awaited or is_pinned or watch is None or watch.findings())
