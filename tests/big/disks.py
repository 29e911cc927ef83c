"""Real file systems of a chosen size and kind."""

from __future__ import annotations

import os
import subprocess
from contextlib import contextmanager

MB = 1_000_000
USER = 54321


@contextmanager
def mounted(place, *how):
    place.mkdir()
    subprocess.run(["mount", *how, place], check=True)
    try:
        yield place
    finally:
        subprocess.run(["umount", "--lazy", place], check=True)


def free(disk):
    found = os.statvfs(disk)
    return found.f_bavail * found.f_frsize


def compare(one, other):
    subprocess.run(["diff", "-r", one, other], check=True)
