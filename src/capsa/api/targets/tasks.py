"""Add, update and remove targets, and import from another member's target. The local node does the work."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, advise, at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.targets.addresses import (
    BucketArguments,
    advise_on_missing_folder,
    is_on_same_disk,
    parse_address,
    with_known_service,
)
from capsa.api.targets.disks import check_parity_choice, warn_of_file_system
from capsa.api.targets.inheritance import count_catalogs_from_targets, count_inherited
from capsa.api.targets.listing import Target, ask_targets, check_node_knows, describe_targets, find_target, named_target
from capsa.api.targets.sole_copies import describe_sole_copies
from capsa.api.targets.space import choose_collection, offer_releases
from capsa.client.copies.targets import finish_task
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.targets import (
    AddTarget,
    Condition,
    TargetAdded,
    TargetAddress,
    TargetLine,
    TargetWork,
    Task,
    WorkOnTarget,
)
from capsa.core.health.parity import advise_on_missing_parity, warn_of_corrections
from capsa.core.ids import CLAIM_ID_SIZE
from capsa.core.target_kinds import TargetKind
from capsa.core.targets.layout import NAME_SIZE_MAX
from capsa.core.targets.skipped import describe_skipped
from capsa.core.targets.state import state_key
from capsa.core.text.quantities import count_of
from capsa.errors import (
    CapsaError,
    IntegrityError,
    NoSpaceError,
    NotFoundError,
    RefusedError,
    UnreachableError,
    UsageError,
)
from capsa.stores.targets.directory import is_absence, is_missing_folder

_BIN_DAYS_MAX: Final = 3650
_IF_DAMAGED: Final = (
    "That data is damaged, or is only in a place that is not connected. "
    "Another backup replaces the damaged data that is still in your folders."
)

MayDelete = Callable[[], Awaitable[bool]]
"""A callback that says whether data may be deleted from a target now. It is called at most once a day per target."""


class AddedTarget(Struct, frozen=True):
    """The result of adding a target."""

    target: Target
    new: bool
    """Whether the target was unknown to this computer before."""
    size: int
    """The bytes that this computer has stored so far, all of which must be copied to a new target."""
    warnings: tuple[str, ...] = ()
    """What the owner should know before the target is filled, such as the limit of a FAT32 disk."""


class TargetUpdate(Struct, frozen=True):
    """The result of copying this computer's new data to one target."""

    id: str
    name: str
    state: str
    """The outcome: `current` if the target has everything now, `absent` if it is not connected, or `failed`."""
    copied: int = 0
    """The number of bytes copied to the target."""
    repaired: int = 0
    """The number of blocks that were missing or damaged on the target, and were written again."""
    freed: int = 0
    """The number of bytes freed on the target."""
    failure: str = ""
    """Why the target was not updated; empty if the update succeeded."""
    advice: str = ""
    """What to do about the failure; empty if there is no advice."""
    same_disk: bool = False
    """Whether the target is on the same disk as the files that it protects."""
    is_disk: bool = True
    """Whether the target is a folder on a disk or a mounted share."""
    elsewhere: int = 0
    """The number of blocks that could not be copied because only disconnected targets have them.

    If the state is `current`, only earlier snapshots need these blocks.
    """
    may_lack_inherited: bool = False
    """Whether revoked computers may have stored files that are unknown here."""
    lacks_other_computers: bool = False
    """Whether another of the owner's computers has files that the target lacks."""
    warnings: tuple[str, ...] = ()
    """The problems that the update found on the target, including those that it repaired."""
    full_advice: Advice = Advice()
    """The advice on a failure in structured form, including the suggested commands."""
    corrected_sectors: int = 0
    """How many bad sectors this update was the first to find, and has corrected with parity."""
    parity_advice: str = ""
    """How to add the parity data that the target lacks; empty if none is missing."""

    def with_failure(self, failure: str, advice: Advice) -> TargetUpdate:
        """Return this outcome, with why the update failed and what to do about it."""
        return replace(self, failure=failure, advice=advice.text, full_advice=advice)

    def after(self, earlier: Sequence[TargetUpdate]) -> TargetUpdate:
        """Return this outcome, with the work of the `earlier` updates of the same target added."""
        same = [self, *(one for one in earlier if one.id == self.id)]
        copied, repaired = sum(one.copied for one in same), sum(one.repaired for one in same)
        warnings = tuple(dict.fromkeys(warning for one in reversed(same) for warning in one.warnings))
        freed, sectors = sum(one.freed for one in same), sum(one.corrected_sectors for one in same)
        return replace(
            self, copied=copied, repaired=repaired, freed=freed, warnings=warnings, corrected_sectors=sectors
        )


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
    address = with_known_service(await parse_address(place, service), [line.address for line in lines])
    await check_parity_choice(connection, address, parity)
    await check_node_knows(connection, address.kind)
    if source is not None and (known := _find_on_server(lines, address)):
        # The server is not asked yet, so that the snapshot is made even if the server refuses or hangs.
        return AddedTarget((await describe_targets(connection, [known]))[0], new=False, size=0)
    shares_disk = await is_on_same_disk(address, source or connection.home.root)
    request = AddTarget(
        address, state_key(connection.keys), name.strip(), bin_days or 0, shares_disk, source is None, parity
    )
    try:
        added = await connection.link.ask(request, TargetAdded)
    except CapsaError as error:
        if is_missing_folder(error):
            raise _refuse_missing_folder(os.fspath(place), address, lines) from None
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


def advise_on_empty_server(name: str) -> Advice:
    """Say what to do if a server answers, but no longer has the target with this name or id."""
    return "Check that its folder was not moved or unmounted." + advise(
        "If it is permanently gone, run `capsa target remove {name}`, and add the location again.",
        web="If it is permanently gone, remove it under Backups, and add the location again.",
        name=name,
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
    task = Task.CHECK if check else Task.UPDATE
    has_inherited = bool(chosen) and await count_inherited(connection)
    updates = [
        await _update(connection, line, task, may_delete, progress, drop_removed=drop_removed)
        for line in chosen.values()
    ]
    if chosen:
        await count_catalogs_from_targets(connection)
    if not has_inherited and len(chosen) < 2:
        return updates
    # A target may have supplied files that this computer did not know. So count again, and repeat the update of the
    # targets that now lack files.
    await count_inherited(connection)
    behind = {line.id: line for line in await ask_targets(connection) if not (line.is_current or line.failure)}
    for place, first in enumerate(updates):
        if first.id in behind and first.state != "absent":
            again = await _update(connection, behind[first.id], Task.UPDATE, None, progress, drop_removed=False)
            updates[place] = again.after([first])
    return updates


async def _update(
    connection: CommandContext,
    line: TargetLine,
    task: Task,
    may_delete: MayDelete | None,
    progress: Progress,
    *,
    drop_removed: bool,
) -> TargetUpdate:
    outcome = partial(
        TargetUpdate, line.id, line.name, same_disk=line.shares_disk, is_disk=line.address.kind.is_removable
    )
    try:
        try:
            done, freed = await _run_update(connection, task, line.id, progress), 0
        except NoSpaceError as full:
            if may_delete is None:
                raise
            if not await may_delete():
                full.advice += advise(
                    "Nothing is deleted while `capsa status` reports a mass change or an incomplete catalog.",
                    web="Nothing is deleted while a mass change or an incomplete catalog is reported.",
                )
                raise
            # Even if this fails, the data that is already in the target's bin can be deleted.
            with suppress(NotFoundError, IntegrityError, UnreachableError):
                await offer_releases(connection, line.id, drop_removed=drop_removed)
            collection = await choose_collection(connection, line.id, drop_removed=drop_removed)
            done = await run_task(connection, collection, line.id, progress=progress)
            freed = done.freed
    except CapsaError as error:
        state = "absent" if is_absence(error) else "failed"
        if isinstance(error, NoSpaceError):
            outcome = partial(outcome, parity_advice=await _ask_parity_advice(connection, line.id))
        return outcome(state).with_failure(error.message, _advise_on_failure(line, error))
    corrected_before = line.parity.corrected
    [line] = [one for one in await ask_targets(connection) if one.id == line.id] or [line]
    outcome = partial(
        outcome,
        warnings=_warn_of_findings(line.name, done) + warn_of_corrections([line]),
        corrected_sectors=max(0, line.parity.corrected - corrected_before),
        parity_advice=advise_on_missing_parity(line).text,
    )
    if done.lacks_claims:
        failure = f"{line.name} may lack files of your revoked computers, because this computer does not have them."
        advice = advise(
            "Connect their targets, switch on the other computers, and run `capsa repair`. If data stays lost, "
            "give it up with `capsa rm PATH --version N` or `capsa forget ID`.",
            web="Connect their targets, switch on the other computers, and run 'capsa repair'.",
        )
        return outcome("failed", done.copied, done.repaired, elsewhere=done.elsewhere).with_failure(failure, advice)
    if done.lacking:
        advice = _IF_DAMAGED + advise(
            "For the rest, connect your other targets, or switch on the other computers, and run `capsa target sync`.",
            web="For the rest, connect your other targets, or switch on the other computers, and choose Update now "
            "under Backups.",
        )
        if done.lacking == done.elsewhere:
            advice = advise(
                "Connect your other targets, and run `capsa target sync`. If they are gone, back up each folder.",
                web="Connect your other targets, and choose Update now under Backups. If they are gone, back up "
                "each folder.",
            )
        elif (await connection.roster()).revoked_devices(connection.home.owner):
            # An incomplete update passes on no releases, so a recovery may have brought claims that nothing needs.
            advice += at_terminal("If `capsa verify` finds nothing missing, run `capsa repair --release-unneeded`.")
        return outcome("failed", done.copied, done.repaired, elsewhere=done.elsewhere).with_failure(
            line.failure, advice
        )
    if line.fault is Condition.DAMAGED:
        failure = f"{line.name} has lost data during its update."
        advice = advise("Run `capsa target sync --check`.", web="Update it again.")
        return outcome("failed", done.copied, done.repaired).with_failure(failure, advice)
    if done.is_collection_due and may_delete is not None and await may_delete():
        with suppress(CapsaError):  # the next update tries again
            freed = (await run_task(connection, Task.COLLECT, line.id)).freed
    outcome = partial(outcome, elsewhere=done.elsewhere, may_lack_inherited=done.may_lack_inherited)
    return outcome("current", done.copied, done.repaired, freed, lacks_other_computers=line.lacks_other_computers)


async def _ask_parity_advice(connection: CommandContext, target: str) -> str:
    """Return the advice on a target's missing parity. This never raises, so it cannot hide why an update failed."""
    with suppress(CapsaError):
        return advise_on_missing_parity(named_target(await ask_targets(connection), target)).text
    return ""


def _advise_on_failure(line: TargetLine, error: CapsaError) -> Advice:
    if not is_missing_folder(error):
        return error.advice
    if not line.address.kind.is_removable:
        return advise_on_empty_server(line.name)
    return error.advice + advise(
        "To use a new disk in its place, run `capsa target add FOLDER`.",
        web="To use a new disk in its place, add it under Backups.",
    )


def _warn_of_findings(name: str, done: TargetWork) -> tuple[str, ...]:
    """Say what an update has found to be wrong with a target. A disk or a service that loses data will do so again."""
    warnings = []
    if done.found_fault is Condition.EMPTIED:
        warnings.append(f"{name} had been emptied. If that was not you, check who or which rule deletes its files.")
    elif done.found_fault is Condition.DAMAGED:
        warnings.append(f"{name} had lost data, or is an older copy of itself. Its disk may be failing.")
    elif done.repaired:
        warnings.append(f"{name} had damaged or missing data, which was written again. Its disk may be failing.")
    if done.lacks_recovered:
        warnings.append(
            f"{name} lacks data of the computer that you recovered from, and this computer cannot find that data. "
            "'capsa verify' names the files. Back them up again on a computer that still has them."
        )
    if done.skipped:
        files = done.skipped[0] + f" and {done.skipped_count - 1:,} more" * (done.skipped_count > 1)
        warnings.append(f"{name} has files that are damaged, or that capsa did not write: {files}. They were skipped.")
    return tuple(warnings)


async def _run_update(connection: CommandContext, task: Task, target: str, progress: Progress) -> TargetWork:
    """Update a target, and retry once after recounting the needed data if the target is still incomplete.

    The target may have supplied claims of revoked computers, which the earlier count did not cover.
    """
    first = await run_task(connection, task, target, progress=progress)
    if first.lacking <= first.elsewhere or not await count_inherited(connection):
        return first
    again = await run_task(connection, Task.UPDATE, target, progress=progress)
    # Garbage collection may follow only an update that found the target as this computer had left it.
    return replace(
        again, copied=first.copied + again.copied, repaired=first.repaired + again.repaired, is_collection_due=False
    )


async def note_shared_disks(connection: CommandContext, source: Path) -> list[str]:
    """Note which targets turn out to be on the disk of a folder that is backed up; return their names."""
    names = []
    for line in await ask_targets(connection):
        with suppress(CapsaError):
            if not line.shares_disk and (await note_shared_disk(connection, line, source)).shares_disk:
                names.append(line.name)
    return names


async def note_shared_disk(connection: CommandContext, line: TargetLine, path: Path) -> TargetLine:
    """Tell the node if a connected target is on the same disk as a local path; return the target's updated record."""
    if line.is_present and not line.shares_disk and await is_on_same_disk(line.address, path, line.id):
        request = AddTarget(line.address, state_key(connection.keys), shares_disk=True)
        return (await connection.link.ask(request, TargetAdded)).line
    return line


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
    await check_node_knows(connection, address.kind)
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
