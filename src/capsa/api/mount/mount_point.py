"""Prepare a mount point: create it, check that it is empty, and clear a stale mount after a crash."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from capsa.errors import RefusedError, from_os_error
from capsa.platform.machine.fuse import force_unmount
from capsa.platform.machine.mounts import OWN_KIND, read_mounts
from capsa.platform.space import disk_space
from capsa.platform.status import is_directory, path_exists

_DEAD: Final = (errno.ENOTCONN, errno.ECONNABORTED, errno.ENXIO)
"""The error numbers of a stale mount whose process has died. macOS uses `ENXIO`."""


@contextmanager
def mount_point(typed: Path, home: Path) -> Iterator[Path]:
    """Provide the resolved path of an empty mount point, or raise `RefusedError`.

    A missing folder is created, and is removed again afterwards.
    """
    folder = Path(os.path.realpath(typed))
    if folder.is_relative_to(home.resolve()):
        raise RefusedError(f"{typed} is inside capsa's data directory.", "Choose another folder.")
    try:
        _clear_dead(folder)
        if is_new := not path_exists(folder):
            folder.mkdir(0o700)
        elif os.path.ismount(folder):
            raise RefusedError(f"Something is mounted at {typed} already.", "Unmount it, or choose another folder.")
        elif not is_directory(folder) or any(one.name != ".DS_Store" for one in folder.iterdir()):
            raise RefusedError(f"{typed} is not an empty folder.", "Choose an empty folder, or the name of a new one.")
    except OSError as error:
        raise from_os_error(error, f"{typed} cannot be used for a mount") from None
    try:
        yield folder
    finally:
        if is_new:
            with suppress(OSError):
                folder.rmdir()


def _clear_dead(folder: Path) -> None:
    try:
        # The file system itself is queried, because the kernel may answer a `stat` from its cache.
        disk_space(folder)
    except OSError as error:
        kinds = [one.kind for one in read_mounts() if one.point == str(folder)]
        if error.errno in _DEAD and kinds[-1:] in ([], [OWN_KIND]):
            force_unmount(folder)
