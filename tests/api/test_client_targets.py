"""Targets, as a program uses them."""

from __future__ import annotations

import pytest

import capsa
from capsa.errors import NotFoundError, UsageError


@pytest.mark.gate
def test_a_target_is_added_filled_removed_and_recovered_from(tmp_path):
    made, copied = capsa.create_home(tmp_path / "ann", copies=0), []
    (disk := tmp_path / "disk").mkdir()
    with capsa.Client(tmp_path / "ann") as home:
        home.write("note", b"hello")
        with pytest.raises(UsageError):
            home.add_target(disk, region="north")
        added = home.add_target(disk, name="USB-1", bin_days=7)
        assert (added.new, added.target.current, added.target.bin_days) == (True, False, 7)
        [update] = home.sync_targets(progress=copied.append)
        assert update.state == "current" and sum(copied) == update.copied > 0
        assert [(one.name, one.current) for one in home.targets()] == [("USB-1", True)]

        drawer = disk.rename(tmp_path / "drawer")
        assert [one.state for one in home.sync_targets("USB-1", check=True)] == ["absent"]
        assert home.remove_target("USB-1").id == added.target.id
        assert home.targets() == []
        with pytest.raises(NotFoundError):
            home.sync_targets("USB-1")
    capsa.recover(made.phrase, home=tmp_path / "new", source=drawer)
    with capsa.Client(tmp_path / "new") as home:
        assert home.read("note") == b"hello"
