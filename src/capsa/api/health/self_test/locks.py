"""Self-test checks for locks on files and folders."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from io import FileIO
from pathlib import Path

from capsa.api.health.self_test.assertions import raises
from capsa.platform.files import open_file
from capsa.platform.locks import FOLDER_LOCK_FILE, folder_locked, is_locked, lock_file


def opened(path: Path) -> FileIO:
    return FileIO(open_file(path, os.O_RDWR | os.O_CREAT), "r+")


def check_a_lock_lasts_until_the_last_duplicate_is_closed(place: Path) -> None:
    assert not is_locked(place / "lock")
    with opened(place / "lock") as file:
        lock_file(file.fileno())
        duplicate = os.dup(file.fileno())
    assert is_locked(place / "lock")
    os.close(duplicate)
    assert not is_locked(place / "lock")


def check_others_can_read_and_write_a_locked_file(place: Path) -> None:
    with opened(place / "lock") as file:
        lock_file(file.fileno())
        (place / "lock").write_bytes(b"note")
        assert (place / "lock").read_bytes() == b"note"


def check_a_locked_folder_is_refused_until_it_is_released(place: Path) -> None:
    with folder_locked(place), raises(BlockingIOError), folder_locked(place, wait=False):
        pass
    with folder_locked(place, wait=False):
        assert {path.name for path in place.iterdir()} <= {FOLDER_LOCK_FILE}
    with raises(FileNotFoundError), folder_locked(place / "missing"):
        pass


def check_those_who_wait_for_a_folder_take_turns(place: Path) -> None:
    counter = place / "counter"
    counter.write_text("0")

    def count(_: int) -> None:
        with folder_locked(place):
            counter.write_text(str(int(counter.read_text()) + 1))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(count, range(40)))
    assert counter.read_text() == "40"
