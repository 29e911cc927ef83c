"""Locks end, and are few."""

from __future__ import annotations

import pytest
from wsgidav.dav_error import DAVError

from capsa.faces.dav import locks


def acquire(table, url, principal="a"):
    kinds = {"lock_type": "write", "lock_scope": "exclusive", "lock_depth": "0"}
    return table.acquire(url=url, timeout=None, principal=principal, lock_owner=b"", token_list=[], **kinds)


def test_a_key_has_only_so_many_and_those_that_ended_neither_count_nor_disturb(monkeypatch):
    monkeypatch.setattr(locks, "LOCKS_MAX", 2)
    table = locks.Locks()
    held = [acquire(table, f"/d/{number}") for number in range(2)]
    acquire(table, "/other", "b")
    with pytest.raises(DAVError, match="2 locks"):
        acquire(table, "/d/2")
    held[0]["expire"] = 1
    table.release_under("d")
    table.sweep()
    acquire(table, "/d/2")
    assert [table.has_any(key) for key in ("d/0", "d/1", "d/2", "other")] == [False, False, True, True]
