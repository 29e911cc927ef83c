"""Take parity out of the tests that damage or fill a target in order to see a loss or a full disk."""

from __future__ import annotations

from pathlib import PurePath

from capsa.core.bucket.objects import OBJECTS
from capsa.core.targets.layout import SIDECARS, SPARES, STATES

_FOLDERS = {OBJECTS: SIDECARS, STATES: SPARES}


def is_parity(path):
    return PurePath(path).parent.name in _FOLDERS.values()


def parity_file_of(path):
    """Return where the sidecar or the spare of a file would be; None if such a file has neither."""
    folder = _FOLDERS.get(path.parent.name)
    return folder and path.parent.with_name(folder) / path.name


def remove_parity(path):
    """Delete the parity of a real file, so that any damage to the file is a loss."""
    if parity := parity_file_of(path):
        parity.unlink(missing_ok=True)


def size_without_parity(drive):
    """Return the quota at which a simulated drive is full even after its parity has given way."""
    return sum(len(data) for name, data in drive.objects.items() if not is_parity(name))
