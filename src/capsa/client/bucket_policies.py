"""Read and change the policies of buckets in the owner's catalog (`capsa.core.public.notes`)."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.reserved_folders import check_folder_readable
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.client.snapshots.first_backups import add_end_note, read_begun_backups
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.public.notes import FOLDER, newest_note, read_policy, write_policy
from capsa.core.public.policy import Policy


async def read_policies(contents: CurrentContents, bucket_path: str | None = None) -> list[Policy]:
    """Return the policies that are in force, sorted by bucket; or only that of the bucket with the given path.

    Each lacks the prefixes that cover a begun backup: a computer that did not know the policy may have begun one there.
    """
    paths = PathRange.under(FOLDER) if bucket_path is None else PathRange.only(FOLDER + bucket_path)
    cursor, policies = UnionCursor(contents.roots.values(), paths), []
    while (found := await contents.drive(cursor.next_entries())) is not None:
        path, entries = found
        if (note := newest_note(entries)) is not None:
            bucket = await contents.look_up(path.removeprefix(FOLDER))
            if (policy := read_policy(note, bucket)) is not None:
                backups = await read_begun_backups(contents, bucket.path)
                policies.append(policy.without_folders(backup.folder for backup in backups))
    return policies


async def check_policies_readable(contents: CurrentContents) -> None:
    """Raise `IncompleteError` if an unreadable page of another host's catalog may contain a change of a policy."""
    await check_folder_readable(contents, FOLDER, "Bucket policies cannot be checked now")


async def record_policy(
    recorder: Recorder, bucket_path: str, policy: Policy, check: Callable[[CurrentContents], Awaitable[None]]
) -> None:
    """Commit a bucket's new policy. `check` gets the locked catalog, and may raise an error to refuse the policy.

    It must do so unless every begun backup that the policy covers has been removed. Those backups are ended.
    """

    async def add(transaction: CatalogTransaction) -> None:
        await check(transaction.before)
        for backup in await read_begun_backups(transaction.before, bucket_path):
            if policy.prefixes_covering(backup.folder):
                add_end_note(transaction, backup)
        # Notes stay for ever, and many applications set the same policy whenever they start.
        if await read_policies(transaction.before, bucket_path) != [policy]:
            transaction.entries.append(write_policy(bucket_path, policy, transaction.next_dot, transaction.lamport))
        await transaction.publish(needs_holder=True)

    await recorder.transact(add)


async def record_policy_removal(recorder: Recorder, bucket_path: str, *, needs_holder: bool) -> None:
    """Commit that a bucket has no policy. This is written even if none is known, since another host may have one.

    With `needs_holder`, nothing is committed unless another computer or a target gets it; `NoHolderError` says so.
    """

    async def add(transaction: CatalogTransaction) -> None:
        transaction.entries.append(write_policy(bucket_path, None, transaction.next_dot, transaction.lamport))
        await transaction.publish(needs_holder=needs_holder)

    await recorder.transact(add)
