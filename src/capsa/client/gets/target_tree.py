"""The folder that a restore writes to: compare, open and create files in it, without following any symbolic link.

This code blocks, and must be used from a single thread. A descriptor from `open` is valid until the next call.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections import OrderedDict
from enum import Enum, auto
from functools import lru_cache
from pathlib import Path
from typing import Final, TypeAlias

from blake3 import blake3

from capsa.advice import at_terminal
from capsa.client.files.disk_paths import hint_on_name
from capsa.client.gets.attributes import PRIVILEGED, FileMetadata
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.pages import MODE_MAX
from capsa.core.files.restore_paths import UNFINISHED, UNFINISHED_MARK, RestorePath
from capsa.core.hash_set import HashSet
from capsa.errors import CapsaError, NotFoundError, RefusedError, from_os_error
from capsa.platform import files
from capsa.platform.durable_files import flush_drives, read_into, sync_entries, sync_with_metadata
from capsa.platform.folders import (
    HAS_MODES,
    HAS_WINDOWS_NAMES,
    has_name,
    is_alias,
    is_empty,
    join_device,
    make_folder,
    make_hard_link,
    make_link,
    make_special,
    open_parent,
    path_in,
    read_link,
    remove,
    rename,
    set_mode,
)
from capsa.platform.privacy import is_private, is_reachable_by_others, make_private
from capsa.platform.status import (
    HAS_PLACEHOLDERS,
    Status,
    is_placeholder,
    is_same_file,
    path_exists,
    read_status,
    stub_of,
)
from capsa.suppression import suppress_and_log

_OPEN_MAX: Final = 32
"""The maximum number of folder descriptors that are kept open for the following files."""
_UNSYNCED_MAX: Final = 64
_OTHER_PLACE: Final = at_terminal("Use --force to replace it, or -o for another place.")
_OTHER_CASE: Final = "a name there that differs only in upper and lower case"
_AT_ONCE_SIZE: Final = 1024 * 1024
_SLICE_SIZE: Final = 64 * 1024 * 1024
_READ_SIZE: Final = 1024 * 1024
_CLOUD_TICK_NS: Final = 10**9
"""The tolerance for comparing a cloud placeholder's time, because cloud services keep only whole seconds."""


class OnlineOnlyError(RefusedError):
    """A restore would have to replace or delete a cloud placeholder (an online-only file)."""

    def __init__(self, path: Path) -> None:
        super().__init__(
            f"{path} is online only, so it was left unchanged.", "Keep it on this device or delete it, then try again."
        )


class TargetTree:
    """Creates and inspects files below a restore's destination folder, without following symbolic links.

    Only the path `root` itself may contain links.
    """

    def __init__(self, root: Path) -> None:
        self.root = root
        self._folders: OrderedDict[tuple[str, ...], int] = OrderedDict()
        self._unsynced: dict[tuple[str, ...], int] = {}
        self._made = HashSet()
        self._folder_path = lru_cache(_OPEN_MAX)(lambda folders: root.joinpath(*folders))

    def path_of(self, place: RestorePath) -> Path:
        """Return the full path of a destination, for use in messages only."""
        return self._folder_path(place.folders) / place.name

    def open(self, folders: tuple[str, ...], *, make: bool = False) -> int:
        """Return a descriptor of a folder, which the tree closes; with `make`, create missing folders.

        Raises `NotFoundError` if one is missing, `RefusedError` if something else has its name, such as a link, or a
        folder whose name differs only in case on a file system that ignores case, or if a stub of iCloud stands for it.
        """
        if folders not in self._folders:
            known = next((depth for depth in range(len(folders))[::-1] if folders[:depth] in self._folders), -1)
            # This is a loop instead of a recursion, because a tree may be deeper than Python's stack.
            for depth in range(known + 1, len(folders) + 1):
                here = folders[:depth]
                self._folders[here] = (
                    self._open_below(self.open(here[:-1]), here, make=make) if here else self._open_root(make=make)
                )
                if len(self._folders) > _OPEN_MAX:
                    os.close(self._folders.popitem(last=False)[1])
        self._folders.move_to_end(folders)
        return self._folders[folders]

    def find(self, place: RestorePath) -> Status | None:
        """Return the `lstat` result of a destination, or None if it does not exist.

        Raises `RefusedError` like `open`.
        """
        try:
            folder = self.open(place.folders)
        except NotFoundError:
            return None
        try:
            found = read_status(place.name, follow=False, folder=folder)
            _check_spelling(folder, place.name, self.path_of(place))
        except FileNotFoundError:
            self._check_stub(folder, place.folders, place.name)
            return None
        except OSError as error:
            raise from_os_error(error, f"{self.path_of(place)} cannot be accessed") from error
        return found

    def is_new(self, place: RestorePath) -> bool:
        """Whether a destination is in a folder that this restore has created, so that no file can be in its way."""
        return place.folders in self._made

    def open_file(self, place: RestorePath) -> int:
        """Return a descriptor of the file at a place, for reading; the caller closes it."""
        try:
            return files.open_file(place.name, follow=False, folder=self.open(place.folders), keep_access_time=True)
        except OSError as error:
            raise from_os_error(error, f"{self.path_of(place)} cannot be read") from error

    def make_link(self, place: RestorePath, target: str, metadata: FileMetadata, *, overwrite: bool = False) -> bool:
        """Make a symbolic link at a place; return False if the very same exists already.

        The caller has checked its target. Raises `RefusedError` if something else is there; with `overwrite`, only if
        it is a folder or a device.
        """
        folder = self.open(place.folders, make=True)
        found = self.find(place)
        try:
            is_link = found is not None and stat.S_ISLNK(found.st_mode)
            is_new = not (is_link and read_link(place.name, folder=folder) == target)
            if is_new:
                self._check_way(place, found, overwrite=overwrite)
                make_link(place.name, target, folder=folder, replace=found is not None)
            # Not every file system can store the time of a symbolic link.
            with contextlib.suppress(OSError):
                metadata.apply_to(self._path_in(folder, place), permissions=metadata.attributes is not None)
        except OSError as error:
            raise _write_error(error, self.path_of(place)) from error
        self.touch(place)
        return is_new

    def make_special(self, place: RestorePath, metadata: FileMetadata, *, overwrite: bool = False) -> bool:
        """Create the FIFO, socket or device that the stored attributes describe; return whether it was created.

        Missing permission is recorded in the metadata's `lacking`. Existing files are treated as in `make_link`.
        """
        assert metadata.attributes is not None
        kind, device = stat.S_IFMT(metadata.attributes.mode), join_device(*metadata.attributes.extras.device or (0, 0))
        folder = self.open(place.folders, make=True)
        found = self.find(place)
        try:
            if is_new := found is None or (stat.S_IFMT(found.st_mode), found.st_rdev) != (kind, device):
                if metadata.attributes.special == "device" and not (metadata.rules and metadata.rules.privileged):
                    metadata.lacking.append(f"the device itself{PRIVILEGED}")
                    return False
                self._check_way(place, found, overwrite=overwrite)
                make_special(place.name, kind, device, folder=folder, replace=found is not None)
            metadata.apply_to(self._path_in(folder, place))
        except PermissionError, NotImplementedError:
            metadata.lacking.append(f"the {metadata.attributes.special} itself")
            return False
        except OSError as error:
            raise _write_error(error, self.path_of(place)) from error
        self.touch(place)
        return is_new

    def make_hard_link(
        self, first: RestorePath, place: RestorePath, spare: str, *, overwrite: bool, renew: bool = False
    ) -> bool | None:
        """Create a hard link to the file `first`; return False if it exists already, and None if it is impossible.

        An existing file is replaced only with `overwrite`, atomically through the temporary name `spare`. With `renew`,
        an equal symbolic link, FIFO or device is replaced too.
        """
        source = os.dup(self.open(first.folders))
        try:
            folder, found = self.open(place.folders, make=True), self.find(place)
            if found and is_same_file(found, read_status(first.name, follow=False, folder=source)):
                return False
            if found and not (overwrite and _is_replaceable(found)):
                there = _without_content(folder, place.name)
                if not (renew and there and there == _without_content(source, first.name)):
                    return None
            with contextlib.suppress(FileNotFoundError):
                remove(spare, folder=folder)
            name = spare if found else place.name
            make_hard_link(name, first.name, folder=folder, first_folder=source)
            if found:
                rename(spare, place.name, folder=folder, replace=True)
        except OSError:
            # Hard links are impossible across disks, and on some file systems.
            return None
        finally:
            os.close(source)
        self.touch(place)
        return True

    def _check_way(self, place: RestorePath, found: Status | None, *, overwrite: bool) -> None:
        if found is not None and not (overwrite and _is_replaceable(found)):
            raise (OnlineOnlyError if is_placeholder(found) else _occupied_error)(self.path_of(place))

    def _check_stub(self, parent: int, folders: tuple[str, ...], name: str) -> None:
        """Refuse a name that is missing only because its file is in iCloud: a new file there would replace that one."""
        stub = stub_of(name)
        if stub and folders not in self._made and has_name(stub, folder=parent) and not has_name(name, folder=parent):
            raise OnlineOnlyError(self._folder_path(folders) / name)

    def _path_in(self, folder: int, place: RestorePath) -> str:
        return path_in(place.name, folder=folder, folder_path=self._folder_path(place.folders))

    def apply_metadata(self, place: RestorePath, metadata: FileMetadata, *, permissions: bool) -> None:
        """Set an existing file's modification time and, with `permissions`, its other attributes."""
        if HAS_PLACEHOLDERS and (found := self.find(place)) and is_placeholder(found):
            # A cloud placeholder is left alone, because opening it may download it.
            return
        descriptor = self.open_file(place)
        try:
            if permissions or read_status(descriptor).st_mtime_ns != metadata.mtime_ns:
                metadata.apply_to(descriptor, permissions=permissions)
        except OSError as error:
            raise _write_error(error, self.path_of(place)) from error
        finally:
            os.close(descriptor)

    def make_folder(self, place: RestorePath, metadata: FileMetadata, *, overwrite: bool = False) -> bool:
        """Create a folder, and return whether it is new. Its metadata is set if it is empty, or with `overwrite`."""
        before = self.find(place)
        folder = self.open((*place.folders, place.name), make=True)
        try:
            if is_empty(folder) or overwrite:
                metadata.apply_to(folder)
                sync_with_metadata(folder)
        except OSError as error:
            raise _write_error(error, self.path_of(place)) from error
        self.touch(place)
        return before is None

    def remove(self, place: RestorePath) -> None:
        """Delete a file, link or empty folder, if it exists. A cloud placeholder raises `OnlineOnlyError`."""
        try:
            if found := self.find(place):
                if is_placeholder(found):
                    raise OnlineOnlyError(self.path_of(place))
                # The folder's descriptors are closed first, because on FAT, Windows cannot remove an open folder.
                for kept in (self._folders, self._unsynced):
                    if (descriptor := kept.pop((*place.folders, place.name), None)) is not None:
                        os.close(descriptor)
                remove(place.name, folder=self.open(place.folders), is_folder=stat.S_ISDIR(found.st_mode))
                self.touch(place)
        except OSError as error:
            raise from_os_error(error, f"{self.path_of(place)} cannot be deleted") from error

    def begin_folder(self, place: RestorePath, *, adopt: bool = False, private: bool = False) -> None:
        """Create a folder for a restore. It stays private to its owner until `finish_folder`, even after a crash.

        The folder is marked `UNFINISHED`, so that a later restore still sets its stored permissions. `adopt` says that
        the caller will set those of every folder, which makes the mark unnecessary. An existing folder is then treated
        as new if it is empty, and is made writable otherwise.

        `private` says that the stored folder admitted no other user. Windows cannot restore modes, so such a folder is
        made private for good there, and its files inherit that.
        """
        parent, mode = self.open(place.folders, make=True), stat.S_IRWXU if adopt else UNFINISHED
        self._check_stub(parent, place.folders, place.name)
        try:
            make_folder(place.name, stat.S_IRWXU, folder=parent)
            self._made.add((*place.folders, place.name))
        except FileExistsError:
            if not (adopt and HAS_MODES):
                return
            before = stat.S_IMODE(read_status(there := self.open((*place.folders, place.name))).st_mode)
            mode |= 0 if is_empty(there) else before
            if mode == before:
                return
        except OSError as error:
            raise _write_error(error, self.path_of(place)) from error
        self._note(place.folders, parent)
        if HAS_MODES:
            set_mode(self.open((*place.folders, place.name)), mode)
            return
        if private:
            with suppress_and_log(OSError, reason="The disk has no permissions, or does not let this user set them."):
                if not is_private(path := self.path_of(place)):
                    make_private(path)
        if not adopt:
            # If the folder is not writable, the error is reported for its files.
            with contextlib.suppress(OSError):
                folder = self.open((*place.folders, place.name))
                os.close(files.open_file(UNFINISHED_MARK, os.O_WRONLY | os.O_CREAT | os.O_EXCL, folder=folder))

    def admits_everybody(self, place: RestorePath) -> bool:
        """Whether the modes of a folder, and of all folders above it, let every user enter it."""
        try:
            mode = read_status(self.open((*place.folders, place.name))).st_mode
            return HAS_MODES and bool(mode & stat.S_IXOTH) and is_reachable_by_others(self.path_of(place))
        except OSError as error:
            raise from_os_error(error, f"{self.path_of(place)} cannot be accessed") from error

    def finish_folder(self, place: RestorePath, metadata: FileMetadata, *, overwrite: bool = False) -> None:
        """Set a folder's time. Its other attributes are set if a restore created it, or with `overwrite`."""
        folder = self.open((*place.folders, place.name))
        try:
            is_due = _remove_mark(folder) or overwrite
            metadata.apply_to(folder, permissions=is_due or stat.S_IMODE(read_status(folder).st_mode) == UNFINISHED)
        except OSError as error:
            raise _write_error(error, self.path_of(place)) from error

    def leave_private(self, place: RestorePath) -> None:
        """Finish restoring a folder whose stored permissions are lost, by leaving it accessible only to its owner.

        This removes the mark that flags the folder's restore as unfinished.
        """
        with suppress_and_log(
            OSError, CapsaError, reason="The folder stays private, and keeps its mark of an unfinished restore."
        ):
            folder = self.open((*place.folders, place.name))
            if not _remove_mark(folder) and stat.S_IMODE(read_status(folder).st_mode) == UNFINISHED:
                set_mode(folder, UNFINISHED & MODE_MAX)

    def remove_leftover_link(self, place: RestorePath, name: str) -> None:
        """Remove a second name of a file, left by a crash between linking the new name and removing the old one."""
        folder = self.open(place.folders)
        # Errors are ignored, because a leftover second name does no harm.
        with contextlib.suppress(OSError):
            one = read_status(place.name, follow=False, folder=folder)
            other = read_status(name, follow=False, folder=folder)
            if is_same_file(one, other):
                remove(name, folder=folder)

    def touch(self, place: RestorePath) -> None:
        """Record that a destination's parent folder has changed, so that `sync` makes the change durable."""
        self._note(place.folders, self.open(place.folders))

    def sync(self) -> None:
        """Sync all folders whose entries have changed since the last call."""
        synced: list[int] = []
        try:
            while self._unsynced:
                folders, descriptor = self._unsynced.popitem()
                synced.append(descriptor)
                sync_entries(descriptor)
            flush_drives(synced)
        except OSError as error:
            raise _write_error(error, self.root.joinpath(*folders)) from error
        finally:
            for descriptor in synced:
                os.close(descriptor)

    def close(self) -> None:
        """Close all folders; a repeat does nothing."""
        for descriptor in (*self._folders.values(), *self._unsynced.values()):
            os.close(descriptor)
        self._folders.clear()
        self._unsynced.clear()

    def _open_root(self, *, make: bool) -> int:
        try:
            if make:
                self._make_root()
            return open_parent(self.root)
        except (FileNotFoundError, NotADirectoryError, FileExistsError) as error:
            if isinstance(error, FileNotFoundError) and not make:
                raise NotFoundError(f"There is no folder {self.root}.") from None
            raise RefusedError(f"{self.root} is not a folder.", at_terminal("Choose another place with -o.")) from None
        except OSError as error:
            raise _write_error(error, self.root) from error

    def _make_root(self) -> None:
        missing = [path for path in (self.root, *self.root.parents) if not path_exists(path)]
        self.root.mkdir(parents=True, exist_ok=True)
        for path in missing:
            descriptor = open_parent(path.parent)
            try:
                sync_entries(descriptor)
                flush_drives([descriptor])
            finally:
                os.close(descriptor)

    def _open_below(self, parent: int, folders: tuple[str, ...], *, make: bool) -> int:
        name, path = folders[-1], self.root.joinpath(*folders)
        self._check_stub(parent, folders[:-1], name)
        made = False
        try:
            if make:
                with contextlib.suppress(FileExistsError):
                    make_folder(name, folder=parent)
                    made = True
            descriptor = files.open_folder(name, follow=False, folder=parent)
        except OSError as error:
            if error.errno == errno.ENOENT:
                raise NotFoundError(f"There is no folder {path}.") from None
            if error.errno in {errno.ENOTDIR, errno.ELOOP}:
                raise RefusedError(f"{path} is not a folder, or is a link to one.", "Choose another place.") from None
            raise _write_error(error, path) from error
        try:
            if made:
                _let_owner_in(descriptor)
                self._made.add(folders)
                self._note(folders[:-1], parent)
            else:
                _check_spelling(parent, name, path)
        except BaseException:
            os.close(descriptor)
            raise
        return descriptor

    def _note(self, folders: tuple[str, ...], descriptor: int) -> None:
        if folders not in self._unsynced:
            if len(self._unsynced) >= _UNSYNCED_MAX:
                self.sync()
            self._unsynced[folders] = os.dup(descriptor)


class Existence(Enum):
    """Whether a restore's destination is free, holds a different file, or already holds the same file."""

    NOTHING = auto()
    OTHER = auto()
    """Another file, which may be replaced."""
    SAME = auto()


class ExistingFile:
    """Compares a file of the right length with the stored version, slice by slice."""

    def __init__(self, tree: TargetTree, place: RestorePath, version: VersionEntry, *, overwrite: bool) -> None:
        self._tree = tree
        self._place = place
        self._path = tree.path_of(place)
        self._version = version
        self._overwrite = overwrite
        self._descriptor = -1
        self._offset = 0
        self._hasher = blake3()
        self._buffer = memoryview(bytearray(min(_READ_SIZE, version.size + 1)))

    def compare(self) -> Existence | None:
        """Hash the next slice of the local file. At its end, return whether it equals the stored version; else None.

        Raises `RefusedError` if the file differs and may not be replaced.
        """
        if self._descriptor < 0:
            self._descriptor = self._tree.open_file(self._place)
        left = _SLICE_SIZE
        try:
            while left > 0:
                count = read_into(self._descriptor, self._offset, self._buffer)
                if count == 0:
                    return self._judge()
                self._hasher.update(self._buffer[:count])
                self._offset, left = self._offset + count, left - count
        except OSError as error:
            raise from_os_error(error, f"{self._path} cannot be read") from error
        return None

    def close(self) -> None:
        """Close the file; a repeat does nothing."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    def _judge(self) -> Existence:
        if self._hasher.digest() != self._version.digest:
            return _other(self._path, overwrite=self._overwrite)
        return Existence.SAME


Look: TypeAlias = Existence | ExistingFile


def compare_existing(
    tree: TargetTree, place: RestorePath, version: VersionEntry, found: Status, *, overwrite: bool, same_before: int = 0
) -> Look:
    """Compare the existing file at a destination, whose status is `found`, with a stored version.

    For a large file, this returns an `ExistingFile`, which the caller compares and closes. A file whose change time is
    earlier than `same_before`, in Unix nanoseconds, counts as identical without being read. Raises `RefusedError` if
    the file differs and may not be replaced.
    """
    # A cloud placeholder is compared only by size and time. Reading would download it, and replacing would change it in
    # the cloud.
    if is_placeholder(found):
        if found.st_size == version.size and abs(found.st_mtime_ns - version.mtime_ns) < _CLOUD_TICK_NS:
            return Existence.SAME
        raise OnlineOnlyError(tree.path_of(place))
    if not stat.S_ISREG(found.st_mode) or found.st_size != version.size:
        return _other(tree.path_of(place), overwrite=overwrite)
    if found.st_ctime_ns < same_before:
        return Existence.SAME
    existing = ExistingFile(tree, place, version, overwrite=overwrite)
    if version.size > _AT_ONCE_SIZE:
        return existing
    try:
        existence = existing.compare()
    finally:
        existing.close()
    return existing if existence is None else existence


def _remove_mark(folder: int) -> bool:
    """Remove the file that marks an unfinished folder where there are no modes; return whether there was one."""
    if is_marked := not HAS_MODES and has_name(UNFINISHED_MARK, folder=folder):
        remove(UNFINISHED_MARK, folder=folder)
    return is_marked


def _let_owner_in(folder: int) -> None:
    """Let the owner fill a new folder: a default ACL or the umask may have made it read-only."""
    # Some file systems have no permission bits.
    with contextlib.suppress(OSError):
        if (mode := stat.S_IMODE(read_status(folder).st_mode)) & stat.S_IRWXU != stat.S_IRWXU:
            set_mode(folder, mode | stat.S_IRWXU)


def _without_content(folder: int, name: str) -> tuple[int, int, str] | None:
    """Return the type, device number and link target of a link or special file; None for a file or folder."""
    found = read_status(name, follow=False, folder=folder)
    if (kind := stat.S_IFMT(found.st_mode)) in (stat.S_IFREG, stat.S_IFDIR):
        return None
    return kind, found.st_rdev, read_link(name, folder=folder) if kind == stat.S_IFLNK else ""


def _is_replaceable(found: Status) -> bool:
    return (stat.S_ISREG(found.st_mode) or stat.S_ISLNK(found.st_mode)) and not is_placeholder(found)


def _other(path: Path, *, overwrite: bool) -> Existence:
    if not overwrite:
        raise _occupied_error(path)
    return Existence.OTHER


def _occupied_error(path: Path) -> RefusedError:
    """Return the error for a destination that is occupied by a different file."""
    return RefusedError(f"{path} exists already, and differs from the stored file.", _OTHER_PLACE)


def _check_spelling(folder: int, name: str, path: Path) -> None:
    """Raise `RefusedError` if a name only matches an entry with another spelling, as on a case-insensitive disk."""
    if is_alias(name, folder=folder):
        alias = "the short name of another entry there" if HAS_WINDOWS_NAMES and "~" in name else _OTHER_CASE
        raise RefusedError(f"{path} conflicts with {alias}.", "Choose another place.")


def _write_error(error: OSError, path: Path) -> CapsaError:
    if error.errno == errno.EEXIST:
        return _occupied_error(path)
    return from_os_error(error, f"{path} cannot be written", hint_on_name(error))
