"""The benchmark of real data: how it counts and judges, and that it goes through with a tiny source."""

from __future__ import annotations

import json
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from benchmarks import ground
from benchmarks.real import inputs, sections
from benchmarks.real.__main__ import main
from benchmarks.real.rows import Row, at_most
from benchmarks.real.systems import usage


@pytest.mark.parametrize(
    ("figures", "against", "verdict"),
    [
        ({"capsa": 3.0, "restic": 2.0}, "restic", "met"),
        ({"capsa": 1.0, "restic": 0.5}, "restic", "MISSED"),
        ({"capsa": 3.0, "restic": 2.0}, "", "MISSED"),
        ({"capsa": 1.0}, "restic", "not compared"),
    ],
)
def test_a_goal_is_for_the_ratio_if_the_row_has_one(figures: dict[str, float], against: str, verdict: str) -> None:
    assert str(Row("stored", figures, against, at_most(1.5))).endswith(verdict)


def test_a_database_counts_the_same_before_and_after_a_checkpoint(tmp_path: Path) -> None:
    with closing(sqlite3.connect(index := tmp_path / "index.db", isolation_level=None)) as database:
        database.execute("PRAGMA journal_mode = wal")
        database.execute("CREATE TABLE blocks AS SELECT zeroblob(100000)")
        counted = usage(tmp_path)["index"]
        assert index.stat().st_size < counted
    assert index.stat().st_size == counted


def test_an_insertion_moves_all_that_follows(tmp_path: Path) -> None:
    ground.make_file(path := tmp_path / "file", 2_500_000)
    before = path.read_bytes()
    inputs.insert(path, 7, b"new")
    assert path.read_bytes() == before[:7] + b"new" + before[7:]


@pytest.mark.full
def test_a_tiny_tree_is_measured_and_comes_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in inputs.FOLDERS:
        (folder := tmp_path / "linux" / name).mkdir(parents=True)
        ground.make_file(folder / "main.c", 100_000)
    source = shutil.make_archive(str(tmp_path / "linux"), "xztar", tmp_path, "linux")
    monkeypatch.setattr(sections, "AGE_SECONDS", 0)
    monkeypatch.setattr(ground, "check", lambda folder, needed: None)
    monkeypatch.setattr("signal.signal", lambda number, handler: None)
    main(
        ["tree", "--without-peers", "--json", f"--source={source}", f"--cache={tmp_path}/cache", f"--folder={tmp_path}"]
    )
    _, first, *_, came_back, _ = map(json.loads, capsys.readouterr().out.splitlines())
    assert 0.5 < first["capsa"] < 1
    assert "bit for bit" in came_back["measured"]
