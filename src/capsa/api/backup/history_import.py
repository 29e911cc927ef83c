"""Import an older state of a folder, as from another backup program, as a snapshot with a date of the owner's choice.

Its files are stored and claimed as in a put, but never enter the catalog: only the snapshot's listing names them. If
the process dies first, their claims are released like those of any unfinished put.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from capsa.api.backup.dropped_attributes import list_dropped
from capsa.api.backup.overlaps import keep_private
from capsa.api.backup.request import BackupRequest, BackupSummary
from capsa.api.backup.run import name_holders
from capsa.api.backup.sources import sources_of
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import portable
from capsa.api.results import Copies, FailedFile, SkippedFile, remote_copies
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.listing import Snapshot, check_snapshot, find_snapshots
from capsa.client.catalog.contents import CatalogView
from capsa.client.files.blocks import unless_unreadable
from capsa.client.listings.patch import current_of
from capsa.client.listings.snapshots import StoredSnapshot, open_entries, open_snapshot
from capsa.client.needs.releases import ReleaseGate
from capsa.client.needs.walk import NeededData
from capsa.client.scan.jobs import Job, PutOptions, Stored
from capsa.client.scan.walk import Placeholder, Skipped, only_in_cloud
from capsa.client.snapshots.series import count_changes
from capsa.core.batches import batched
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.copies.redundancy import Redundancy
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.runs import RunRecord, Tally
from capsa.errors import CapsaError

_SEQUENCE_MIN: Final = 2**62
"""The lowest sequence number for imported file versions.

No real catalog commit reaches it, so the id of an imported version never collides with a catalog entry.
"""


async def import_folder(connection: CommandContext, request: BackupRequest, time: int) -> BackupSummary:
    """Import a folder as a snapshot dated at the given Unix time.

    If any file fails, no snapshot is made, since the import can be repeated.
    """
    await keep_private(connection, request.settings.key, is_first=False)
    settings, files = replace(request.settings, caches=True), connection.files()
    sources, done = (
        sources_of(connection.home.root, settings, request.exclude_files),
        BackupSummary(settings.key, settings.folder),
    )
    sources.exclusions.reads_ignore_files = False  # the other program has chosen the files already

    def fail(stored_path: str, error: CapsaError | None) -> None:
        assert error is not None
        done.failed += 1
        request.report(FailedFile(stored_path, error))

    def jobs() -> Iterator[Job]:
        for found in sources.find():
            if isinstance(found, Placeholder):
                fail(found.path, only_in_cloud(found.path))
            elif isinstance(found, Skipped):
                request.report(SkippedFile(found.path, found.what))
            elif isinstance(found, Stored):
                fail(found.path, found.error)
            else:
                yield found

    sequence, entries = _SEQUENCE_MIN + int.from_bytes(connection.entropy.take(7), "big"), list[VersionEntry]()
    async for draft in files.put_unlisted(jobs(), PutOptions(settings.copies, movable=True), request.progress):
        if isinstance(draft, Stored):
            fail(draft.path, draft.error)
            continue
        entries.append(replace(draft.entry, dot=Dot(files.device, sequence, len(entries))))
        done.sent += draft.new_bytes
        if done.copies is None or draft.claim.durable < done.copies.durable:
            done.copies = Copies(draft.claim.durable, Redundancy(draft.policy.copies).wanted, 0)
            done.remote_copies = remote_copies(done.copies, local=True)
    if done.failed:
        await files.recorder.signer.give_up([entry.claim for entry in entries])
        raise CapsaError(f"{settings.key} was not imported: not everything could be read.", "Fix that, or exclude it.")
    contents = open_entries(connection.link, entries)
    async with snapshot_service(connection) as service:
        before, tally = await _compare(connection, settings.key, contents, time, verbose=request.verbose)
        if before and before.created == time and not (tally.new or tally.changed or tally.gone):
            # This state was imported already, as when a series of imports is repeated after an interruption.
            made = before
        else:
            # The run is not marked as whole, because the other program's exclusions are unknown.
            run = RunRecord(portable(settings.folder), whole=False, imported=True)
            made = await service.make(settings.key, run=run, past=(contents, time))
        gate = ReleaseGate(await NeededData.open(connection.link, await connection.contents()))
        # The snapshot has its own claims, so the claims that were signed for the upload can be released.
        for some in batched(entries, LIST_MAX):
            await files.recorder.release(sorted((await gate.check(some)).free))
    done.snapshot = await check_snapshot(connection, Snapshot.of(made))
    done.files, done.new, done.changed, done.gone = done.snapshot.files, tally.new, tally.changed, tally.gone
    done.changes = tally.changes or {}
    done.failed = int(done.snapshot.damaged)
    done.unmatched, done.warnings = tuple(sources.exclusions.idle), tuple(sources.exclusions.warnings)
    done.dropped_attributes = sources.dropped
    done.warnings += list_dropped(sources.dropped, verbose=request.verbose)
    await name_holders(connection, done)
    return done


async def _compare(
    connection: CommandContext, stored_path: str, contents: CatalogView, time: int, *, verbose: bool
) -> tuple[StoredSnapshot | None, Tally]:
    """Return the last imported snapshot up to a time, if it can be read, and how the contents differ from it."""
    earlier = [one for one in await find_snapshots(connection) if one.imported and one.prefix == stored_path]
    for before in [one for one in earlier if one.created <= time][-1:]:
        with unless_unreadable():
            shown = open_snapshot(connection.link, before)
            return before, await count_changes(shown, contents, stored_path, current_of, verbose=verbose)
    return None, await count_changes(
        CatalogView(connection.link, {}), contents, stored_path, current_of, verbose=verbose
    )
