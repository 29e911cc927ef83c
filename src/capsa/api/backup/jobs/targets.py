"""Add and remove targets, with regard to those that a revoked computer of the owner has left behind."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing
from pathlib import Path

from capsa.advice import advise
from capsa.api.backup.jobs.listing import list_backups
from capsa.api.backup.jobs.resume import copy_settings, find_current_targets
from capsa.api.backup.jobs.status import known_backups
from capsa.api.backup.targets import store_targets
from capsa.api.home.connection import CommandContext
from capsa.api.home.target_places import SystemPlaces
from capsa.api.results import OtherTarget
from capsa.api.targets.addresses import BucketArguments, is_on_same_disk, parse_address
from capsa.api.targets.listing import Target, ask_targets, find_target, named_target
from capsa.api.targets.outcomes import advise_on_empty_server
from capsa.api.targets.tasks import AddedTarget, add_target, remove_target
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.targets import TargetLine
from capsa.core.targets.record import ID_SHOWN
from capsa.errors import CapsaError, NotFoundError, RefusedError
from capsa.stores.targets.contents import read_descriptor
from capsa.suppression import suppress_and_log


async def use_target(
    connection: CommandContext,
    place: str | os.PathLike[str],
    service: BucketArguments,
    *,
    name: str = "",
    bin_days: int | None = None,
    parity: bool | None = None,
    source: Path | None = None,
) -> AddedTarget:
    """Add a target with `add_target`, and record it in the catalog so that the owner's other computers know of it.

    Raises `RefusedError` for the empty mount point of a disk or a server's volume that a revoked computer used.
    """
    if left := _left_behind(connection):
        await _check_is_mounted(connection, place, service, left)
    added = await add_target(connection, place, service, name=name, bin_days=bin_days, parity=parity, source=source)
    with suppress_and_log(CapsaError, reason="The target is added, and the next backup records it in the catalog."):
        await store_targets(connection)
        if left:
            # Refresh the cached list of backups, which `capsa status` reads while the keys are locked.
            await list_backups(connection)
    return added


async def _check_is_mounted(
    connection: CommandContext, place: str | os.PathLike[str], service: BucketArguments, left: Sequence[OtherTarget]
) -> None:
    address = await parse_address(place, service, [line.address for line in await ask_targets(connection)])
    expected = next((one for one in left if one.location == os.fsdecode(address.location)), None)
    if expected is None or not address.kind.may_be_absent:
        return
    if address.kind.is_path and not await is_on_same_disk(address, connection.home.root):
        return
    async with aclosing(SystemPlaces()) as places:
        if await read_descriptor(places, address) is not None:
            return
    where = f"{place} is where {expected.computer} had the target {expected.name}"
    if not address.kind.is_removable:
        raise RefusedError(f"{where}, but it is not there now.", advise_on_empty_server(expected.id[:ID_SHOWN]))
    raise RefusedError(
        f"{where}, but no disk is mounted there now.",
        advise(
            "Plug in a disk. To use this folder all the same, first run: `capsa target remove {id}`",
            web="Plug in a disk. To use this folder all the same, first remove that disk under Backups.",
            id=expected.id[:ID_SHOWN],
        ),
    )


async def stop_using_target(
    connection: CommandContext,
    name: str,
    unlock: Callable[[], Awaitable[CommandContext]],
    *,
    force: bool = False,
    progress: Progress = ignore_progress,
    on_warning: Callable[[str], None] = lambda sentence: None,
) -> Target:
    """Remove one of this computer's targets, or dismiss a target that a revoked computer left behind.

    Only the second case calls `unlock` to get the keys. If they are locked, the next backup records a removal in the
    catalog. `on_warning` receives a sentence if data was given up, or if the removal could not be recorded. The other
    arguments are passed to `remove_target`.
    """
    if isinstance(found := await find_removable(connection, name), OtherTarget):
        await _forget(connection if connection.opened is not None else await unlock(), found.id)
        return Target.of_other(found)
    removed = await remove_target(connection, found.id, force=force, progress=progress, on_loss=on_warning)
    if connection.opened is not None:
        try:
            await _record_removal(connection, removed.id)
        except CapsaError as error:
            on_warning(
                f"The removal of {removed.name} could not be recorded, so a replacement of this computer may ask for "
                f"that target. {error.message}"
            )
    return removed


async def _record_removal(connection: CommandContext, target: str) -> None:
    """Record in the catalog that a target was removed, and update the other targets that only this change outdates."""
    current = await find_current_targets(connection)
    # A target that was used only for a recovery is in the record of the revoked computer, so it is named explicitly.
    await _forget(connection, target)
    await copy_settings(connection, current)


async def find_removable(connection: CommandContext, name: str) -> TargetLine | OtherTarget:
    """Return the target of this computer with a name, id or location, or else that of a revoked computer."""
    try:
        return named_target(await ask_targets(connection), name)
    except NotFoundError:
        if (other := find_target(_left_behind(connection), name) or find_left_behind(connection, name)) is None:
            raise
        return other


async def _forget(connection: CommandContext, target: str) -> None:
    await store_targets(connection, forget=[target])
    # Refresh the cached list of backups, which `capsa status` reads while the keys are locked.
    await list_backups(connection)


def find_left_behind(connection: CommandContext, location: str) -> OtherTarget | None:
    """Return the target that a revoked computer has recorded at a location, unless it is in use again."""
    return next((one for one in _left_behind(connection) if one.location.rstrip("/") == location.rstrip("/")), None)


def _left_behind(connection: CommandContext) -> list[OtherTarget]:
    return [one for one in known_backups(connection.home.root).targets if one.is_left_behind]
