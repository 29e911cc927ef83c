from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from capsa.api import FailedFile, KeepRules
from capsa.errors import NotFoundError, UsageError


@pytest.mark.gate
def test_a_folder_is_read_compared_and_brought_back_as_a_snapshot_shows_it(tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "ann", copies=0)
    with capsa.Client(tmp_path / "ann") as home:
        for path, text in (("notes/a", b"one"), ("notes/b", b"gone"), ("notes/c", b"same"), ("film", b"x")):
            home.write(path, text)
        made = home.snapshot("notes", "before the holidays")
        assert (made.files, made.size, made.prefix, made.complete) == (3, 11, "notes", True)
        home.write("notes/a", b"longer", new_version=True)
        home.remove("notes/b")
        home.write("notes/d", b"later")
        when = made.created
        assert [file.key for file in home.ls("notes/", at=when)] == ["notes/a", "notes/b", "notes/c"]
        assert home.read("notes/a", at=made.name) == b"one"
        assert home.info("notes/b", at="latest").size == 4
        assert home.open("notes/b", at=when).read() == b"gone"
        assert home.read(home.share("notes/a", at=when)) == b"one"
        assert home.get("notes/b", tmp_path / "b", at=when).size == 4
        fetched = list(home.get_folder("notes", tmp_path / "then", at=when))
        assert not [one for one in fetched if isinstance(one, FailedFile)]
        assert (tmp_path / "then/notes/a").read_bytes() == b"one"
        changes = [(one.key, one.what) for one in home.diff(when, "now", "notes/")]
        assert changes == [("notes/a", "changed"), ("notes/b", "removed"), ("notes/d", "added")]
        assert [one.key for one in home.diff(when, "now", "notes/", start_after="notes/a")] == ["notes/b", "notes/d"]

        assert [one.key for one in home.bring_back("notes", when)] == ["notes/a", "notes/b"]
        assert {file.key: home.read(file.key) for file in home.ls("notes/")} == {
            "notes/a": b"one",
            "notes/b": b"gone",
            "notes/c": b"same",
            "notes/d": b"later",
        }
        assert len(home.history("notes/a")) == 3
        assert home.bring_back("notes/a", when) == []
        with pytest.raises(NotFoundError, match="was not stored then"):
            home.bring_back("notes/d", when)
        with pytest.raises(NotFoundError, match="No snapshot contains film"):
            home.read("film", at=when)
        with pytest.raises(UsageError, match="selects a version"):
            home.read("notes/a", version=1, at=when)


@pytest.mark.gate
def test_snapshots_are_listed_and_forgotten(tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "ann", copies=0)
    with capsa.Client(tmp_path / "ann") as home:
        home.write("a", b"1")
        first, second, third = home.snapshot(), home.snapshot(name="second"), home.snapshot()
        assert home.snapshots() == [first, second, third]
        assert home.forget_snapshots(keep=KeepRules(last=1), preview=True) == [first]
        assert home.forget_snapshots(first.id) == [first]
        assert home.snapshots() == [second, third]
        with pytest.raises(NotFoundError, match="There is no snapshot"):
            home.forget_snapshots(first)
        with pytest.raises(UsageError, match="No snapshots were chosen"):
            home.forget_snapshots()
        assert home.read("a", at="second") == b"1"
        assert home.forget_snapshots(second.id) == [second]
