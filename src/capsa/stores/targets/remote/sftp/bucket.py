"""A `Bucket` that is a folder on an SFTP server, with the same files as a `DirectoryBucket` would have.

An object is a file that was written under a temporary name, synced and renamed. SFTP cannot open a path without
following links. So each call also asks what the folders on its path are, within its first round trip, and goes no
further if one of them is a link.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager, closing
from posixpath import dirname, join
from typing import Final

from capsa.core.targets.layout import FOLDER, UNFINISHED
from capsa.core.targets.sftp_location import SftpLocation
from capsa.errors import CapsaError, NoSpaceError
from capsa.runtime import Entropy, in_parallel
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ObjectInfo
from capsa.stores.bucket.pacing import Pacer, current_attempt
from capsa.stores.targets.directory import RemoteAbsentError, wrong_entry_error
from capsa.stores.targets.remote.sftp.files import (
    Upload,
    WriteError,
    attributes_of,
    file_size,
    folder_sync,
    has_code,
    list_files,
    open_file,
    open_folder,
    read_range,
)
from capsa.stores.targets.remote.sftp.packets import (
    NO_ATTRIBUTES,
    POSIX_RENAME,
    STATVFS,
    Code,
    Handle,
    Kind,
    Space,
    Status,
    text,
)
from capsa.stores.targets.remote.sftp.session import SERVER_HINT, Session, Starter, StatusError
from capsa.stores.targets.remote.sftp.ssh import start_ssh

_SPARE_SIZE: Final = 1 << 20
"""The free space that still counts as a full disk, since a file system may refuse writes before it reports 0."""
_FULL: Final = re.compile(r"no space|quota|disk (is )?full|space limit", re.IGNORECASE)


class SftpRemote:
    """The `Remote` for a folder on an SFTP server. `entropy` names temporary files, and `start` starts ssh."""

    def __init__(self, location: SftpLocation, entropy: Entropy, start: Starter = start_ssh) -> None:
        self.location = location
        self._entropy = entropy
        self._start = start
        self._session: Session | None = None
        self.pacer = Pacer(shows_uploads=True, shows_downloads=True, is_remote_target=True)

    def bucket(self, folder: str = "") -> SftpBucket:
        return SftpBucket(self, folder, self._entropy)

    async def close(self) -> None:
        if session := self._session:
            await session.close()
            if self._session is session:
                self._session = None

    @asynccontextmanager
    async def connected(self) -> AsyncIterator[Session]:
        """Yield the SFTP session, logging in first if needed. A `StatusError` in the body becomes a `BucketError`."""
        if self._session and self._session.has_ended:
            await self.close()
        session = self._session = self._session or Session(self.location, self._start)
        async with session.call(current_attempt()):
            try:
                yield session
            except StatusError as error:
                raise _explain(error.status) from None


class SftpBucket:
    """A `Bucket` whose objects are the files below a folder on an SFTP server.

    That folder is never created. If it is missing, all methods raise `RemoteAbsentError`.
    """

    page_size = 100_000
    billed_days_min = 0

    def __init__(self, remote: SftpRemote, folder: str, entropy: Entropy) -> None:
        self.location = f"{remote.location}/{folder}"
        self.pacer = remote.pacer
        self._remote = remote
        self._folder = folder
        self._entropy = entropy
        self._root = join(remote.location.path, folder)

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        path = join(self._root, name)
        async with self._remote.connected() as session:
            status = session.send(Kind.LSTAT, text(path))
            with open_file(session, path) as opening:
                if await self._find_missing_folders(session, dirname(name)):
                    return None
                if not (found := await attributes_of(session, status)) or (size := file_size(found)) is None:
                    return None
                handle = await session.expect(Handle, opening)
                try:
                    return await read_range(session, handle, start, stop, size), ObjectInfo(name, size, "")
                except StatusError as error:
                    # The server's drive has already repeated the read, and would take as long to fail again.
                    failure = _explain(error.status)
                    raise BucketRefusedError(failure.message, failure.advice) from None

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        async with self._remote.connected() as session:
            with open_folder(session, join(self._root, folder)) as opening:
                if await self._find_missing_folders(session, folder):
                    return []
                sizes = await list_files(session, await session.expect(Handle, opening))
            if not sizes:
                # OpenSSH lists a folder as empty if it may not examine the entries. Then this request fails.
                await attributes_of(session, session.send(Kind.LSTAT, text(join(self._root, folder, UNFINISHED))))
        names = sorted(name for name in sizes if f"{folder}/{name}" > after)
        return [ObjectInfo(f"{folder}/{name}", sizes[name], "") for name in names[: self.page_size]]

    async def delete(self, name: str) -> None:
        path = text(join(self._root, name))
        async with self._remote.connected() as session:
            status = session.send(Kind.LSTAT, path)
            if await self._find_missing_folders(session, dirname(name)):
                return
            if (found := await attributes_of(session, status)) and found.is_file:
                removal = session.send(Kind.REMOVE, path)
                if not has_code(await session.reply(removal), Code.NO_SUCH_FILE):
                    await session.expect(Status, removal)

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        async with self._remote.connected() as session:
            for _ in range(2):
                if await self._try_put(session, name, pieces):
                    # `DirectoryBucket` has no ETags either, and the server's disk may later be used through that class.
                    return ""
        raise BucketError("The target's server does not find a folder that it has just created.", SERVER_HINT)

    async def _try_put(self, session: Session, name: str, pieces: Sequence[bytes]) -> bool:
        """Write an object in three round trips. If its folder is missing, create that instead, and return False."""
        path = join(self._root, name)
        with closing(Upload(session, self._unfinished(path))) as upload, folder_sync(session, dirname(path)) as sync:
            try:
                missing = await self._find_missing_folders(session, dirname(name))
                if missing or await upload.lacks_folder():
                    await _create_folders(session, missing)
                    return False
                await upload.write(pieces)
                renaming = upload.rename(path)
                await sync()
                if not has_code(await session.reply(renaming), Code.OK):
                    await self._replace(session, upload, name, pieces)
                    await sync()
            # The free space is queried here, because removing the unfinished file will increase it.
            except StatusError as error:
                raise _explain_put(error, await self._ask_for_space(session), sum(map(len, pieces))) from None
        return True

    async def _replace(self, session: Session, upload: Upload, name: str, pieces: Sequence[bytes]) -> None:
        """Finish an upload whose renaming has failed, as it does without `POSIX_RENAME` if the name is taken.

        A file with the same content, as after a repeated request, stays untouched. Other content is replaced only to
        repair it. Then the name is missing for a moment, but the old file is not deleted until the new one is there.
        """
        path = join(self._root, name)
        old = await attributes_of(session, session.send(Kind.LSTAT, text(path)))
        if old and old.is_folder:
            raise wrong_entry_error([join(self._folder, name)], "a folder, where capsa needs a file")
        if not old or session.offers(POSIX_RENAME):
            await session.expect(Status, upload.rename(path))
            return
        if file_size(old) == (size := sum(map(len, pieces))):
            with open_file(session, path) as opening:
                if await read_range(session, await session.expect(Handle, opening), 0, size, size) == b"".join(pieces):
                    return
        aside = text(self._unfinished(path))
        # Nothing is awaited between the two renames, so a cancellation cannot separate them.
        session.send_and_forget(Kind.RENAME, text(path), aside)
        try:
            await session.expect(Status, upload.rename(path))
        except StatusError:
            session.send_and_forget(Kind.RENAME, aside, text(path))
            raise
        await session.reply(session.send(Kind.REMOVE, aside))

    def _unfinished(self, path: str) -> str:
        """Return a new temporary name, of the form that garbage collection removes."""
        return f"{path}.{int.from_bytes(self._entropy.take(6))}-0{UNFINISHED}"

    async def _find_missing_folders(self, session: Session, folder: str) -> list[str]:
        """Return the paths of the folders that are missing on the way to a folder of the bucket, outermost first.

        Raises `RemoteAbsentError` if the bucket's own folder is missing, and `BucketRefusedError` for a link or a file.
        Only the location and its entry `capsa-target` may be links, since the owner chooses where a target is.
        """
        names = [name for name in join(self._folder, folder).split("/") if name]
        paths = [join(self._remote.location.path, *names[:depth]) for depth in range(len(names) + 1)]
        asked = [
            session.send(Kind.STAT if names[:depth] in ([], [FOLDER]) else Kind.LSTAT, text(path))
            for depth, path in enumerate(paths)
        ]
        own_depth = len(self._folder.split("/")) if self._folder else 0
        for depth, pending in enumerate(asked):
            if (found := await attributes_of(session, pending)) is None:
                if depth <= own_depth:
                    raise RemoteAbsentError
                return paths[depth:]
            if file_size(found) is not None or not found.is_folder:
                raise wrong_entry_error(
                    names[:depth] or ["its location"], "a link or a file, where capsa needs a folder"
                )
        return []

    async def _ask_for_space(self, session: Session) -> Space | None:
        if not session.offers(STATVFS):
            return None
        reply = await session.reply(session.send(Kind.EXTENDED, text(STATVFS), text(self._root)))
        return reply if isinstance(reply, Space) else None


async def _create_folders(session: Session, paths: Sequence[str]) -> None:
    """Create nested folders durably. Another call, or another computer, may be creating the same ones."""
    with ExitStack() as parents:
        syncs = []
        for path in paths:
            syncs.append(parents.enter_context(folder_sync(session, dirname(path))))
            try:
                await session.expect(Status, session.send(Kind.MKDIR, text(path), NO_ATTRIBUTES))
            except StatusError:
                if not await attributes_of(session, session.send(Kind.LSTAT, text(path))):
                    raise
        await in_parallel(lambda sync: sync(), syncs)


def _explain_put(error: StatusError, space: Space | None, size: int) -> CapsaError:
    """Return the error for a failed put of `size` bytes.

    OpenSSH answers only "Failure" for a full disk, a quota, a read-only disk and an I/O error, and most file systems
    do not show a quota in their free space. Such a refusal frees space only at the owner's request
    (`capsa.stores.targets.refusals`).
    """
    status = error.status
    if space and space.is_read_only:
        return BucketRefusedError("The target is read-only.", "Check the server's disk, which may have failed.")
    is_tight = space is not None and space.free_bytes is not None and space.free_bytes < size + _SPARE_SIZE
    if has_code(status, Code.NO_SPACE, Code.QUOTA_EXCEEDED) or (
        status.code == Code.FAILURE and (is_tight or _FULL.search(status.message))
    ):
        return NoSpaceError("The target is full.", "Free some space on its server.")
    if isinstance(error, WriteError) and status.code == Code.FAILURE and status.message.lower() in ("", "failure"):
        return BucketRefusedError(
            "The target accepts no more data, and its server gives no reason.",
            "Check the account's quota, and the free space and the health of the server's disk.",
        )
    return _explain(status)


def _explain(status: Status) -> BucketError:
    if status.code == Code.PERMISSION_DENIED:
        return BucketRefusedError(
            "The target's server denies this account access to its files.",
            "Check their owner and permissions on the server.",
        )
    reason = status.message.rstrip(". ") or f"code {status.code}"
    return BucketError(f"The target's server has reported an error: {reason}.", SERVER_HINT)
