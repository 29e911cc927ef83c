"""What the big tests share."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.loopback import loopback_alone


@pytest.fixture
def room(tmp_path: Path) -> Iterator[Path]:
    """A folder that is gone afterwards: pytest would keep its gigabytes."""
    yield tmp_path
    shutil.rmtree(tmp_path)


SMALL_DISK_SIZE = 64 * 1024 * 1024


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of its own, of `SMALL_DISK_SIZE`, in memory; mounting it needs root."""
    place = tmp_path / "disk"
    place.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={SMALL_DISK_SIZE}", "tmpfs", str(place)], check=True)
    try:
        yield place
    finally:
        subprocess.run(["umount", "--lazy", str(place)], check=True)


@pytest.fixture
def own_loopback() -> Iterator[None]:
    """A loopback device on which only this test and its processes send; making it needs root."""
    with loopback_alone():
        yield


@pytest.fixture(scope="module")
def shared_loopback() -> Iterator[None]:
    """The same for all tests of a module: a library's threads stay in the network in which it started them."""
    with loopback_alone():
        yield
