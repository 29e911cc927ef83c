"""The blocking disk work of a restore, for many files at a time: compare, decrypt, write, sync and rename."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from itertools import chain
from pathlib import Path
from typing import Final, TypeAlias

from blake3 import blake3
from msgspec import Struct

from capsa.client.files.disk_paths import target_of
from capsa.client.gets.attributes import FileMetadata
from capsa.client.gets.order import RestoreOptions
from capsa.client.gets.reader import check_digest, check_root
from capsa.client.gets.target_file import (
    OpenFolder,
    OpenTarget,
    PartFile,
    UnnamedFile,
    flush_all,
    may_be_unnamed,
    part_name,
)
from capsa.client.gets.target_tree import Existence, ExistingFile, Look, TargetTree, compare_existing
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import read_attributes
from capsa.core.files.chunks import open_packed_chunk, open_root
from capsa.core.files.long_paths import is_deep
from capsa.core.files.pages import Kind, PackedRoot, PieceRef, Root, Shape
from capsa.core.files.restore_paths import RestorePath, check_link
from capsa.core.ids import BlockId
from capsa.errors import CapsaError, ChangedError, IntegrityError, RefusedError, from_os_error
from capsa.platform.durable_files import flush_drives, may_sync_file_system, sync_entries, sync_file_system
from capsa.platform.folders import HAS_WINDOWS_NAMES, has_name, open_files_max
from capsa.platform.status import Status, is_same_file, read_status
from capsa.suppression import log_suppressed, suppress_and_log

HARD_LINK: Final = "hard link"
_SYNCS_AT_ONCE: Final = 4
"""The number of threads that sync files. More were no faster, and each stack takes 8 MiB of a memory limit."""
_BATCH_SYNC_FILES_MIN: Final = 16
"""The number of new small files from which a sync of their file system replaces a sync of each file and folder."""
_DESCRIPTORS_SHARE: Final = 8
"""The limit on open descriptors, divided by this, is the number of files that are synced together."""


class RestoredName(Struct, frozen=True):
    """The path of a restored file to which hard links can be made, and the attributes that it could not get."""

    place: RestorePath
    lacking: Sequence[str]


class PendingFile(Struct):
    """A file, link or folder that is being restored. Each step fills in more fields, or sets `error`."""

    version: VersionEntry
    place: RestorePath
    outfit: FileMetadata
    first: RestoredName | None = None
    """The already restored file to which this path becomes a hard link."""
    there: Look = Existence.NOTHING
    """How the file that already exists at the destination, if any, compares with the stored version."""
    status: Status | None = None
    """The `stat` result of the existing file at the destination, taken before it was compared."""
    root: Root | None = None
    pieces: dict[PieceRef, tuple[bytes, bytes] | None] = {}
    """The encrypted chunks of a packed file that is written in one go, once they are cut out of their packs."""
    content: Sequence[bytes] = ()
    part: PartFile | None = None
    """The temporary file for a large file, or for a small file if `O_TMPFILE` cannot be used."""
    is_streamed: bool = False
    """Whether the content is written as it arrives, which reports its own progress."""
    is_new: bool = False
    error: CapsaError | None = None


_OpenFile: TypeAlias = tuple[PendingFile, OpenTarget]
_OpenFolders: TypeAlias = Mapping[tuple[str, ...], OpenFolder]


class BatchWriter:
    """Writes the files of one restore. Each method runs in the disk thread, and skips files that have failed."""

    def __init__(self, order: RestoreOptions, shape: Shape) -> None:
        self._order = order
        self._shape = shape
        self._threads = ThreadPoolExecutor(_SYNCS_AT_ONCE)
        self._synced_together = max(1, open_files_max() // _DESCRIPTORS_SHARE)
        self.tree = TargetTree(order.target)
        self._exposed: dict[tuple[str, ...], Path] = {}
        """The existing folders that every user can enter, although the stored folder is private."""

    def needs_root(self, file: PendingFile) -> bool:
        """Whether a file's root page must be read: it has the content and, without attributes, the permissions."""
        return file.there is not Existence.SAME or (self._order.renews and file.outfit.attributes is None)

    def compare_with_existing(self, files: Sequence[PendingFile]) -> None:
        """Compare existing files at the destinations with the stored versions. The caller compares large files."""
        places = {file.place.folders: file.place for file in files}
        new = {folders for folders, place in places.items() if self.tree.is_new(place)}
        _for_each((file for file in files if file.place.folders not in new), self._look)

    def open_all(self, files: Sequence[PendingFile], blocks: Mapping[BlockId, memoryview]) -> None:
        """Begin to restore a batch of files: make the hard links, and prepare the other files for their content.

        `blocks` has the fetched roots of the files' Merkle trees, which are decrypted here.
        """
        _for_each(files, lambda file: self._open(file, blocks))

    def commit_all(self, files: Sequence[PendingFile]) -> None:
        """Decrypt the files that are being restored, write and sync them, and give them their final names."""
        _for_each(files, _decrypt)
        for some in batched(files, self._synced_together):
            if doubtful := self._commit(some, may_sync_together=True):
                _for_each(doubtful, _forget_metadata_outcome)
                self._commit(doubtful, may_sync_together=False)

    def close_all(self, files: Sequence[PendingFile]) -> None:
        """Close the files' remaining descriptors. Partial files stay on disk, so that a retry can resume them."""
        for file in files:
            if isinstance(file.there, ExistingFile):
                file.there.close()
            if file.part is not None:
                file.part.close()

    def begin_folders(self, folders: Iterable[VersionEntry]) -> None:
        """Make folders before their first files, so that these are private from the start."""
        for folder in folders:
            with suppress_and_log(
                CapsaError, reason="The error is reported for the folder's files, and when it is finished."
            ):
                stored = read_attributes(folder)
                is_private = stored is not None and not stored.mode & (stat.S_IRWXG | stat.S_IRWXO)
                place, is_adopted = self._order.place(folder), bool(self._order.name)
                self.tree.begin_folder(place, adopt=is_adopted, private=is_private)
                keeps_permissions = not (is_adopted or self._order.renews)
                if is_private and keeps_permissions and self.tree.admits_everybody(place):
                    self._exposed[*place.folders, place.name] = self.tree.path_of(place)

    def finish_folders(self, folders: Sequence[PendingFile], blocks: Mapping[BlockId, memoryview]) -> None:
        """Set the times and permissions of folders; `blocks` have the root pages of those without attributes."""

        def finish(folder: PendingFile) -> None:
            if folder.outfit.attributes is None:
                folder.outfit.mode = open_root(folder.version.cap, blocks[folder.version.root], self._shape).mode
            renews = self._order.renews or bool(self._order.name) or is_deep(folder.version.key)
            self.tree.finish_folder(folder.place, folder.outfit, overwrite=renews)

        _for_each(folders, finish)
        for folder in folders:
            # The folder's metadata is lost, so no retry could finish it. If it stayed marked as unfinished, puts would
            # skip it for ever.
            if isinstance(folder.error, IntegrityError):
                self.tree.leave_private(folder.place)

    def close(self) -> None:
        self._threads.shutdown()
        self.tree.close()

    def _look(self, file: PendingFile) -> None:
        version, compared = file.version, self._order.compared
        if version.kind is not Kind.FILE or _is_special(file):
            return
        file.status = self.tree.find(file.place)
        if file.status is not None:
            same_before = compared.since_ns if compared and version.key in compared.same else 0
            overwrite = self._order.may_replace(version.key)
            file.there = compare_existing(
                self.tree, file.place, version, file.status, overwrite=overwrite, same_before=same_before
            )

    def _check_still_same(self, file: PendingFile) -> None:
        """Raise `ChangedError` if a file that had the stored content has been edited since it was compared."""
        before, now = file.status, self.tree.find(file.place)
        if before is None or now is None:
            return
        if not is_same_file(before, now) or (before.st_size, before.st_mtime_ns) != (now.st_size, now.st_mtime_ns):
            raise ChangedError(f"{self.tree.path_of(file.place)} changed during the restore.", "Run the command again.")

    def _check_not_exposed(self, place: RestorePath) -> None:
        """Raise `RefusedError` for a file that only its folder's permissions protected, if these are not restored."""
        for depth in range(len(place.folders)):
            if folder := self._exposed.get(place.folders[: depth + 1]):
                raise RefusedError(
                    f"The file was not written, because {folder} admits users who could not open the stored folder.",
                    "Take their permissions for that folder away, or fetch into a folder that does not exist yet.",
                )

    def _open(self, file: PendingFile, blocks: Mapping[BlockId, memoryview]) -> None:
        version = file.version
        if self._exposed and file.there is not Existence.SAME:
            self._check_not_exposed(file.place)
        if self.needs_root(file):
            check_root(opened := open_root(version.cap, blocks[version.root], self._shape), version)
            file.root, file.outfit.mode = opened, opened.mode
            if version.kind is Kind.LINK and not self._order.all_links:
                check_link(file.place, file.root.link_target, has_drives=HAS_WINDOWS_NAMES)
        if file.first is not None:
            self._make_hard_link(file, file.first)
        if file.first or file.there is Existence.SAME or not (root := file.root) or not root.entries:
            return
        if isinstance(root, PackedRoot) and not root.height and root.size <= self._shape.pack_size:
            file.pieces = dict.fromkeys(root.entries)
        else:
            folder = self.tree.open(file.place.folders, make=True)
            file.part, file.is_streamed = self._open_part(file, folder), True
            file.part.sparse = file.outfit.is_sparse

    def _make_hard_link(self, file: PendingFile, first: RestoredName) -> None:
        """Restore a file as a hard link to `first`. If that fails, the file is later written as a separate copy."""
        order, is_same = self._order, file.there is Existence.SAME
        if is_same:
            self._check_still_same(file)
        overwrite = order.renews if is_same else order.may_replace(file.version.key)
        spare = part_name(file.place.name, file.version.root)
        is_new = self.tree.make_hard_link(first.place, file.place, spare, overwrite=overwrite, renew=order.renews)
        if is_new is None:
            file.first = None
            file.outfit.lacking.append(HARD_LINK)
        else:
            file.is_new = is_new and not is_same
            file.outfit.lacking += first.lacking

    def _commit(self, files: Sequence[PendingFile], *, may_sync_together: bool) -> list[PendingFile]:
        """Restore files whose content is ready. Return those that must be written again, as `_finish_together` does."""
        folders: dict[tuple[str, ...], OpenFolder] = {}
        opened: list[_OpenFile] = []
        doubtful: list[PendingFile] = []

        def begin(file: PendingFile) -> None:
            if file.first is None and not self._make_without_content(file):
                if (names := file.place.folders) not in folders:
                    folders[names] = self._open_folder(file.place)
                opened.append((file, file.part or self._create(file, folders[names])))

        try:
            _for_each(files, begin)
            witness = _choose_witness(opened, folders) if may_sync_together else None
            _fill_all(opened, folders)
            if witness is None:
                self._finish_alone(opened)
                _sync_folders(folders, [file for file, _ in opened])
            else:
                doubtful = self._finish_together(opened, folders, witness)
        finally:
            for _, target in opened:
                target.close()
            for folder in folders.values():
                os.close(folder.descriptor)
        if (failure := _failure(self.tree.sync)) is not None:
            for file in files:
                file.error = file.error or failure
        return doubtful

    def _finish_together(
        self, opened: Sequence[_OpenFile], folders: _OpenFolders, witness: UnnamedFile
    ) -> list[PendingFile]:
        """Sync written files through their file system, name them, and make their names durable.

        If the sync of their content fails, the unnamed files are returned without a name, and must be written again.
        The error may concern any program's file, and a second sync would succeed even if these files were lost.
        """
        files = [file for file, _ in opened]
        # A part file is always synced alone, because it may have been written before the witness was opened.
        self._finish_alone([(file, target) for file, target in opened if isinstance(target, PartFile)])
        unnamed = [(file, target) for file, target in opened if isinstance(target, UnnamedFile) and file.error is None]
        try:
            is_supported = sync_file_system(witness.descriptor)
        except OSError as error:
            log_suppressed(error, reason="The files are written again, and each is synced alone.")
            _sync_folders(folders, files)
            return [file for file, _ in unnamed]
        if is_supported:
            for file, target in unnamed:
                self._note_naming(file, _failure(target.take_name))
        else:
            self._finish_alone(unnamed)
        if not _sync_names_together(witness, files):
            _sync_folders(folders, files)
        return []

    def _finish_alone(self, opened: Sequence[_OpenFile]) -> None:
        """Sync each written file separately, and name it."""
        written = [(file, target) for file, target in opened if file.error is None]
        failures = finish_all([target for _, target in written], self._threads)
        for (file, _), failure in zip(written, failures, strict=True):
            self._note_naming(file, failure)

    def _note_naming(self, file: PendingFile, failure: CapsaError | None) -> None:
        """Record the outcome of giving a written file its name."""
        file.is_new = True
        file.error = failure
        # If the obstacle is a name that differs only in case, `find` raises a more helpful error.
        if isinstance(failure, RefusedError):
            file.error = _failure(self.tree.find, file.place) or failure

    def _make_without_content(self, file: PendingFile) -> bool:
        """Restore an entry that needs no content written, and return whether the entry was of this kind.

        These are links, folders, special files, and existing identical files, which only get their metadata.
        """
        tree, order, place, outfit = self.tree, self._order, file.place, file.outfit
        if file.root is None or file.there is Existence.SAME:
            tree.remove_leftover_link(place, part_name(place.name, file.version.root))
            # A file with hard links is not checked, because this restore may have set its time through another link.
            if file.status and file.status.st_nlink == 1:
                self._check_still_same(file)
            tree.apply_metadata(place, outfit, permissions=order.renews)
            tree.touch(place)
        elif file.version.kind is Kind.LINK:
            target = target_of(file.root.link_target)
            file.is_new = tree.make_link(place, target, outfit, overwrite=order.may_replace(file.version.key))
        elif file.version.kind is Kind.FOLDER:
            file.is_new = tree.make_folder(place, outfit, overwrite=order.renews)
        elif _is_special(file):
            file.is_new = tree.make_special(place, outfit, overwrite=order.may_replace(file.version.key))
        else:
            return False
        return True

    def _open_folder(self, place: RestorePath) -> OpenFolder:
        """Open the parent folder of a destination, creating it if necessary. The caller closes it."""
        descriptor, path = self.tree.open(place.folders, make=True), self.tree.path_of(place).parent
        try:
            has_unnamed_files = may_be_unnamed(descriptor)
            return OpenFolder(path, os.dup(descriptor), has_unnamed_files, self.tree.is_new(place))
        except OSError as error:
            raise from_os_error(error, f"{path} cannot be written") from error

    def _create(self, file: PendingFile, folder: OpenFolder) -> OpenTarget:
        if folder.has_unnamed_files and file.there is not Existence.OTHER and not _has_part_file(file, folder):
            return UnnamedFile(folder, file.place.name, file.outfit.mode_of_unnamed)
        part = self._open_part(file, folder.descriptor)
        # Store the open file at once, so that `close_all` closes it even if the next step fails.
        file.part = part
        part.truncate(0)
        return part

    def _open_part(self, file: PendingFile, folder: int) -> PartFile:
        return PartFile(
            self.tree.path_of(file.place),
            file.version.root,
            overwrite=file.there is Existence.OTHER,
            may_replace=lambda: self._order.may_replace(file.version.key),
            folder=folder,
        )


def _has_part_file(file: PendingFile, folder: OpenFolder) -> bool:
    """Whether an interrupted restore has left a partial file for this destination."""
    if folder.is_new:
        return False
    name = part_name(file.place.name, file.version.root)
    return has_name(name, folder=folder.descriptor)


def _fill_all(opened: Sequence[_OpenFile], folders: _OpenFolders) -> None:
    """Give open files their content and metadata.

    Unnamed files that were just created with the same mode, in a folder that this restore has made, start with the same
    owner and permissions. If the first of them needs no correction, the following ones are therefore not examined.
    """
    model: PendingFile | None = None
    for file, target in opened:
        is_fresh = isinstance(target, UnnamedFile) and folders[file.place.folders].is_new
        if is_fresh and model is not None and model.place.folders == file.place.folders:
            file.outfit.is_as_created = model.outfit.attributes is file.outfit.attributes
        file.error = _failure(_fill, target, file)
        if is_fresh and file.outfit.is_as_created:
            model = file


def _fill(target: OpenTarget, file: PendingFile) -> None:
    """Give an open file its content, time and permissions."""
    target.sparse = file.outfit.is_sparse
    for chunk in file.content:
        target.write(chunk)
    target.apply_metadata(file.outfit)


def _forget_metadata_outcome(file: PendingFile) -> None:
    """Forget what `_fill` has learnt about the attributes of a file that was discarded."""
    file.outfit.is_as_created = False
    file.outfit.lacking = [what for what in file.outfit.lacking if what == HARD_LINK]


def _choose_witness(opened: Sequence[_OpenFile], folders: _OpenFolders) -> UnnamedFile | None:
    """Return the file through which a batch's file system is synced; None if each file must be synced alone.

    Call this before the files are written, because the sync may miss failures from before its witness was opened.
    Unnamed files exist only on the local file systems on which such a sync is reliable.
    """
    unnamed = [target for _, target in opened if isinstance(target, UnnamedFile)]
    if len(unnamed) < _BATCH_SYNC_FILES_MIN or not may_sync_file_system():
        return None
    with suppress_and_log(OSError, reason="Each file is synced alone."):
        if len({read_status(folder.descriptor).st_dev for folder in folders.values()}) == 1:
            return unnamed[0]
    return None


def _sync_names_together(witness: UnnamedFile, files: Sequence[PendingFile]) -> bool:
    """Make new names durable by syncing their file system; return False if that is not supported.

    After an error, all the files fail. The error does not say what was lost, and a second sync would not report it.
    """
    try:
        return sync_file_system(witness.descriptor)
    except OSError as error:
        for file in files:
            file.error = file.error or from_os_error(error, f"{file.place} cannot be written")
        return True


def _sync_folders(folders: _OpenFolders, files: Sequence[PendingFile]) -> None:
    """Make the new names durable; the files of a folder that cannot be synced fail."""
    for names, folder in folders.items():
        try:
            sync_entries(folder.descriptor)
        except OSError as error:
            for file in (one for one in files if one.place.folders == names):
                file.error = file.error or from_os_error(error, f"{folder.path / file.place.name} cannot be written")
    try:
        flush_drives(folder.descriptor for folder in folders.values())
    except OSError as error:
        for file in files:
            file.error = file.error or from_os_error(error, f"{file.place} cannot be written")


def _for_each(files: Iterable[PendingFile], step: Callable[[PendingFile], None]) -> None:
    """Take a step for each file that has not failed; an error fails only that file."""
    for file in files:
        if file.error is None:
            try:
                step(file)
            except CapsaError as error:
                file.error = error


def _is_special(file: PendingFile) -> bool:
    return not file.version.size and file.outfit.attributes is not None and bool(file.outfit.attributes.special)


def _decrypt(file: PendingFile) -> None:
    """Set a small file's verified content, from its root page or by decrypting its fetched chunks."""
    if isinstance(file.root, PackedRoot) and file.pieces:
        plain = {entry: open_packed_chunk(entry, *piece) for entry, piece in file.pieces.items() if piece}
        file.content, digest = [plain[entry] for entry in file.root.entries], blake3()
        for chunk in file.content:
            digest.update(chunk)
        check_digest(file.root, digest)
    elif file.root is not None and file.root.inline:
        file.content = [file.root.inline]


def finish_all(files: Sequence[OpenTarget], threads: Executor) -> list[CapsaError | None]:
    """Sync written files, and then give them their final names; return each file's error, or None.

    The files are synced concurrently, which costs little more than syncing one file. The caller syncs their folders.
    """
    for file in files:
        file.start_writing()
    # The files are synced in parallel, because one flush of the disk's cache serves all syncs that wait for it.
    shares = batched(files, -(-len(files) // _SYNCS_AT_ONCE))
    synced = list(chain.from_iterable(threads.map(lambda some: [_failure(one.sync) for one in some], shares)))
    unflushed = flush_all([file for file, failure in zip(files, synced, strict=True) if failure is None])
    return [failure or unflushed or _failure(file.take_name) for file, failure in zip(files, synced, strict=True)]


def _failure[*Arguments](step: Callable[[*Arguments], object], *arguments: *Arguments) -> CapsaError | None:
    try:
        step(*arguments)
    except CapsaError as error:
        return error
    return None
