"""The real disk: what was acknowledged has been synced, with the folders it lies in."""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

import apsw
import pytest

from capsa.errors import DiskError
from capsa.platform.durable_files import read_at
from capsa.stores.disk import SystemDisk
from capsa.testing.store_cast import claim_id, claim_part, make_blocks, release_of, running
from tests.stores.rigs import SEGMENT_SIZE, InlineWorkers, SegmentRig

FULL, NORMAL = 2, 1
"""Values of SQLite's pragma `synchronous`: each commit is synced; only checkpoints are."""


class DiskState:
    """What would be left if the power failed now: each file and folder as it was when it was last synced."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self._root = root
        self._files: dict[int, bytes] = {}
        self._folders: dict[int, list[str]] = {}
        if sys.platform == "win32":
            from capsa.platform.windows import durable_files as windows

            monkeypatch.setattr(windows, "sync", self._noted(windows.sync))
        elif sys.platform == "darwin":
            import fcntl

            control: Callable[..., object] = fcntl.fcntl

            def fcntl_noted(descriptor: int, command: int, *more: int) -> object:
                if command == fcntl.F_FULLFSYNC:
                    self._note(descriptor)
                return control(descriptor, command, *more)

            monkeypatch.setattr(fcntl, "fcntl", fcntl_noted)
        else:
            monkeypatch.setattr(os, "fdatasync", self._noted(os.fdatasync))
        monkeypatch.setattr(os, "fsync", self._noted(os.fsync))

    def has(self, path: Path) -> bool:
        """Whether it would be found, with all that is in the file."""
        found = path.name in self._folders.get(path.parent.stat().st_ino, [])
        return found and (path.is_dir() or self._files.get(path.stat().st_ino) == path.read_bytes())

    def _noted(self, sync: Callable[[int], None]) -> Callable[[int], None]:
        def noted(descriptor: int) -> None:
            sync(descriptor)
            self._note(descriptor)

        return noted

    def _note(self, descriptor: int) -> None:
        facts = os.fstat(descriptor)
        if stat.S_ISDIR(facts.st_mode):
            self._folders[facts.st_ino] = [path.name for path in self._path_of(facts).iterdir()]
        else:
            self._files[facts.st_ino] = read_at(descriptor, 0, facts.st_size)

    def _path_of(self, facts: os.stat_result) -> Path:
        return next(path for path in (self._root, *self._root.rglob("*")) if os.path.samestat(path.stat(), facts))


async def test_what_was_acknowledged_is_synced_with_its_folders(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk_state, segments = DiskState(tmp_path, monkeypatch), tmp_path / "store" / "segments"
    blocks = make_blocks(100, SEGMENT_SIZE, 200)
    async with running(SegmentRig(SystemDisk(tmp_path), InlineWorkers()).make()) as store:
        for write in (
            *(partial(store.put, claim_id(1), [block]) for block in blocks),
            partial(store.claim, claim_part(claim_id(1), blocks)),
            partial(store.release, release_of(claim_id(1))),
        ):
            await write()
            files = list(segments.iterdir())
            assert files
            assert not [path.name for path in (segments.parent, segments, *files) if not disk_state.has(path)]
    assert len(files) > 1, "a new file is a new entry of the folder"


@pytest.mark.parametrize(("durable", "synchronous"), [(True, FULL), (False, NORMAL)])
def test_a_database_syncs_what_it_must(tmp_path: Path, durable: bool, synchronous: int) -> None:
    connection = SystemDisk(tmp_path).database("some.db", durable=durable)
    try:
        assert connection.pragma("synchronous") == synchronous
        assert connection.pragma("journal_mode") == "wal", "where NORMAL loses the newest commits at most"
    finally:
        connection.close()


def test_a_database_compiles_a_statement_once_for_all_its_parameters(tmp_path: Path) -> None:
    compiled = []
    with closing(SystemDisk(tmp_path).database("some.db", durable=False)) as connection:
        connection.execute("CREATE TABLE numbers(number INTEGER PRIMARY KEY)")
        connection.authorizer = lambda action, *names: compiled.append(action) or apsw.SQLITE_OK
        for limit in (1, 2, 3):
            connection.execute("SELECT number FROM numbers LIMIT ?", (limit,)).fetchall()
    assert compiled.count(apsw.SQLITE_SELECT) == 1


def test_a_database_reaches_the_platter_on_macos(tmp_path: Path) -> None:
    """`fullfsync` is for all that is synced, `checkpoint_fullfsync` for checkpoints; elsewhere they mean nothing."""
    for durable in (True, False):
        connection = SystemDisk(tmp_path).database("some.db", durable=durable)
        try:
            assert (connection.pragma("fullfsync"), connection.pragma("checkpoint_fullfsync")) == (durable, True)
        finally:
            connection.close()


@pytest.mark.parametrize("shared", [True, False])
def test_a_file_system_that_maps_no_files_is_not_called_a_failing_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, shared: bool
) -> None:
    """As FUSE without a cache: SQLite says "disk I/O error"."""

    class Refusing:
        def __init__(self, path: str) -> None: ...

        def set_busy_timeout(self, milliseconds: int) -> None: ...

        def config(self, option: int, value: int) -> None: ...

        def close(self) -> None: ...

        def pragma(self, name: str, value: object = None) -> None:
            if name == "user_version":
                error = apsw.IOError("disk I/O error")
                vars(error)["extendedresult"] = apsw.SQLITE_IOERR_READ if shared else apsw.SQLITE_IOERR_SHMMAP
                raise error

    monkeypatch.setattr(apsw, "Connection", Refusing)
    with pytest.raises(apsw.IOError if shared else DiskError, match="disk I/O" if shared else "cannot map"):
        SystemDisk(tmp_path).database("some.db", durable=True)
