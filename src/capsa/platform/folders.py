"""Operations on the entries of an open folder. An entry that is a link or a junction is never followed."""

from __future__ import annotations

import errno
import os
import stat
import sys
import unicodedata
from contextlib import suppress
from pathlib import Path, PurePath
from typing import Final, TypeAlias

from capsa.platform.files import open_folder
from capsa.platform.status import is_directory

if sys.platform == "win32":
    from capsa.platform.windows import folders as windows
    from capsa.platform.windows import listing

    Entry: TypeAlias = listing.WindowsEntry
else:
    Entry: TypeAlias = os.DirEntry[str]

HAS_WINDOWS_NAMES: Final[bool] = sys.platform == "win32"
"""Whether file names must follow the rules of Windows (`capsa.core.files.windows_names`)."""
HAS_MODES: Final[bool] = sys.platform != "win32"
"""Whether files have permission bits. On Windows, a file can only be read-only, and inherits all else."""
HAS_TYPED_LINKS: Final[bool] = sys.platform == "win32"
"""Whether a link to a folder is of another type than a link to a file, so that the folder must be made first."""
HAS_UNNAMED_FILES: Final[bool] = sys.platform == "linux"

_DESCRIPTORS: Final = Path("/proc/self/fd")
_WITHOUT_HARD_LINKS: Final = {errno.EPERM, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOSYS, errno.EMLINK}


def last_name(path: PurePath) -> str:
    """Return the last component of a path; for a root on Windows, the drive letter or the name of the share."""
    return path.name or path.drive.rstrip("\\").rpartition("\\")[2].removesuffix(":")


def open_parent(path: str | os.PathLike[str]) -> int:
    """Open a folder in order to write in it. On Linux, the user need not be allowed to list it."""
    try:
        return open_folder(path)
    except PermissionError:
        if sys.platform == "linux":
            return os.open(path, os.O_DIRECTORY | os.O_PATH)
        raise


def open_files_max() -> int:
    """Return how many descriptors this process may have open."""
    if sys.platform == "win32":
        return 8192  # This is the size of the C runtime's table.
    else:
        return os.sysconf("SC_OPEN_MAX")


# --- Inspecting entries


def list_folder(folder: int) -> dict[str, Entry]:
    """Return the entries of an open folder by their names. They can be used until the folder is closed.

    An entry has `name`, `is_dir(follow_symlinks=False)` and `stat(follow_symlinks=False)`. That returns a `Status`, and
    never downloads a cloud file.
    """
    if sys.platform == "win32":
        return listing.list_folder(folder)
    else:
        with os.scandir(folder) as found:
            return {entry.name: entry for entry in found}


def has_name(name: str, *, folder: int) -> bool:
    """Whether an open folder has an entry with this name. A dangling link counts."""
    if sys.platform == "win32":
        return windows.has_name(name, folder)
    else:
        return os.access(name, os.F_OK, dir_fd=folder, follow_symlinks=False)


def is_empty(folder: int) -> bool:
    """Whether an open folder has no entries."""
    if sys.platform == "win32":
        return not list_folder(folder)
    else:
        with os.scandir(folder) as entries:
            return next(entries, None) is None


def is_alias(name: str, *, folder: int) -> bool:
    """Whether a name is another spelling of an existing entry: in a different case, or its short name.

    Windows gives most entries a second, short name such as `DOCUME~1`. Unicode's normal forms count as one name.
    """
    if sys.platform == "win32":
        return windows.listed_name(name, folder) != name
    else:
        # Listing the folder is expensive, so it is only done if the name also exists with its case swapped. Comparing
        # inode numbers would not work, because FUSE gives each spelling its own.
        try:
            os.stat(name.swapcase(), dir_fd=folder, follow_symlinks=False)
        except OSError:
            return False
        if name.swapcase() == name or not os.access(".", os.R_OK, dir_fd=folder):
            return False
        with os.scandir(folder) as entries:
            normal = unicodedata.normalize("NFC", name)
            return all(unicodedata.normalize("NFC", entry.name) != normal for entry in entries)


def read_link(name: str, *, folder: int) -> str:
    """Return the target of a symbolic link, with `/` as its separator."""
    if sys.platform == "win32":
        return windows.read_link(name, folder)
    else:
        return os.readlink(name, dir_fd=folder)


def path_in(name: str, *, folder: int, folder_path: Path) -> str:
    """Return a path to an entry of an open folder, for system calls that take no folder descriptor.

    On Linux, the path goes through the descriptor, so a symbolic link cannot redirect it.
    """
    is_direct = sys.platform == "linux" and is_directory(_DESCRIPTORS)
    return f"{_DESCRIPTORS}/{folder}/{name}" if is_direct else str(folder_path / name)


# --- Creating, renaming and removing entries


def make_folder(name: str, mode: int = 0o777, *, folder: int) -> None:
    """Create a subfolder; raise EEXIST if it exists. On Windows, it inherits permissions, and `mode` is ignored."""
    if sys.platform == "win32":
        windows.make_folder(name, folder)
    else:
        os.mkdir(name, mode, dir_fd=folder)


def make_link(name: str, target: str, *, folder: int, replace: bool = False) -> None:
    """Make a symbolic link to a target with `/` as its separator. With `replace`, the file or link there is removed.

    Windows raises ENOTSUP, and removes nothing, if the user or the file system cannot make links.
    """
    if sys.platform == "win32":
        windows.make_link(name, target, folder, replace=replace)
    else:
        if replace:
            os.unlink(name, dir_fd=folder)
        os.symlink(target, name, dir_fd=folder)


def make_hard_link(name: str, first_name: str, *, folder: int, first_folder: int) -> None:
    """Create `name` as a hard link to the file `first_name` in `first_folder`. Raises EEXIST if it exists."""
    if sys.platform == "win32":
        windows.make_hard_link(name, first_name, folder, first_folder)
    else:
        os.link(first_name, name, src_dir_fd=first_folder, dst_dir_fd=folder, follow_symlinks=False)


def make_special(name: str, kind: int, device: int, *, folder: int, replace: bool = False) -> None:
    """Make a private FIFO, socket or device with the type bits `kind`; `replace` is as for `make_link`.

    Windows raises `NotImplementedError`, and removes nothing.
    """
    if sys.platform == "win32":
        raise NotImplementedError("Windows has no special files.")
    else:
        if replace:
            os.unlink(name, dir_fd=folder)
        os.mknod(name, kind | stat.S_IRUSR | stat.S_IWUSR, device, dir_fd=folder)


def join_device(major: int, minor: int) -> int:
    """Return the number of a device, as `st_rdev` has it. Windows has no device files."""
    if sys.platform == "win32":
        return 0
    else:
        return os.makedev(major, minor)


def open_unnamed(mode: int, *, folder: int) -> int:
    """Open a new file that has no name until `name_unnamed`. Only Linux has them (O_TMPFILE); else ENOTSUP."""
    if sys.platform == "linux":
        return os.open(".", os.O_RDWR | os.O_TMPFILE, mode, dir_fd=folder)
    else:
        raise OSError(errno.ENOTSUP, "Every file needs a name")


def name_unnamed(descriptor: int, name: str, *, folder: int) -> None:
    """Link a temporary file from `open_unnamed` into a folder. Raises EEXIST if the name exists."""
    os.link(f"{_DESCRIPTORS}/{descriptor}", name, dst_dir_fd=folder)


def rename(old: str, new: str, *, folder: int, replace: bool) -> None:
    """Rename a file atomically. With `replace`, also over a read-only file; without it, an existing name raises EEXIST.

    Without `replace`, a crash may leave both names. On Windows, a file that another program holds raises EBUSY.
    """
    if sys.platform == "win32":
        windows.rename(old, new, folder, replace=replace)
    elif replace:
        os.rename(old, new, src_dir_fd=folder, dst_dir_fd=folder)
    else:
        try:
            make_hard_link(new, old, folder=folder, first_folder=folder)
        except OSError as error:
            if error.errno not in _WITHOUT_HARD_LINKS:
                raise
            # Another program may create the name now; that is better than leaving an empty file after a crash.
            if has_name(new, folder=folder):
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), new) from None
            rename(old, new, folder=folder, replace=True)
        else:
            os.unlink(old, dir_fd=folder)


def remove(name: str, *, folder: int, is_folder: bool = False) -> None:
    """Remove a file (even a read-only one), a link or an empty folder.

    Raises ENOTEMPTY for a folder with entries, and on Windows EBUSY for a file that another program holds.
    """
    if sys.platform == "win32":
        windows.remove(name, folder, is_folder=is_folder)
    else:
        (os.rmdir if is_folder else os.unlink)(name, dir_fd=folder)


# --- Setting the time, mode and owner of a file, given by descriptor or path. Symbolic links are not followed.


def set_time(target: int | str, mtime_ns: int) -> None:
    """Set the times of modification and access. Windows keeps multiples of 100 nanoseconds."""
    if sys.platform == "win32":
        windows.set_time(target, mtime_ns)
    else:
        os.utime(target, ns=(mtime_ns, mtime_ns), follow_symlinks=isinstance(target, int))


def set_mode(target: int | str, mode: int) -> None:
    """Set a file's permission bits. Do nothing if that is not permitted or not supported.

    On Windows, a file becomes read-only if its owner may not write, and a folder stays as it is.
    """
    # Some file systems have no permission bits, and those of a symbolic link usually cannot be set.
    with suppress(PermissionError, NotImplementedError):
        if sys.platform == "win32":
            windows.set_read_only(target, is_read_only=not mode & stat.S_IWUSR)
        elif isinstance(target, int):
            os.fchmod(target, mode)
        else:
            os.chmod(target, mode, follow_symlinks=False)  # noqa: PTH101 - creating a Path is slower


def set_owner(target: int | str, user: int, group: int) -> bool:
    """Set the user and the group, except one that is -1; return whether that could be done. Windows never can."""
    if sys.platform == "win32":
        return False
    else:
        try:
            os.chown(target, user, group, follow_symlinks=isinstance(target, int))
        except OSError, OverflowError:
            return False
        return True
