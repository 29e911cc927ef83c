from __future__ import annotations

from capsa.api.home.read_ahead import READ_AHEAD_SIZE, ReadAheadBudget

MEGABYTE = 1024 * 1024


def test_open_files_share_memory_however_many_there_are() -> None:
    room = ReadAheadBudget()
    taken = [room.take(16 * MEGABYTE) for _ in range(1000)]
    assert taken[0] == 16 * MEGABYTE
    assert min(taken) > 0
    assert sum(taken) <= READ_AHEAD_SIZE + 1000 * MEGABYTE // 2
    for size in taken:
        room.give(size)
    assert room.take(16 * MEGABYTE) == 16 * MEGABYTE
