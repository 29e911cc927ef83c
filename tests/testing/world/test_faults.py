"""A simulated disk errs, lies and lags as it is told to, and no further."""

from __future__ import annotations

import random
from collections.abc import Callable

import apsw
import pytest

from capsa.testing.world.disk import SimDisk, SimFile
from capsa.testing.world.faults import Operation
from capsa.testing.world.sources import SeededEntropy


def disk_with(**files: bytes) -> SimDisk:
    disk = SimDisk(SeededEntropy(1, "disk"))
    for name, content in files.items():
        file = disk.open(f"f/{name}", create=True)
        file.write(0, [content])
        file.sync()
    disk.sync_folder("f")
    return disk


OPERATIONS: list[tuple[Operation, Callable[[SimDisk], object]]] = [
    (Operation.OPEN, lambda disk: disk.open("f/a")),
    (Operation.READ, lambda disk: disk.open("f/a").read(0, 1)),
    (Operation.WRITE, lambda disk: disk.open("f/a").write(0, [b"x"])),
    (Operation.WRITE, lambda disk: disk.open("f/a").truncate(0)),
    (Operation.WRITE, lambda disk: disk.open("f/a").allocate(10_000)),
    (Operation.SYNC, lambda disk: disk.open("f/a").sync()),
    (Operation.FOLDER, lambda disk: disk.open("f/a-new", create=True)),
    (Operation.FOLDER, lambda disk: disk.rename("f/a", "f/c")),
    (Operation.FOLDER, lambda disk: disk.remove("f/a")),
    (Operation.FOLDER, lambda disk: disk.sync_folder("f")),
]


@pytest.mark.parametrize(("operation", "act"), OPERATIONS)
def test_an_operation_fails_once_and_then_goes_well(operation: Operation, act: Callable[[SimDisk], object]) -> None:
    disk = disk_with(a=b"a" * 1000, b=b"b")
    before = disk.contents()
    disk.faults.fail(operation, "f*")
    with pytest.raises(OSError, match="Input/output"):
        act(disk)
    assert disk.contents() == before
    act(disk)


def test_a_failure_waits_for_its_turn_and_its_file() -> None:
    disk = disk_with(a=b"a", b=b"b")
    disk.faults.fail(Operation.READ, "f/b", after=1, count=2)
    outcomes = []
    for name in "abababab":
        file = disk.open(f"f/{name}")
        outcomes.append(b"!" if reading_fails(file) else name.encode())
    assert b"".join(outcomes) == b"aba!a!ab"


def test_a_file_that_may_not_be_opened() -> None:
    disk = disk_with(a=b"a", b=b"b")
    disk.faults.shut("f/a")
    for _ in range(3):
        with pytest.raises(PermissionError):
            disk.open("f/a")
    assert disk.open("f/b").read(0, 1) == b"b"


def test_a_disk_that_may_only_be_read() -> None:
    disk = disk_with(a=b"a")
    database = disk.database("f/db", durable=True)
    database.execute("CREATE TABLE rows (row)")
    database.close()
    before = disk.contents()
    disk.faults.read_only = True
    for operation, act in OPERATIONS:
        if operation in (Operation.WRITE, Operation.FOLDER):
            with pytest.raises(OSError, match="Read-only file system"):
                act(disk)
        else:
            act(disk)
    database = disk.database("f/db", durable=True)
    assert list(database.execute("SELECT * FROM rows")) == []
    with pytest.raises(apsw.Error):
        database.execute("INSERT INTO rows VALUES (1)")
    assert disk.contents() == before


def test_a_phantom_write_is_gone_with_the_cache() -> None:
    disk = disk_with(a=b"old")
    disk.faults.lose_writes("f/a")
    file = disk.open("f/a")
    file.write(0, [b"new"])
    file.sync()
    assert file.read(0, 3) == b"new"
    disk.drop_caches()
    assert file.read(0, 3) == b"old"
    file.write(0, [b"new"])
    file.sync()
    assert disk.crash().content("f/a") == b"new"


@pytest.mark.parametrize(
    ("to", "shift", "found"),
    [("", 3, (b"aaanew", b"bbbbbb")), ("f/b", 0, (b"aaaaaa", b"newbbb")), ("f/b", 4, (b"aaaaaa", b"bbbbnew"))],
)
def test_a_misdirected_write_lands_elsewhere(to: str, shift: int, found: tuple[bytes, bytes]) -> None:
    disk = disk_with(a=b"a" * 6, b=b"b" * 6)
    disk.faults.misdirect("f/a", to=to, shift=shift)
    file = disk.open("f/a")
    file.write(0, [b"new"])
    file.sync()
    assert (disk.content("f/a"), disk.content("f/b")) == (b"newaaa", b"bbbbbb")
    after = disk.crash()
    assert (after.content("f/a"), after.content("f/b")) == found


def test_by_chance_some_fail_and_the_same_in_each_run() -> None:
    failed = []
    for _ in range(2):
        disk = disk_with(a=b"a")
        disk.faults.fail_randomly(random.Random(1), {Operation.READ: 5})
        file = disk.open("f/a")
        failed.append([number for number in range(100) if reading_fails(file)])
        file.write(0, [b"b"])
    assert failed[0] == failed[1]
    assert 5 < len(failed[0]) < 50


def reading_fails(file: SimFile) -> bool:
    try:
        file.read(0, 1)
    except OSError:
        return True
    return False
