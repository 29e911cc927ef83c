"""The file operations of the HTTP API: on all files for the owner, or within the limits of an access key.

A client with an access key learns no caps, and not how many bytes were new, which would reveal what other folders
contain.
"""

from __future__ import annotations

import unicodedata
from collections.abc import AsyncIterable, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Unpack

from msgspec.structs import replace

from capsa.api.async_client import AsyncClient
from capsa.api.files.moves import resolve_source_and_target
from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.files.put import NewFile, PutArguments, make_put_options
from capsa.api.open_home import connection_of
from capsa.api.results import CopiedFile, FailedFile, File, Listing, RemovedFile, StoredFile, Version
from capsa.api.stored_paths import path_text
from capsa.api.view.guard import BackedUpFolders, CatalogContext, Guard, LoadCatalog
from capsa.client.catalog.versions import Expected, version_id
from capsa.client.commit.changes import UNPLACED, Change
from capsa.core.access import DeniedError, Right
from capsa.core.catalog.histories import Edit
from capsa.core.catalog.labels import labels_of
from capsa.core.catalog.removals import Marker, Remains
from capsa.core.catalog.view import PathView
from capsa.core.files.names import check_new_path, nothing_under, prefix_spellings, spellings
from capsa.core.files.restore_paths import Selection
from capsa.core.messages import LIST_MAX
from capsa.errors import NotFoundError, RefusedError, SurpriseError, UsageError
from capsa.runtime import in_parallel


class FileView:
    """The file methods of `AsyncClient`, with access control for the HTTP API.

    For a request with an access key, `program` supplies the permission checks, and methods may raise `DeniedError`. For
    the owner, `backed_up` lists the backup folders, into which uploads are refused.
    """

    def __init__(
        self,
        client: AsyncClient,
        program: tuple[Guard, LoadCatalog] | None = None,
        *,
        backed_up: BackedUpFolders | None = None,
    ) -> None:
        self._client = client
        self._program = program
        self._backed_up = backed_up

    # --- reading

    async def browse(self, prefix: str, *, delimiter: str, after: str, limit: int, at: str | None = None) -> Listing:
        """Return one page of a folder listing.

        For an access key, listing an ancestor of its folders lists those folders, one after the other.
        """
        if self._program is None:
            return await self._client.browse(prefix, delimiter=delimiter, after=after, limit=limit, at=at)
        guard, look = self._program
        files, folders, last = list[File](), list[str](), after
        for within in guard.narrow(await (await look()).contents.spelling(prefix_spellings(prefix), prefix=True)):
            if (room := limit - len(files) - len(folders)) <= 0 and (files or folders):
                return Listing(tuple(files), tuple(folders), last)
            found = await self._client.browse(within, delimiter=delimiter, after=after, limit=room, at=at)
            files += [self._redact_file(file) for file in found.files if guard.key.reaches(file.key)]
            folders += filter(guard.key.reaches, found.folders)
            if found.next is not None:
                return Listing(tuple(files), tuple(folders), found.next)
            last = max([last, *(file.key for file in found.files), *found.folders])
        return Listing(tuple(files), tuple(folders), None)

    async def look_up(self, path: str, *, version: str | None = None, at: str | None = None) -> File:
        """Return a file's metadata, optionally for a given version or time."""
        return self._redact_file(await self._client.look_up(await self._readable(path), version=version, at=at))

    async def current(self, path: str) -> File:
        """Return a file's current metadata for a conditional request. This needs no read permission."""
        if self._program is not None:
            guard, look = self._program
            guard.key.check_reach(path := await (await look()).contents.spelling(spellings(path)), as_folder=True)
        return self._redact_file(await self._client.look_up(path))

    async def history(self, path: str) -> list[Version]:
        """Return the versions of a file, newest first."""
        return [
            replace(one, file=self._redact_file(one.file))
            for one in await self._client.history(await self._readable(path))
        ]

    async def open(self, path: str, *, version: str | None = None, at: str | None = None) -> AsyncStoredFile:
        """Open a file for reading."""
        return await self._client.open(await self._readable(path), version=version, at=at)

    async def _readable(self, path: str) -> str:
        if self._program is not None:
            guard, look = self._program
            guard.check_read(path := await (await look()).contents.spelling(spellings(path)))
        return path

    def _redact_file(self, file: File) -> File:
        return file if self._program is None else replace(file, cap="")

    # --- writing

    async def write(
        self,
        stored_path: str,
        data: bytes | AsyncIterable[bytes],
        *,
        modified: datetime | None = None,
        expected: Expected | None = None,
        **options: Unpack[PutArguments],
    ) -> StoredFile:
        """Store a file."""
        await self.check_write(stored_path := await self._stored_as(stored_path), options)
        if self._program is not None and not isinstance(data, bytes):
            data = self._program[0].while_valid(data)
        return self._redact_result(
            await self._client.write(stored_path, data, modified=modified, expected=expected, **options)
        )

    async def write_several(
        self, files: Sequence[NewFile], **options: Unpack[PutArguments]
    ) -> list[StoredFile | FailedFile]:
        """Store many small files together."""
        allowed, refused = [], list[StoredFile | FailedFile]()
        for file in files:
            path = path_text(file.key)
            try:
                await self.check_write(stored_path := await self._stored_as(path), options)
                allowed.append(replace(file, key=stored_path))
            except (RefusedError, UsageError) as error:
                refused.append(FailedFile(path, error))
        stored = await self._client.write_several(allowed, **options)
        return refused + [one if isinstance(one, FailedFile) else self._redact_result(one) for one in stored]

    async def _stored_as(self, path: str) -> str:
        """Return a name's existing stored path, since S3 or a backup may have used another Unicode form."""
        if not unicodedata.is_normalized("NFC", path):
            with suppress(NotFoundError):
                return (await self._client.look_up(path)).key
        return path

    async def check_write(self, path: str, options: PutArguments) -> None:
        """Raise an error if the caller may not store a file at this path with these options."""
        if self._backed_up is not None:
            await self._backed_up.check_upload(await connection_of(self._client, keys=True), path)
        if self._program is None:
            return
        guard, look = self._program
        await guard.check_change(sight := await look(), check_new_path(path), Right.ADD)
        if "copies" in options:
            raise DeniedError("A program cannot choose the number of copies.")
        now = sight.connection.clock.now()
        if until := make_put_options(now, options).retain_until:
            guard.key.check_lock(until, now)

    async def copy(
        self,
        source: str,
        target: str,
        *,
        version: str | int | None,
        new_version: bool,
        merge: bool,
        expected: Expected | None,
    ) -> list[CopiedFile]:
        """Copy a file or a folder."""
        source, target = await self._check_copy_paths(source, target, move=False)
        copied = await self._client.copy(
            source, target, version=version, new_version=new_version, merge=merge, expected=expected
        )
        return [self._redact_result(one) for one in copied]

    async def move(
        self, source: str, target: str, *, new_version: bool, merge: bool, expected: Expected | None
    ) -> list[CopiedFile]:
        """Rename a file or a folder."""
        source, target = await self._check_copy_paths(source, target, move=True)
        moved = await self._client.move(source, target, new_version=new_version, merge=merge, expected=expected)
        return [self._redact_result(one) for one in moved]

    async def _check_copy_paths(self, source: str, target: str, *, move: bool) -> tuple[str, str]:
        if self._program is not None:
            guard, look = self._program
            source, target = await resolve_source_and_target((sight := await look()).contents, source, target)
            guard.check_read(source)
            if move:
                await guard.check_change(sight, source, Right.DELETE, as_folder=True)
                await sight.check_not_lockable(source)
            guard.key.check_reach(target)
            await guard.check_change(sight, target, Right.ADD, as_folder=True)
            if await sight.rules_of(target) and await sight.contents.current(source):
                raise DeniedError(f"This would replace the settings of the bucket {target}.", "Name a folder in it.")
        return source, target

    def _redact_result[Stored: (StoredFile, CopiedFile)](self, stored: Stored) -> Stored:
        return stored if self._program is None else replace(stored, cap="", new_bytes=0)

    # --- removing

    async def remove(
        self, path: str, *, version: str | None, recursive: bool, expected: Expected | None
    ) -> list[RemovedFile]:
        """Remove a file or folder.

        An access key without delete permission only hides the files, and keeps all versions.
        """
        if self._program is not None:
            guard, look = self._program
            sight = await look()
            path = await sight.contents.spelling(Selection.spellings(path) if recursive else spellings(path))
            right = guard.removal_right() if version is None else Right.DELETE
            await guard.check_change(sight, path, right, as_folder=recursive)
            if right is not Right.DELETE:
                return await hide(sight, path, expected, recursive=recursive)
            await sight.check_not_lockable(path)
        return await self._client.remove(path, version=version, recursive=recursive, expected=expected)


def delete_marker_edit(sight: CatalogContext, view: PathView) -> Edit:
    """Return the edit that hides a file with a delete marker; an empty edit if there is no current file."""
    if view.current is None:
        return Edit()
    now_ns = int(sight.connection.clock.now() * 1e9)
    return Edit(marker=Marker(view.path, UNPLACED, 0, sight.files.recorder.new_claim(), now_ns))


async def hide(sight: CatalogContext, path: str, expected: Expected | None, *, recursive: bool) -> list[RemovedFile]:
    """Hide a file, or all files in a folder, with delete markers. A bucket's settings are kept."""
    connection, files = sight.connection, sight.files

    def decide(view: PathView) -> Edit:
        if expected is not None and not expected(None if view.current is None else version_id(view.current)):
            raise SurpriseError(path)
        return delete_marker_edit(sight, view)

    async def hide_one(one: str) -> RemovedFile:
        change = Change(one, decide, has_condition=expected is not None, may_skip=Remains.REPLACEABLE)
        await connection.commits.submit(files.catalog, change)
        return RemovedFile(one, 0, 0)

    paths = [view.path async for view in sight.contents.scan(Selection(path).prefix)] if recursive else []
    if (current := await sight.contents.current(path)) is not None and not labels_of(current).rules:
        paths.append(path)
    if not paths:
        raise nothing_under(path)
    return await in_parallel(hide_one, paths, LIST_MAX)
