"""What follows a backup: apply the keep rules, release what is no longer needed, and compact.

The backup is complete without any of it. So an error does not fail the backup, and the next backup tries again.
"""

from __future__ import annotations

from collections.abc import Iterable

from capsa.api.backup.request import BackupSummary
from capsa.api.copies.compaction import compact_if_due
from capsa.api.copies.reconciliation import reconcile_if_due, release_claims
from capsa.api.home.connection import CommandContext
from capsa.api.keystore.unlock import read_keys_state
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.forget import UNREPLACED, SnapshotChoice, forget_snapshots
from capsa.api.snapshots.late import find_late_backups
from capsa.api.snapshots.listing import Snapshot, find_recorded_snapshots
from capsa.client.copies.replication import cached_summary
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.core.backup.settings import BackupSettings
from capsa.core.health.files import SETTINGS_ENTRIES_MAX
from capsa.core.snapshots.rules import KeepRules
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError
from capsa.suppression import suppress_and_log


async def find_late_backup(connection: CommandContext, stored_path: str) -> Snapshot | None:
    """Return a replaced computer's newest backup of a folder, if it is newer than the backup that was restored here."""
    with suppress_and_log(CapsaError, reason="The next backup looks for late backups again."):
        late = await find_late_backups(connection, await find_recorded_snapshots(connection))
        return next((Snapshot.of(one) for one in late if one.prefix == stored_path), None)
    return None


async def forget_replaced(connection: CommandContext, old: Iterable[Snapshot | StoredSnapshot], new: Snapshot) -> None:
    """Forget the snapshots that a new one replaces, except those that every keep rule would spare."""
    if ids := [one.id for one in old]:
        with suppress_and_log(CapsaError, reason="The replaced snapshots stay, which only takes disk space."):
            await forget_snapshots(connection, SnapshotChoice([*ids, new.id]), KeepRules(last=1), with_versions=False)


async def apply_retention(connection: CommandContext, settings: BackupSettings, summary: BackupSummary) -> None:
    """Forget this computer's snapshots of a folder by its keep rules, and add the outcome to a summary."""
    if settings.forget:
        choice = SnapshotChoice(folder=(settings.key,), own=True)
        try:
            result = await forget_snapshots(connection, choice, settings.forget)
        except CapsaError as error:
            summary.warnings += (
                f"The keep rules of {settings.key} could not be applied, so old snapshots may remain. {error.message}",
            )
        else:
            summary.forgotten = len(result.forgotten)
            if unreplaced := sum(UNREPLACED in reasons for _, reasons in result.judged):
                summary.warnings += (
                    f"The keep rules spare {count_of(unreplaced, 'older snapshot')} of {settings.key}, because data "
                    "of the newer snapshots is damaged, or is only on a target that is absent.",
                )


async def collect_garbage(connection: CommandContext, *, after_repair: bool) -> None:
    """Release unneeded claims (pins) and compact packs, if that is due.

    If `after_repair` is true, also release the lost versions that the backup has just stored again.
    """
    with suppress_and_log(CapsaError, reason="The unneeded data stays until a later garbage collection."):
        if after_repair:
            await release_claims(connection)
            await count_needed(connection)
        await reconcile_if_due(connection)
    with suppress_and_log(CapsaError, reason="The packs stay as they are until a later compaction."):
        await compact_if_due(connection)


async def count_small_catalog(connection: CommandContext) -> None:
    """Count the files of a small catalog now, so that the health status knows of them once the keys are locked.

    This is done only if the keys have a passphrase. With locked keys, the health status cannot tell a catalog with a
    few files from a catalog that holds only schedules and targets.
    """
    with suppress_and_log(CapsaError, reason="The health status counts the files when it next has the keys."):
        if (await read_keys_state(connection)).passphrase:
            summary = await cached_summary(connection.link)
            if summary.entries <= SETTINGS_ENTRIES_MAX and summary.current is None:
                await count_needed(connection)
