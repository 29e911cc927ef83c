"""Make the objects of a bucket public or private again, and list what is public."""

from __future__ import annotations

from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import find_backed_up
from capsa.api.view.guard import CatalogContext
from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import give_top_folder_an_entry
from capsa.client.bucket_policies import check_policies_readable, read_policies, record_policy, record_policy_removal
from capsa.client.catalog.current import CurrentContents
from capsa.client.commit.holders import NoHolderError
from capsa.client.snapshots.first_backups import read_begun_backups, was_removed
from capsa.client.upgrades import check_hosts_upgraded
from capsa.core.access import DeniedError, Right
from capsa.core.files.exact_names import path_of_name
from capsa.core.files.names import SEPARATOR
from capsa.core.public.policy import Policy
from capsa.errors import ChangedError, NoSpaceError, UnreachableError


class PublicPrefix(Struct, frozen=True):
    """Objects that everybody can read or list through S3, without an access key."""

    public: str
    """The beginning of the objects' names, as `BUCKET/PREFIX`."""
    read: bool
    """Whether everybody can download the objects."""
    list: bool
    """Whether everybody can list the objects."""


async def list_public_prefixes(connection: CommandContext) -> list[PublicPrefix]:
    """Return what the policies of all buckets make public, sorted by name. This needs the unlocked keys.

    Raises `IncompleteError` if a policy may be in an unreadable part of the catalog.
    """
    policies = await read_policies(contents := await connection.contents())
    await check_policies_readable(contents)
    backups = await find_backed_up(connection) if policies else ()
    return [
        PublicPrefix(f"{policy.bucket}{SEPARATOR}{prefix}", policy.allows_get(prefix), policy.allows_list(prefix))
        for policy in (one.without_folders(backups) for one in policies)
        for prefix in sorted(policy.prefixes)
    ]


async def set_policy(view: ObjectView, policy: Policy) -> None:
    """Replace a bucket's policy. The access key needs the permission `public` for the whole bucket.

    Raises `DeniedError` if the policy would make a part of a backup public.
    """
    path = await _check_may_change(view, policy.bucket, Right.PUBLIC)
    await check_hosts_upgraded(view.sight.connection.link, "A bucket policy cannot be set", "would ignore it")
    await _check_spares_backups(view, view.sight, policy)
    await give_top_folder_an_entry(view, policy.bucket)

    async def check(contents: CurrentContents) -> None:
        await _check_spares_backups(view, CatalogContext(view.sight.connection, contents), policy)
        if await contents.current(path) is None:
            raise ChangedError(f"The bucket {policy.bucket} was removed meanwhile.", "Try again.")

    try:
        await record_policy(view.sight.files.recorder, path, policy, check)
    except NoHolderError as error:
        raise error.for_path(f"the new policy of {policy.bucket}") from None


async def remove_policy(view: ObjectView, bucket: str) -> None:
    """Make a bucket private. The access key needs the permission `public` or `delete` for the whole bucket.

    Raises `UnreachableError` if no other computer has learned of it. The bucket is then private only on this one.
    """
    right = Right.DELETE if Right.DELETE in view.guard.key.rights else Right.PUBLIC
    path = await _check_may_change(view, bucket, right)
    recorder = view.sight.files.recorder
    with view.sight.connection.link.changes.exempt():
        try:
            await record_policy_removal(recorder, path, needs_holder=True)
        except NoHolderError:
            await record_policy_removal(recorder, path, needs_holder=False)
            raise UnreachableError(
                f"{bucket} is private on this computer, but no other computer or target has accepted the change.",
                "Repeat the request when one can be reached.",
            ) from None
        except NoSpaceError as error:
            raise NoSpaceError(f"The policy of {bucket} is still in force. {error.message}", error.advice) from None


async def _check_may_change(view: ObjectView, bucket: str, right: Right) -> str:
    """Return the stored path of a bucket, after checking that the access key has a permission for all of it."""
    await view.rules(bucket)
    await view.guard.check_current(view.sight)
    view.guard.key.need(right)
    view.guard.key.check_reach(path := path_of_name(bucket), as_folder=True)
    return path


async def _check_spares_backups(view: ObjectView, sight: CatalogContext, policy: Policy) -> None:
    sight.contents.check_whole("Nothing can be made public now")
    for folder in sorted(await view.guard.backed_up.find(sight)):
        if policy.prefixes_covering(folder):
            raise DeniedError(
                f"{folder} is backed up by capsa, so it cannot become public.", "Copy the files to another folder."
            )
    for backup in await read_begun_backups(sight.contents, path_of_name(policy.bucket)):
        if policy.prefixes_covering(backup.folder) and not await was_removed(sight.contents, backup):
            raise DeniedError(
                f"capsa has begun to back up {backup.folder}, so it cannot become public.",
                "Use another folder, or remove all files of that backup.",
            )
