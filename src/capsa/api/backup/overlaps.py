"""Keep backups apart from the folders that access keys write to, because access keys can only read a backup.

If the folder of a writable access key is inside a backup, whichever is set up second is refused. An access key that
also covers other folders only causes a warning, and so does an overlap that exists already. Read-only and expired
access keys conflict with nothing. A backup never overlaps public objects.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from msgspec import Struct

from capsa.advice import advise, at_terminal
from capsa.api.home.access_file import read_access_keys
from capsa.api.home.connection import CommandContext
from capsa.api.keystore.unattended import open_unattended
from capsa.api.snapshots.listing import find_backed_up, find_unreadable
from capsa.client.bucket_policies import read_policies
from capsa.client.catalog.current import CurrentContents
from capsa.client.shared_keys import read_shared_keys
from capsa.client.snapshots.first_backups import record_first_backup
from capsa.core.access import AccessKey
from capsa.core.files.names import SEPARATOR, is_under, overlap
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.errors import CapsaError, LockedError, RefusedError
from capsa.suppression import suppress_and_log


class Overlap(Struct, frozen=True):
    """A writable access key (an S3 or WebDAV login), and a backed-up folder that overlaps one of the key's folders."""

    key: AccessKey
    backup: str

    @property
    def folder_in_backup(self) -> str | None:
        """Return a folder of the access key that is wholly inside the backup, so that the key cannot write there."""
        return next((folder for folder in self.key.folders if is_under(folder, self.backup)), None)

    @property
    def message(self) -> str:
        """Return the warning that the access key can only read the backup."""
        return f"The access key {self.key.name} is for {self.key.scope}, but can only read the backup {self.backup}."


async def find_overlaps(connection: CommandContext, backups: Iterable[str]) -> list[Overlap]:
    """Pair backed-up folders with the writable access keys (S3 or WebDAV logins) whose folders overlap them."""
    return _pair(await _writing_keys(connection), backups)


async def check_new_access_key(connection: CommandContext, key: AccessKey) -> list[str]:
    """Check a new access key for overlaps with backups, and return warnings. This never asks for a passphrase.

    Raises `RefusedError` if the key is for writing to a folder inside a backup.
    """
    warnings = list[str]()
    if key.may_write(connection.clock.now()):
        try:
            opened = connection.opened or await open_unattended(connection)
            backups = await find_backed_up(replace(connection, opened=opened))
        except CapsaError as error:
            backups = await find_backed_up(replace(connection, opened=None))
            cause = "Your keys are locked" if isinstance(error, LockedError) else "Your snapshots cannot be read now"
            warnings.append(
                f"{cause}, so only this computer's scheduled backups were checked for an overlap with this key. "
                "'capsa status' checks the other backups once it can."
            )
        overlaps = _pair([key], backups)
        if refused := [one for one in overlaps if one.folder_in_backup]:
            raise RefusedError(
                f"{refused[0].folder_in_backup} overlaps the backup {refused[0].backup}, which programs can only read.",
                "Choose a folder outside the backup, or make a key that can only read.",
            )
        warnings += [one.message for one in overlaps]
    return warnings


async def check_backup_folder(connection: CommandContext, folder: str) -> list[str]:
    """Check a backup's stored folder for overlaps with the folders of S3 or WebDAV logins, and return warnings.

    These logins (access keys) can only read a backup. Raises `RefusedError` if a new backup would contain the whole
    folder of a writable access key, or if any backup would be public.
    """
    await _check_not_public(await connection.contents(), folder)
    if not (overlaps := await find_overlaps(connection, [folder])):
        return []
    named = [one for one in overlaps if one.folder_in_backup]
    if folder in await find_backed_up(connection) or await _may_hide_backups(connection):
        return [one.message for one in named]
    if named:
        key = named[0].key
        raise RefusedError(
            f"{folder} overlaps {named[0].folder_in_backup}, the folder of the access key {key.name}: "
            "programs can only read backups.",
            at_terminal(
                "Back it up under another name with --as, or first run: `capsa access remove {name}`", name=key.name
            ),
        )
    return [one.message for one in overlaps]


async def _check_not_public(contents: CurrentContents, folder: str) -> None:
    """Raise `RefusedError` if a bucket's policy would let everybody read or list a part of a backup's stored folder."""
    for policy in await read_policies(contents, folder.partition(SEPARATOR)[0]):
        if prefixes := policy.prefixes_covering(folder):
            raise RefusedError(
                f"{folder} cannot be a backup, because a bucket policy makes {policy.bucket}/{min(prefixes)} public.",
                "Back it up under another name, or first delete the bucket's policy with an S3 client.",
            )


async def keep_private(connection: CommandContext, folder: str, *, is_first: bool) -> None:
    """Check that a backup's folder is not public, before any file is stored in it; `RefusedError` if it is.

    If the folder has no snapshot yet, this also records the backup, so that no policy can make it public from now on.
    """
    if is_first:
        await record_first_backup(connection.files().recorder, folder, partial(_check_not_public, folder=folder))
    else:
        await _check_not_public(await connection.contents(), folder)


async def check_overlaps(connection: CommandContext, patience: float | None) -> list[Finding]:
    """Return a health warning for each writable access key whose folder is inside a backup.

    `patience` is the time limit for reading the snapshots, in seconds.
    """
    remedy = advise(
        "Remove that key with `capsa access remove NAME`, and give its program a folder outside the backup."
    )
    with suppress_and_log(CapsaError, TimeoutError, reason="Other health checks report an unreadable catalog."):
        async with asyncio.timeout(patience):
            keys = [key for key in await _writing_keys(connection) if key.folders]
            overlaps = _pair(keys, await find_backed_up(connection)) if keys else []
        return [Finding("access", Level.WARNING, one.message, remedy) for one in overlaps if one.folder_in_backup]
    return []


async def find_shared_keys(connection: CommandContext) -> list[AccessKey]:
    """Return the shared access keys that are not removed; none if the keys are locked or the catalog is unreadable."""
    with suppress_and_log(CapsaError, reason="The shared access keys are needed only for advice here."):
        if connection.opened is not None:
            return [one.key for one in await read_shared_keys(await connection.contents()) if not one.is_removed]
    return []


async def _may_hide_backups(connection: CommandContext) -> bool:
    """Whether snapshots cannot be read, so that an established backup could be mistaken for a new one."""
    return bool(await find_unreadable(connection) or (await connection.contents()).gaps)


async def _writing_keys(connection: CommandContext) -> list[AccessKey]:
    keys = await find_shared_keys(connection)
    with suppress_and_log(CapsaError, reason="A damaged file of access keys must not stop backups."):
        keys += read_access_keys(connection.home.root)
    return [key for key in keys if key.may_write(connection.clock.now())]


def _pair(keys: Iterable[AccessKey], backups: Iterable[str]) -> list[Overlap]:
    folders = sorted(backups)
    return [Overlap(key, folder) for key in keys for folder in folders if _overlaps(key, folder)]


def _overlaps(key: AccessKey, backup: str) -> bool:
    return not key.folders or any(overlap(folder, backup) for folder in key.folders)
