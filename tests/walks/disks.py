"""USB disks for the machines of a walk: folders on another file system, which a machine sees under `/media`."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.walks.machines import Machine


@contextmanager
def disks(*names: str) -> Iterator[Path]:
    """A folder with an empty disk of each name. It is in memory, so capsa does not take it for a machine's own disk."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        for name in names:
            Path(folder, name).mkdir()
        yield Path(folder)


def plug_in(machine: Machine, media: Path) -> Machine:
    """Let all later commands of a machine of `tests.walks.lan` find these disks, each in its own mount namespace."""
    mount = 'mount --bind "$0" /media && exec "$@"'
    machine.within = (*machine.within, "unshare", "--mount", "sh", "-c", mount, str(media))
    return machine
