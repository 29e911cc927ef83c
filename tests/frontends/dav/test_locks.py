"""Locks end, and are few."""

from __future__ import annotations

import pytest

from capsa.frontends.dav import locks
from capsa.frontends.dav.locks import Lock
from capsa.frontends.dav.requests import DavError
from capsa.testing.world.sources import SeededEntropy


def test_a_key_has_only_so_many_and_those_that_ended_neither_count_nor_disturb(monkeypatch):
    monkeypatch.setattr(locks, "LOCKS_MAX", 2)
    now = 0
    table = locks.Locks(lambda: now, SeededEntropy(0, "locks"))
    for path, principal, seconds in (("d/0", "a", 5), ("d/1", "a", 0), ("other", "b", 0)):
        table.acquire(Lock(path, principal), seconds)
    with pytest.raises(DavError, match="2 locks"):
        table.acquire(Lock("d/2", "a"), 0)
    now = 5
    table.acquire(Lock("d/0", "a"), 0)
    table.release_under("d")
    table.acquire(Lock("d/2", "a"), 0)
    assert [bool(table.covering(path)) for path in ("d/0", "d/1", "d/2", "other")] == [False, False, True, True]
    now += locks.SECONDS_MAX
    assert not table.covering("d/2")
