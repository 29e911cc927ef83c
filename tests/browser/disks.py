"""The fixture of a backup disk."""

from __future__ import annotations

import tempfile
from pathlib import Path

import pytest


@pytest.fixture
def disk():
    """A folder on another file system than the test's files."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as mounted:
        (folder := Path(mounted, "USB-1")).mkdir()
        yield folder
