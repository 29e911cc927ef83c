"""Add, update and remove targets, and import from another member's target. The local node does the work."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise, at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.targets.addresses import (
    BucketArguments,
    advise_on_missing_folder,
    advise_on_refused_bucket,
    check_new_location,
    is_on_same_disk,
    parse_address,
)
from capsa.api.targets.disks import check_parity_choice, warn_of_file_system
from capsa.api.targets.inheritance import count_catalogs_from_targets, count_inherited
from capsa.api.targets.listing import Target, ask_targets, describe_targets, find_target, named_target
from capsa.api.targets.outcomes import TargetUpdate, advise_on_empty_server, describe_error, describe_work
from capsa.api.targets.space import offer_releases
from capsa.client.copies.targets import ask_sole_claims, finish_task
from capsa.client.needs.walk import NeededData
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.targets import (
    AddTarget,
    TargetAddress,
    TargetLine,
    TargetWork,
    Task,
    WorkOnTarget,
)
from capsa.core.ids import CLAIM_ID_SIZE
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.target_kinds import TargetKind
from capsa.core.targets.layout import NAME_SIZE_MAX
from capsa.core.targets.skipped import describe_skipped
from capsa.core.targets.state import state_key
from capsa.core.targets.update_plan import Deletion, combine_attempts, needs_recount, plan_deletion, plan_second_round
from capsa.core.text.quantities import count_of, join
from capsa.errors import (
    CapsaError,
    IntegrityError,
    NotFoundError,
    RefusedError,
    UnreachableError,
    UsageError,
)
from capsa.stores.targets.directory import is_missing_folder
from capsa.suppression import log_suppressed, suppress_and_log

_BIN_DAYS_MAX: Final = 3650

MayDelete = Callable[[], Awaitable[bool]]
"""A callback that says whether data may be deleted from a target now. It is called only if a deletion is planned."""
_NAMED_MAX: Final = 3


class AddedTarget(Struct, frozen=True):
    """The result of adding a target."""

    target: Target
    new: bool
    """Whether the target was unknown to this computer before."""
    size: int
    """The bytes that this computer has stored so far, all of which must be copied to a new target."""
    warnings: tuple[str, ...] = ()
    """What the owner should know before the target is filled, such as the limit of a FAT32 disk."""


class ImportedTarget(Struct, frozen=True):
    """The result of importing blocks from another member's target, instead of receiving them over the network."""

    size: int
    """The number of bytes imported."""
    left_out: int
    """The number of blocks that this node should hold, but has no space for."""
    unreadable: int = 0
    """The number of blocks that this node should hold, but found damaged or missing on the target."""
    warnings: tuple[str, ...] = ()
    """Sentences on the blocks and files of the target that could not be used. Without any, the target is intact."""


async def add_target(
    connection: CommandContext,
    place: str | os.PathLike[str],
    service: BucketArguments,
    *,
    name: str = "",
    bin_days: int | None = None,
    parity: bool | None = None,
    source: Path | None = None,
) -> AddedTarget:
    """Register a location as a target, and create the target if there is none. Nothing is copied yet.

    `source` is the folder being backed up, if a backup makes the call. In that case `place` may also be a target's
    name, and no second target is created where a known target's disk is merely unplugged. `parity` switches parity on
    or off, also for a known target; None keeps the last choice.

    Raises `RefusedError` if the target belongs to somebody else.
    """
    if len(name) > NAME_SIZE_MAX - 3 or not name.isprintable() or "/" in name:
        raise UsageError(f"A target's name has up to {NAME_SIZE_MAX - 3} printable characters, and no slash.")
    if bin_days is not None and not 1 <= bin_days <= _BIN_DAYS_MAX:
        raise UsageError(f"A target keeps removed files for 1 to {_BIN_DAYS_MAX:,} days.")
    lines = await ask_targets(connection)
    if source is not None and (known := find_target(lines, os.fspath(place))):
        return AddedTarget((await describe_targets(connection, [known]))[0], new=False, size=0)
    address = await parse_address(place, service, [line.address for line in lines])
    check_parity_choice(address, parity)
    if source is not None and (known := _find_on_server(lines, address)):
        # The server is not asked yet, so that the snapshot is made even if the server refuses or hangs.
        return AddedTarget((await describe_targets(connection, [known]))[0], new=False, size=0)
    if all(line.address.location != address.location for line in lines):
        await check_new_location(address)
    shares_disk = await is_on_same_disk(address, source or connection.home.root)
    request = AddTarget(
        address, state_key(connection.keys), name.strip(), bin_days or 0, shares_disk, source is None, parity
    )
    try:
        added = await connection.link.ask(request)
    except CapsaError as error:
        if is_missing_folder(error):
            raise _refuse_missing_folder(os.fspath(place), address, lines) from None
        error.advice += advise_on_refused_bucket(address, error)
        raise
    if not added.line.is_present and source is None:
        raise _refuse_empty_place(os.fspath(place), address.kind, added.line.name)
    if bin_days not in (None, added.line.bin_days):
        raise RefusedError(
            f"{added.line.name} is used, but it keeps removed files for {added.line.bin_days} days, not {bin_days}.",
            "That period is set when a target is created. For another one, create a target in another folder.",
        )
    line = await note_shared_disk(connection, added.line, source or connection.home.root)
    warnings = await warn_of_file_system(line, added.size) if added.is_new or source is None else ()
    return AddedTarget((await describe_targets(connection, [line]))[0], added.is_new, added.size, warnings)


def _find_on_server(lines: Sequence[TargetLine], address: TargetAddress) -> TargetLine | None:
    """Return the only known target at an address, if that address has no mount point or settings that may change."""
    there = [line for line in lines if line.address == address]
    return there[0] if len(there) == 1 and not (address.kind.is_path or address.kind.needs_credentials) else None


def _refuse_missing_folder(place: str, address: TargetAddress, lines: Sequence[TargetLine]) -> NotFoundError:
    """Return the error for adding a folder that does not exist, or a known target by its name."""
    if (known := find_target(lines, place)) and known.address.location != address.location:
        return NotFoundError(
            f"{place} names one of your targets, but a location is needed here.",
            f"To change that target, give its location instead: {known.address.location.decode(errors='replace')}",
        )
    first = "Plug in its disk" if address.kind.is_removable else "Check the path"
    hint = f"{first}, or create the folder." + advise_on_missing_folder(address)
    return NotFoundError(f"There is no folder {place}.", hint)


def _refuse_empty_place(place: str, kind: TargetKind, name: str) -> RefusedError:
    """Return the error for adding a place where the known target `name` should be, and no target is."""
    if not kind.is_removable:
        return RefusedError(f"{name} should be in {place}, but is not there now.", advise_on_empty_server(name))
    return RefusedError(
        f"{place} is where the disk of {name} is mounted, but no disk is mounted there now.",
        advise(
            "Plug in a disk. To use this folder all the same, first run: `capsa target remove {name}`",
            web="Plug in a disk. To use this folder all the same, first remove that disk under Backups.",
            name=name,
        ),
    )


async def update_targets(
    connection: CommandContext,
    names: Sequence[str] = (),
    *,
    check: bool = False,
    may_delete: MayDelete | None = None,
    drop_removed: bool = False,
    progress: Progress = ignore_progress,
) -> list[TargetUpdate]:
    """Copy new data to the named targets, by default to all. An absent or failing target does not stop the others.

    `check` first verifies all of this computer's data on each target, and rewrites damaged data. `drop_removed` lets a
    full target delete the files that were removed since its last update. Nothing is deleted unless the `may_delete`
    callback agrees.
    """
    lines = await ask_targets(connection)
    chosen = {line.id: line for line in [named_target(lines, name) for name in names] or lines}
    if lines:
        connection.link.changes.check_settings()
    task = Task.CHECK if check else Task.UPDATE
    has_inherited = bool(chosen) and await count_inherited(connection)
    updates = {}
    for line in chosen.values():
        updates[line.id] = await _update(connection, line, task, may_delete, progress, drop_removed=drop_removed)
    if chosen:
        await count_catalogs_from_targets(connection)
    if has_inherited or len(chosen) > 1:
        # A target may have supplied files that this computer did not know.
        await count_inherited(connection)
        reached = {update.id for update in updates.values() if update.state != "absent"}
        for line in plan_second_round(await ask_targets(connection), reached):
            again = await _update(connection, line, Task.UPDATE, None, progress, drop_removed=False)
            updates[line.id] = again.after([updates[line.id]])
    return list(updates.values())


async def _update(
    connection: CommandContext,
    before: TargetLine,
    task: Task,
    may_delete: MayDelete | None,
    progress: Progress,
    *,
    drop_removed: bool,
) -> TargetUpdate:
    """Copy new data to one target, plan what to delete there, and carry that out. Errors become the outcome."""
    result = await _result_of(_copy(connection, task, before.id, progress))
    line = await _record_after(connection, before, result)
    deletion = plan_deletion(result, line, wants_space=drop_removed)
    warnings: tuple[str, ...] = ()
    if may_delete is not None and deletion is not Deletion.NOTHING:
        if deletion is Deletion.FOR_SPACE:
            assert isinstance(result, CapsaError)
            freeing = _free_space(connection, line.id, result, may_delete, progress, drop_removed=drop_removed)
            result = await _result_of(freeing)
        elif await may_delete():
            assert isinstance(result, TargetWork)
            freed, warnings = await _delete_expired(connection, line)
            result = replace(result, freed=freed)
        line = await _record_after(connection, line, result)
    if isinstance(result, CapsaError):
        return describe_error(line, result)
    # Only the advice on missing blocks depends on the membership.
    has_revoked = bool(result.lacking and (await connection.roster()).revoked_devices(connection.home.owner))
    outcome = describe_work(result, before=before, after=line, has_revoked=has_revoked)
    return replace(outcome, warnings=outcome.warnings + warnings)


async def _result_of(work: Awaitable[TargetWork]) -> TargetWork | CapsaError:
    try:
        return await work
    except CapsaError as error:
        return error


async def _record_after(connection: CommandContext, line: TargetLine, result: TargetWork | CapsaError) -> TargetLine:
    """Return the node's record of a target after a task; the earlier record if the target was removed meanwhile."""
    try:
        lines = await ask_targets(connection)
    except CapsaError as error:
        if isinstance(result, TargetWork):
            raise
        log_suppressed(error, reason="The error that ended the target's update is reported instead.")
        return line
    return next((one for one in lines if one.id == line.id), line)


async def _copy(connection: CommandContext, task: Task, target: str, progress: Progress) -> TargetWork:
    """Copy to a target what it lacks, without deleting anything."""
    first = await run_task(connection, task, target, progress=progress)
    if needs_recount(first) and await count_inherited(connection):
        return combine_attempts(first, await run_task(connection, Task.UPDATE, target, progress=progress))
    return first


async def _free_space(
    connection: CommandContext,
    target: str,
    full: CapsaError,
    may_delete: MayDelete,
    progress: Progress,
    *,
    drop_removed: bool,
) -> TargetWork:
    """Delete what a full target may give up, and finish its update. Raises the error `full` if deleting is unsafe."""
    if not await may_delete():
        full.advice += advise(
            "Nothing is deleted while `capsa status` reports a mass change or an incomplete catalog.",
            web="Nothing is deleted while a mass change or an incomplete catalog is reported.",
        )
        raise full
    unreadable = NotFoundError, IntegrityError, UnreachableError
    with suppress_and_log(*unreadable, reason="The data that is already in the target's bin can still be deleted."):
        await offer_releases(connection, target, drop_removed=drop_removed)
    collection = Task.DROP_UNLISTED if drop_removed else Task.COLLECT
    return await run_task(connection, collection, target, progress=progress)


async def _delete_expired(connection: CommandContext, line: TargetLine) -> tuple[int, tuple[str, ...]]:
    """Delete what has expired from a target's bin. Returns the freed bytes, and a warning if that has failed."""
    try:
        return (await run_task(connection, Task.COLLECT, line.id)).freed, ()
    except CapsaError as error:
        log_suppressed(error, reason="The target has been updated, and a later update collects its garbage.")
        return 0, (f"Garbage collection has failed on {line.name}. {error.message}",)


async def note_shared_disks(connection: CommandContext, source: Path) -> list[str]:
    """Note which targets turn out to be on the disk of a folder that is backed up; return their names."""
    names = []
    for line in await ask_targets(connection):
        with suppress_and_log(CapsaError, reason="The next backup compares the disks again."):
            if await _is_newly_on_same_disk(line, source):
                # The owner is warned even if the node cannot record the finding.
                names.append(line.name)
                await _record_shared_disk(connection, line)
    return names


async def note_shared_disk(connection: CommandContext, line: TargetLine, path: Path) -> TargetLine:
    """Tell the node if a connected target is on the same disk as a local path; return the target's updated record."""
    if await _is_newly_on_same_disk(line, path):
        return await _record_shared_disk(connection, line)
    return line


async def _is_newly_on_same_disk(line: TargetLine, path: Path) -> bool:
    return line.is_present and not line.shares_disk and await is_on_same_disk(line.address, path, line.id)


async def _record_shared_disk(connection: CommandContext, line: TargetLine) -> TargetLine:
    request = AddTarget(line.address, state_key(connection.keys), shares_disk=True)
    return (await connection.link.ask(request)).line


async def remove_target(
    connection: CommandContext,
    name: str,
    *,
    force: bool = False,
    progress: Progress = ignore_progress,
    on_loss: Callable[[str], None] = lambda sentence: None,
) -> Target:
    """Stop using a target, without deleting anything from it. Data that exists only there is first copied locally.

    If that copy fails, the target stays in use. With `force`, the target is removed anyway, and `on_loss` receives a
    description of the lost data.
    """
    line = named_target(await ask_targets(connection), name)
    [target] = await describe_targets(connection, [line])
    try:
        await run_task(connection, Task.REMOVE, line.id, progress=progress)
    except CapsaError as error:
        sole_copies = await describe_sole_copies(connection, line)
        if not force:
            hint = error.advice + at_terminal("If it is permanently lost, add --force.")
            raise type(error)(f"{sole_copies} {error.message}".lstrip(), hint) from None
        await run_task(connection, Task.ABANDON, line.id)
        if loss := sole_copies or (f"{error.message} {error.hint}" if isinstance(error, IntegrityError) else ""):
            on_loss(f"{loss} A backup stores again what is still in your folders.")
    return target


async def import_target(
    connection: CommandContext,
    place: str | os.PathLike[str],
    service: BucketArguments,
    progress: Progress = ignore_progress,
) -> ImportedTarget:
    """Have the running node take the blocks that it should hold from another member's target, which is only read."""
    address = await parse_address(place, service)
    done = await run_task(connection, Task.IMPORT, address=address, progress=progress)
    warnings = describe_skipped(done, "the target")
    if done.unreadable:
        warnings.append(f"The target lacks {count_of(done.unreadable, 'block')} that this computer should hold.")
    return ImportedTarget(done.copied, done.lacking, done.unreadable, tuple(warnings))


async def run_task(
    connection: CommandContext,
    task: Task,
    target: str = "",
    *,
    address: TargetAddress | None = None,
    progress: Progress = ignore_progress,
) -> TargetWork:
    """Have the node run a task on a target, such as an update, and wait for the result.

    A restarted node begins again.
    """
    request = WorkOnTarget(connection.entropy.take(CLAIM_ID_SIZE), task, target, address)
    return await finish_task(connection.link, request, progress)


async def describe_sole_copies(connection: CommandContext, target: TargetLine) -> str:
    """Return a sentence on what would be lost without a target; empty if nothing would.

    Files and snapshots are named only if the keys are unlocked and the catalog can be read.
    """
    if not (claims := await ask_sole_claims(connection.link, target.id)):
        return ""
    if connection.opened is not None:
        with suppress_and_log(CapsaError, reason="The warning is given without the names of the files."):
            if named := await _name_needs(connection, claims):
                return f"Only {target.name} has {named}."
    return f"Only {target.name} has some of your data."


async def _name_needs(connection: CommandContext, claims: set[bytes]) -> str:
    """Return `2 files (a and b) and data of 1 snapshot (1a2b3c4d)` for the needed data under these claims."""
    needed = await NeededData.open(connection.link, await connection.contents())
    paths, files, earlier_versions, snapshot_bits = list[str](), 0, 0, 0
    async for need in needed.everything():
        if need.claim not in claims:
            continue
        snapshot_bits |= need.snapshots
        if need.version is not None and need.is_current:
            files += 1
            paths += [need.version.key] if len(paths) < _NAMED_MAX else []
        elif need.version is not None and need.view is not None:
            earlier_versions += 1
    snapshots = [one.id[:ID_SHOWN] for one in needed.select(snapshot_bits)]
    named = []
    if files:
        named.append(f"{count_of(files, 'file')} ({_list_first(paths, files)})")
    if earlier_versions:
        named.append(count_of(earlier_versions, "earlier version"))
    if snapshots:
        named.append(f"data of {count_of(len(snapshots), 'snapshot')} ({_list_first(snapshots, len(snapshots))})")
    return join(named)


def _list_first(names: list[str], total: int) -> str:
    more = [f"{total - _NAMED_MAX:,} more"] if total > _NAMED_MAX else []
    return join([*names[:_NAMED_MAX], *more])
