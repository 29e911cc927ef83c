"""Authorise gateway requests: enforce the rights of access keys, and keep backup folders read-only."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from functools import cached_property
from pathlib import Path
from typing import TypeAlias

from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import SETTINGS_FILE, read_settings, settings_or_defaults
from capsa.api.snapshots.listing import backed_up_by
from capsa.api.view.access_keys import AccessKeys
from capsa.client.bucket_policies import read_policies
from capsa.client.catalog.current import CurrentContents
from capsa.client.listings.snapshots import FOLDER, read_snapshots
from capsa.client.puts.file_writer import FileWriter
from capsa.client.shared_keys import check_removals_readable, read_shared_keys
from capsa.core.access import AccessKey, DeniedError, Right
from capsa.core.catalog.labels import FolderRules, labels_of
from capsa.core.catalog.scan import PathRange, count_entries
from capsa.core.files.exact_names import stored_form
from capsa.core.files.names import SEPARATOR, as_stored_path
from capsa.core.public.policy import Policy
from capsa.errors import CapsaError, RefusedError
from capsa.platform.status import read_status
from capsa.runtime import Clock
from capsa.suppression import log_suppressed


class CatalogContext:
    """A connection with unlocked keys, and one state of the catalog. Requests share it until the catalog changes."""

    def __init__(self, connection: CommandContext, contents: CurrentContents) -> None:
        self.connection = connection
        self.contents = contents
        self.rules: dict[str, FolderRules] = {}
        """A cache of the bucket settings of top-level folders, by name."""
        self.missing_buckets: set[str] = set()
        """A cache of names that no top-level folder has."""
        self._policies: dict[str, Policy] = {}
        self._shared_keys_read: set[str | None] = set()

    @cached_property
    def files(self) -> FileWriter:
        """Return the writer that stores files and commits them to the catalog."""
        return self.connection.files()

    async def load_shared_keys(self, keys: AccessKeys, identifier: str | None = None) -> None:
        """Update `keys` from this catalog: all shared access keys, or the key with the given id.

        Raises `IncompleteError` if a removal may be in an unreadable part of the catalog.
        """
        if None in self._shared_keys_read or identifier in self._shared_keys_read:
            return
        found = await read_shared_keys(self.contents, identifier)
        for one in found:
            keys.learn(one)
        if removed := [one.key.id for one in found if one.is_removed and not keys.is_noted(one.key.id)]:
            await asyncio.to_thread(keys.note_removed, removed)
        await check_removals_readable(self.contents)
        # Unknown ids are not remembered, because anybody can send any number of them.
        if found or identifier is None:
            self._shared_keys_read.add(identifier)

    async def rules_of(self, path: str) -> FolderRules | None:
        """Return the S3 bucket settings of a stored path; None unless it is a top-level folder with such settings."""
        entry = None if SEPARATOR in path else await self.contents.current(path)
        return None if entry is None else labels_of(entry).rules

    async def policy_of(self, bucket: str) -> Policy | None:
        """Return the policy of the bucket with this S3 name, or None. This checks no permissions."""
        if bucket not in self._policies:
            # A bucket without a policy is not remembered, because anybody can ask for any number of them.
            for policy in await read_policies(self.contents, stored_form(bucket)):
                self._policies[policy.bucket] = policy
        return self._policies.get(bucket)

    async def check_not_lockable(self, path: str) -> None:
        """Raise `DeniedError` if a path that is about to be moved or removed is a bucket with Object Lock."""
        if (rules := await self.rules_of(path)) and rules.lockable:
            raise DeniedError(f"{path} is a bucket with Object Lock.", "Empty it, then remove it through S3.")


LoadCatalog: TypeAlias = Callable[[], Awaitable[CatalogContext]]
"""A function that returns the current catalog, together with an unlocked connection."""


class BackedUpFolders:
    """A cached set of the stored folders that any of the owner's computers backs up."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._settings = os.fspath(root / SETTINGS_FILE)
        self._scheduled: tuple[object, frozenset[str]] = None, frozenset()
        self._found: tuple[object, frozenset[str]] = None, frozenset()
        self._roots: object = None

    async def find(self, sight: CatalogContext) -> frozenset[str]:
        """Return the stored paths of all backup folders.

        Snapshots are reread only if their catalog entries have changed in number.
        """
        contents = sight.contents
        if (roots := [root and root.id for root in contents.roots.values()]) != self._roots:
            paths = PathRange.under(FOLDER + SEPARATOR)
            counts = [await contents.drive(count_entries(root, paths)) for root in contents.roots.values()]
            if counts != self._found[0] or not contents.is_plain:
                snapshots = await read_snapshots(sight.connection.link, contents)
                self._found = counts if contents.is_plain else None, backed_up_by(snapshots)
            self._roots = roots if contents.is_plain else None
        return self._found[1] | self._in_settings()

    async def find_around(self, sight: CatalogContext, path: str, *, as_folder: bool = False) -> str | None:
        """Return a backup folder that contains a path, or None.

        If `as_folder` is true, a backup inside the path counts too.
        """
        inside = path + SEPARATOR
        for folder in await self.find(sight):
            if inside.startswith(folder + SEPARATOR) or (as_folder and folder.startswith(inside)):
                return folder
        return None

    async def check_upload(self, connection: CommandContext, path: str) -> None:
        """Raise `RefusedError` if the owner uploads into a backup: no snapshot, and no restore, would have the file."""
        if folder := await self.find_around(
            CatalogContext(connection, await connection.contents()), as_stored_path(path)
        ):
            raise RefusedError(
                f"{folder} is the backup of a folder on a disk, so nothing can be uploaded into it.",
                "Put the file into that folder on the disk, or upload it to another folder.",
            )

    def _in_settings(self) -> frozenset[str]:
        try:
            found = read_status(self._settings)
        except OSError:
            return frozenset()
        if (stamp := (found.st_ino, found.st_ctime_ns, found.st_size)) != self._scheduled[0]:
            try:
                self._scheduled = stamp, frozenset(job.key for job in read_settings(self._root).keep or ())
            except CapsaError as error:
                log_suppressed(error, reason="The folders of the last valid settings stay protected.")
                readable = (job.key for job in settings_or_defaults(self._root).keep or ())
                self._scheduled = stamp, self._scheduled[1].union(readable)
        return self._scheduled[1]


class Guard:
    """Checks the permissions of one request against its access key. Its methods raise `DeniedError`."""

    def __init__(
        self,
        key: AccessKey,
        keys: AccessKeys,
        backed_up: BackedUpFolders,
        clock: Clock,
        look: LoadCatalog | None = None,
    ) -> None:
        """Create the guard. `look` is needed for a shared access key."""
        self._look = look
        self.key = key
        self._keys = keys
        self.backed_up = backed_up
        self._clock = clock

    def check_valid(self) -> None:
        """Check that the access key has neither expired nor been removed, which may happen during an upload."""
        if self._keys.find(self.key.id) is None:
            raise DeniedError(f"The key {self.key.name} was removed.")
        self.key.check_valid(self._clock.now())

    async def check_current(self, sight: CatalogContext) -> None:
        """Check like `check_valid`, and also notice that another host has removed a shared access key."""
        if self.key.is_shared:
            await sight.load_shared_keys(self._keys, self.key.id)
        self.check_valid()

    async def while_valid(self, pieces: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
        """Pass on the data of an upload, raising `DeniedError` as soon as the access key is no longer valid."""
        async for piece in pieces:
            self.check_valid()
            yield piece
        if self.key.is_shared and self._look is not None:
            await self.check_current(await self._look())

    def check_read(self, path: str) -> None:
        """Check that the access key may read the file at a stored path."""
        self.key.need(Right.READ)
        self.key.check_reach(path)

    def narrow(self, prefix: str) -> list[str]:
        """Restrict a listing's prefix to the access key's folders, and return the sorted prefixes to list."""
        self.key.need(Right.READ)
        if self.key.leads_to_folder(prefix):
            return self.key.folders_below(prefix) or [prefix]
        self.key.check_reach(prefix)
        return [prefix]

    def removal_right(self) -> Right:
        """Return the right that a removal requires.

        An access key that may add but not delete uses `ADD`, and only hides files.
        """
        return Right.DELETE if Right.DELETE in self.key.rights or Right.ADD not in self.key.rights else Right.ADD

    async def check_change(
        self, sight: CatalogContext, path: str, *rights: Right, as_folder: bool = False, spares_backups: bool = False
    ) -> None:
        """Check that the access key has the given rights on a path, and that the path is not part of a backup.

        If `as_folder` is true, the check covers everything below the path too. A backup may be there only if the change
        `spares_backups`.
        """
        await self.check_current(sight)
        self.key.need(*rights)
        self.key.check_reach(path, as_folder=as_folder)
        if folder := await self.backed_up.find_around(sight, path, as_folder=as_folder and not spares_backups):
            raise DeniedError(f"{folder} is backed up by capsa, so programs can only read it.", "Use another folder.")
