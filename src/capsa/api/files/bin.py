"""List the removed files in the bin, restore them, or delete them for good."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.api.catalog.lookup import find_paths
from capsa.api.files.expired_past import find_expired
from capsa.api.files.put_run import StoredDetails, result_of
from capsa.api.files.removed_shares import explain_readable_shares
from capsa.api.home.connection import CommandContext, Unlock, despite_invalid_settings
from capsa.api.home.settings import read_settings
from capsa.api.keystore.unlock import unlock_with
from capsa.api.members.loss import predict_bin_loss
from capsa.api.members.roster import find_computer
from capsa.api.results import FailedFile, Loss, RemovedFile, SkippedFile, TrashEntry, removal_result
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.listing import Snapshot, find_backed_up
from capsa.api.snapshots.share_notes import is_known_unexposed
from capsa.client.batches import abatched
from capsa.client.bin.listing import BinState, OnSilent, check_restorable, list_binned, removed_versions_of
from capsa.client.bin.restorer import RESTORED_MAX, RestoreRequest
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.versions import pick_removed, version_id
from capsa.client.scan.jobs import Progress, Stored, ignore_progress
from capsa.client.snapshots.added_files import ConfirmRemoval, find_added, remove_added
from capsa.client.snapshots.revival import Revival
from capsa.client.snapshots.rewind import read_past, rewind
from capsa.core.access import is_reserved
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.claims import DescribeBin
from capsa.core.control.commands import EmptyBin
from capsa.core.files.names import Spellings, check_new_path, check_path, overlap
from capsa.core.files.restore_paths import Selection
from capsa.core.ids import format_id
from capsa.core.snapshots.moments import EXAMPLES, parse_moment
from capsa.core.text.times import moment
from capsa.errors import CapsaError, NotFoundError, RefusedError, UnreachableError, UsageError, from_wire
from capsa.suppression import log_suppressed, suppress_and_log

_PREDICTION_SECONDS: Final = 30.0
_Found: TypeAlias = VersionEntry | FailedFile | SkippedFile
"""A removed version to restore, or the reason why a path has none."""


class BinDetails(TrashEntry, frozen=True, kw_only=True):
    """A removed version in the bin, with the availability of its blocks."""

    kind: str
    media_type: str
    blocks: int
    here: int
    """The number of the version's blocks that are on this computer."""
    elsewhere: int
    """The number of the version's blocks that only other computers have."""
    silent: int
    """The number of nodes that did not answer."""
    seconds_left: float | None
    """The seconds until the version expires from the bin, if known."""
    hidden: bool = False
    """Whether the version is only hidden by a delete marker, and therefore does not expire."""


def keeps_removed_files(connection: CommandContext) -> bool:
    """Whether this computer has a bin for its owner's removed files, which it has unless `bin_days` is 0."""
    return read_settings(connection.home.root).bin_days != 0


async def list_bin(
    connection: CommandContext, prefix: Spellings, after: str = "", *, on_silent: OnSilent = lambda names: None
) -> AsyncIterator[BinDetails]:
    """Yield the removed versions that may still be restored, sorted by path and starting after the path `after`.

    `on_silent` receives the names of the computers that did not answer, and may have more removed versions.
    """
    contents, now = await connection.contents(), connection.clock.now()
    begin = await contents.spelling(prefix, prefix=True)
    async for binned in list_binned(connection.link, contents, begin, now=now, after=after, on_silent=on_silent):
        version = binned.removed.version
        yield BinDetails(
            version.key,
            binned.removed.number,
            version_id(version),
            version.size,
            binned.state.value,
            None if binned.at is None else moment(binned.at),
            None if binned.until is None else moment(binned.until),
            kind=version.kind.name.lower(),
            media_type=version.media_type,
            blocks=version.blocks,
            here=binned.blocks.here,
            elsewhere=binned.blocks.elsewhere,
            silent=binned.blocks.silent,
            seconds_left=None if binned.until is None else max(0.0, binned.until - now),
            hidden=binned.removed.hidden,
        )


class EmptiedBin(Struct, frozen=True):
    """The result or the preview of emptying this computer's bin."""

    blocks: int = 0
    """The number of deleted blocks."""
    bytes: int = 0
    """The total size of the deleted blocks."""
    unfinished: int = 0
    """The deleted bytes that interrupted puts had left behind."""
    freed: int = 0
    """The bytes of disk space that were freed."""
    left: int = 0
    """The number of blocks that could not be deleted yet."""
    loss: Loss | None = None
    """The effect on your removed versions that were restorable; None if the keys are locked or counting timed out."""
    members: tuple[str, ...] = ()
    """The names of the other members who can no longer restore their removed files from this computer."""
    retained: int = 0
    """The bytes that stay because the end of their retention is not confirmed yet."""


async def empty_bin(
    connection: CommandContext,
    *,
    preview: bool = False,
    on_emptied: Callable[[EmptiedBin], None] = lambda result: None,
    unlock: Unlock | None = None,
) -> EmptiedBin:
    """Permanently delete everything in this computer's bin, including other members' removed files.

    If `preview` is set, only the loss is computed.

    After the deletion, `on_emptied` gets the result. `RefusedError` is then raised if a shared cap still reads a
    removed file here. If that may be so but cannot be checked, the cause is raised. Only for this check, `unlock` may
    ask for the passphrase, so that a forgotten passphrase does not prevent the deletion.
    """
    loss, members = None, list[str]()
    with suppress_and_log(CapsaError, reason="The bin can be emptied without naming the members who have files in it."):
        shares = (await connection.link.ask(DescribeBin())).owners
        members = [one.name for one in shares if one.owner != connection.home.owner]
    # Emptying the bin is how users free a full disk, so a failed prediction must not prevent it.
    with suppress_and_log(CapsaError, TimeoutError, reason="The result says that the loss is unknown."):
        connection = await _with_keys(connection)
        async with asyncio.timeout(_PREDICTION_SECONDS):
            loss = await predict_bin_loss(connection)
    if preview:
        return EmptiedBin(loss=loss, members=tuple(members))
    done = await connection.link.ask(EmptyBin())
    emptied = EmptiedBin(
        blocks=done.blocks,
        bytes=done.size_bytes,
        unfinished=done.unfinished,
        freed=done.freed,
        left=done.left,
        loss=loss,
        members=tuple(members),
        retained=done.retained,
    )
    on_emptied(emptied)
    await _check_shared_caps(connection, unlock)
    return emptied


async def _with_keys(connection: CommandContext, unlock: Unlock | None = None) -> CommandContext:
    """Return the context with the owner's keys. By default, this raises `LockedError` instead of asking for them."""
    opened = connection.opened or await (unlock or unlock_with(None))(connection.home, connection.link)
    return replace(connection, opened=opened)


async def _check_shared_caps(connection: CommandContext, unlock: Unlock | None) -> None:
    is_unexposed = await is_known_unexposed(connection)
    if is_unexposed and connection.opened is None:
        return
    try:
        refusal = await explain_readable_shares(await _with_keys(connection, unlock))
    except CapsaError as error:
        if not is_unexposed:
            unchecked = "The bin was emptied, but it is not known whether a shared cap still reads a removed file."
            raise from_wire(error.kind, f"{unchecked} {error.message}", error.advice) from None
        log_suppressed(error, reason="An earlier check still holds.")
        return
    if refusal is not None:
        raise refusal


@despite_invalid_settings
async def restore(
    connection: CommandContext,
    asked: Sequence[Spellings],
    *,
    recursive: bool = False,
    history: bool = False,
    version: str | None = None,
    to: str | None = None,
    progress: Progress = ignore_progress,
    begin: Callable[[str], None] = lambda path: None,
) -> AsyncIterator[StoredDetails | FailedFile | SkippedFile]:
    """Restore files from the bin, by default their newest removed versions, and yield each result.

    A file that fails does not stop the others. `to` is a new path for the file or folder. `history` also restores older
    versions. `begin` is called with the first path of each batch.

    If `recursive` is set, the single path is a folder, and older versions are restored too. Files of which no node has
    any data are skipped, and `NotFoundError` is raised if no other file is left.
    """
    paths = await find_paths(connection, asked)
    contents, files = await connection.contents(), connection.files()
    await files.catalog.release_stale()
    any_found = False
    async for batch in _find_under(connection, contents, paths[0]) if recursive else _find(contents, paths, version):
        began, requests = time.monotonic(), []
        for found in batch:
            any_found = any_found or not isinstance(found, SkippedFile)
            if not isinstance(found, VersionEntry):
                yield found
                continue
            try:
                requests.append(RestoreRequest(found, found.key if to is None else _rename(found.key, paths[0], to)))
            except CapsaError as error:
                yield FailedFile(found.key, error)
        if requests:
            begin(requests[0].path)
            outcomes = await files.restorer.restore(requests, progress)
            if recursive or history:
                done = [one for one, stored in zip(requests, outcomes, strict=True) if stored.error is None]
                outcomes += [one async for one in _restore_older(connection, contents, done, progress) if one.error]
            for stored in outcomes:
                yield result_of(stored, round(time.monotonic() - began, 3))
    if recursive and not any_found:
        raise NotFoundError(
            f"No removed file{f' under {paths[0]}' if paths[0] else ''} can be restored.",
            at_terminal(
                "See `capsa bin list`. If a file's path is in use again, restore that file separately with --as."
            ),
        )


async def _restore_older(
    connection: CommandContext, contents: CurrentContents, newest: Sequence[RestoreRequest], progress: Progress
) -> AsyncIterator[Stored]:
    """Restore the older versions of files whose newest version was just restored, as far as the bins have them."""
    targets = {one.version.key: one.path for one in newest}
    views = await contents.look_up_all(targets)
    older = [one for view in views.values() for one in removed_versions_of(view, contents)[:0:-1]]
    for some in batched(older, RESTORED_MAX):
        found = await check_restorable(connection.link, some, now=connection.clock.now())
        versions = [one.removed.version for one in found if one.state is BinState.WHOLE]
        wanted = [RestoreRequest(one, targets[one.key]) for one in versions]
        for stored in await connection.files().restorer.reinstate(wanted, progress) if wanted else ():
            yield stored


@despite_invalid_settings
async def restore_at(
    connection: CommandContext,
    at: str | datetime,
    folder: str = "",
    *,
    holder: str | None = None,
    progress: Progress = ignore_progress,
    on_added: Callable[[int], None] | None = None,
    confirm_removal: ConfirmRemoval | None = None,
) -> AsyncIterator[StoredDetails | FailedFile | Snapshot | RemovedFile]:
    """Restore the missing versions and snapshots that a folder, by default everything, had at a time, and yield each.

    If `holder` names a computer, only its record of the earlier state is trusted. Raises `NotFoundError` if no computer
    has a catalog of that age, or if the folder was not stored then.

    `on_added` is called with the number of files that were added since. They are kept, unless `confirm_removal` is
    given: then `remove_added` moves them to the bin. That needs a named folder, and raises `RefusedError` if the folder
    overlaps a backup or could not be restored completely.
    """
    before = at.timestamp() + 1 if isinstance(at, datetime) else parse_moment(at, connection.clock.now())
    if before is None:
        raise UsageError(f"{at!r} is not a day or a time.", f"Write it like {EXAMPLES}.")
    nodes = [await find_computer(connection, holder)] if holder else []
    past, lacking = await read_past(connection.link, connection.owner(), before, nodes)
    for device in lacking:
        what = "No computer that answers has its catalog from that time. An earlier catalog is used if possible."
        error = UnreachableError(what, "Try again when more computers are on, or give another time.")
        yield FailedFile(f"computer {format_id(device)[:8]}", error)
    expired = await find_expired(connection, past, before, nodes, folder)
    for failure in expired:
        yield failure
    path, files = await past.spelling(Selection.spellings(folder or ".")), connection.files()
    if path and await anext(past.scan_folder(path), None) is None:
        # The folder may have been in a catalog that has expired, so do not report that it was not stored.
        if expired:
            return
        raise NotFoundError(f"{path} was not stored at that time.", "Give another time, or leave out the name.")
    if confirm_removal:
        connection.link.changes.check_settings()
        await _check_may_remove_from(connection, path)
    is_complete = not (lacking or expired)
    # The snapshot service's lock also keeps two such restores from running at once.
    async with snapshot_service(connection) as service:
        async for stored in rewind(files, past, path, progress):
            is_complete = is_complete and stored.error is None
            yield result_of(stored)
        async for one in Revival(files, service, progress).run(past, path):
            yield result_of(one) if isinstance(one, Stored) else Snapshot.of(one)
    if on_added:
        count = 0
        async for _ in find_added(await connection.contents(), past, path):
            count += 1
        on_added(count)
    if confirm_removal:
        # An added file may be the only copy of a file that could not be restored.
        if not is_complete:
            raise RefusedError(
                f"No file was removed, because {path} could not be restored in full.",
                "Correct the errors that were reported, and run the command again.",
            )
        async for removed in remove_added(files, past, before, path, confirm_removal):
            yield removal_result(removed)


async def without_asking(paths: Sequence[str]) -> None:
    """Confirm every removal, for a caller of `restore_at` that has decided in advance."""


async def _check_may_remove_from(connection: CommandContext, folder: str) -> None:
    """Raise unless a folder is one of the owner's, and no backup would store its removed files again."""
    if not folder or is_reserved(folder):
        raise UsageError("Added files are only removed from a named folder.", "Name one of your folders.")
    if backups := sorted(one for one in await find_backed_up(connection) if overlap(one, folder)):
        raise RefusedError(
            f"Added files are not removed from {folder}, because the backup {backups[0]} mirrors a folder on a disk.",
            at_terminal(
                "Restore that folder with `capsa restore FOLDER --at WHEN --delete`, or leave out --remove-added."
            ),
        )


def _rename(path: str, old: str, new: str) -> str:
    """Return a path with its prefix `old` replaced by `new`. Raises `UsageError` if the result is invalid."""
    return check_new_path(new) if path == old else check_path(f"{new}/{path.removeprefix(Selection(old).prefix)}")


async def _find(contents: CurrentContents, paths: Sequence[str], version: str | None) -> AsyncIterator[list[_Found]]:
    """Yield the removed version to restore for each path, in batches that are committed together."""
    for some in batched(paths, RESTORED_MAX):
        views = await contents.look_up_all(some)
        batch: list[_Found] = []
        for path in some:
            try:
                batch.append(pick_removed(views[path], version))
            except CapsaError as error:
                batch.append(FailedFile(path, error))
        yield batch


async def _find_under(connection: CommandContext, contents: CurrentContents, path: str) -> AsyncIterator[list[_Found]]:
    """Yield, in batches, the version to restore for each deleted file in a folder.

    That is the version under a delete marker if there is one, and otherwise the newest removed version.
    """
    views = (view async for view in contents.scan_folder(path) if view.hidden or (view.removed and not view.versions))
    async for some in abatched(views, RESTORED_MAX):
        if hidden := [view.hidden for view in some if view.hidden]:
            yield [*hidden]
        batch = [one for view in some if not view.hidden for one in removed_versions_of(view, contents)[:1]]
        yield [
            one.removed.version if one.blocks.found else SkippedFile(one.removed.version.key, one.state)
            for one in await check_restorable(connection.link, batch, now=connection.clock.now())
        ]
