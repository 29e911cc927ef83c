"""What the rules say may be found after a power failure, and what they can never find."""

from __future__ import annotations

import random
from collections import defaultdict

from capsa.testing.world.crashes import RULES, random_crash_state, states
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.disk_state import DiskState
from capsa.testing.world.sources import SeededEntropy


def a_disk() -> SimDisk:
    disk = SimDisk(SeededEntropy(1, "disk"))
    file = disk.open("f/a", create=True)
    file.write(0, [b"." * 2048])
    file.sync()
    disk.sync_folder("f")
    return disk


def found_by_rule(disk_state: DiskState, name: str = "f/a") -> dict[str, set[bytes | None]]:
    found: dict[str, set[bytes | None]] = defaultdict(set)
    for rule, files in states(disk_state, random.Random(0)):
        content = files.content(files.names[name]) if name in files.names else None
        found[rule].add(None if content is None else content.read(0, len(content)))
    return found


def sectors(content: bytes | None) -> str:
    """The first byte of each sector."""
    assert content is not None
    return content[::512].decode()


def test_writes_are_kept_and_lost_in_any_order() -> None:
    disk = a_disk()
    file = disk.open("f/a")
    for number, letter in enumerate(b"xyz"):
        file.write(512 * number, [bytes([letter]) * 512])
    found = found_by_rule(disk.disk_state)
    assert {sectors(one) for one in found["all lost"]} == {"...."}
    assert {sectors(one) for one in found["all kept"]} == {"xyz."}
    assert {sectors(one) for one in found["one kept alone"]} == {"x...", ".y..", "..z."}
    assert {sectors(one) for one in found["one lost alone"]} == {".yz.", "x.z.", "xy.."}
    assert len(found["some"]) > 3


def test_of_overlapping_writes_either_may_be_lost() -> None:
    disk = a_disk()
    file = disk.open("f/a")
    file.write(0, [b"x" * 1024])
    file.write(512, [b"y" * 1024])
    assert {sectors(one) for one in found_by_rule(disk.disk_state)["one kept alone"]} == {"xx..", ".yy."}


def test_writes_are_torn_between_sectors() -> None:
    disk = a_disk()
    disk.open("f/a").write(0, [b"x" * 2048])
    torn = {sectors(one) for one in found_by_rule(disk.disk_state)["one torn"]}
    assert torn == {"..xx", "xx..", "xx.x", "...."}


def test_a_file_may_have_grown_and_not_been_filled() -> None:
    disk = a_disk()
    disk.open("f/a").write(2048, [b"x" * 100])
    assert {one[2048:] for one in found_by_rule(disk.disk_state)["one torn"] if one} == {b"", bytes(100)}


def test_cutting_and_allocating_may_be_lost() -> None:
    disk = a_disk()
    file = disk.open("f/a")
    file.truncate(512)
    file.allocate(1024)
    found = found_by_rule(disk.disk_state)
    assert found["all kept"] == {b"." * 512 + bytes(512)}
    assert found["one kept alone"] == {b"." * 512, b"." * 2048}, "allocating never cuts"


def test_folder_entries_and_contents_are_kept_apart() -> None:
    disk = a_disk()
    disk.open("f/b", create=True).write(0, [b"x" * 512])
    found = found_by_rule(disk.disk_state, "f/b")
    assert found["entries without contents"] == {b"", bytes(512)}
    assert found["contents without entries"] == {None}
    assert found["all kept"] == {b"x" * 512}


def test_a_rename_happens_or_does_not() -> None:
    disk = a_disk()
    disk.rename("f/a", "f/b")
    names = {tuple(sorted(files.names)) for _, files in states(disk.disk_state, random.Random(0))}
    assert names == {("f/a",), ("f/b",)}


def test_what_was_synced_is_in_every_state() -> None:
    disk = a_disk()
    file = disk.open("f/a")
    file.write(0, [b"x" * 512])
    file.sync()
    file.write(512, [b"y" * 512])
    for rule, contents in found_by_rule(disk.disk_state).items():
        for one in contents:
            assert sectors(one)[0] == "x" and sectors(one)[2:] == "..", rule


def test_looking_at_states_changes_nothing() -> None:
    disk = a_disk()
    disk.open("f/a").write(0, [b"x" * 2048])
    first = [(rule, files.digest()) for rule, files in states(disk.disk_state, random.Random(0))]
    for _, files in states(disk.disk_state, random.Random(0)):
        disk.after(files).open("f/a").write(0, [b"z" * 4096])
    assert [(rule, files.digest()) for rule, files in states(disk.disk_state, random.Random(0))] == first
    assert {rule for rule, _ in first} == set(RULES)


def test_a_history_knows_every_step() -> None:
    disk = a_disk()
    history = disk.record()
    begun = disk.steps
    file = disk.open("f/a")
    file.write(0, [b"x" * 512])
    file.write(512, [b"y" * 512])
    file.sync()
    file.write(1024, [b"z" * 512])
    moments = [
        (
            step and step - begun,
            sorted(sectors(one) for one in found_by_rule(disk_state)["all lost"]),
            len(disk_state.pending),
        )
        for step, disk_state in history.moments()
    ]
    assert moments == [(0, ["...."], 0), (1, ["...."], 1), (2, ["...."], 2), (3, ["xy.."], 0), (4, ["xy.."], 1)]


def test_a_database_that_is_not_durable_may_lose_several_transactions() -> None:
    disk = SimDisk(SeededEntropy(1, "disk"))
    database = disk.database("f/db", durable=False)
    database.execute("CREATE TABLE rows (row)")
    database.wal_checkpoint()
    for row in range(3):
        database.execute("INSERT INTO rows VALUES (?)", (row,))
    counts = set()
    for seed in range(60):
        after = disk.after(random_crash_state(disk.disk_state, random.Random(seed))).database("f/db", durable=False)
        (count,) = after.execute("SELECT count(*) FROM rows").fetchone() or (None,)
        assert list(after.execute("SELECT row FROM rows")) == [(row,) for row in range(int(str(count)))]
        counts.add(count)
    assert counts == {0, 1, 2, 3}
    database.close()
    for seed in range(20):
        after = disk.after(random_crash_state(disk.disk_state, random.Random(seed))).database("f/db", durable=False)
        assert list(after.execute("SELECT count(*) FROM rows")) == [(3,)]


def test_after_a_kill_all_is_seen_and_what_was_not_synced_is_so_still() -> None:
    disk = a_disk()
    disk.open("f/a").write(0, [b"x" * 512])
    disk.open("f/b", create=True).write(0, [b"y" * 512])
    next_process = disk.resumed(disk.disk_state)
    assert next_process.contents() == disk.contents()
    next_process.open("f/a").sync()
    lost = next(files for rule, files in states(next_process.disk_state, random.Random(0)) if rule == "all lost")
    assert {name: content[:1] for name, content in next_process.after(lost).contents().items()} == {"f/a": b"x"}
