"""`du` in a real home: sums by folder, and what could be freed."""

from __future__ import annotations

import asyncio
import random
from pathlib import Path

import pytest

from tests.frontends.cli.commands.snapshots import take
from tests.frontends.cli.inprocess import Capsa


@pytest.mark.gate
def test_folders_are_added_up_the_largest_first(alone: Capsa, tmp_path: Path) -> None:
    sizes = {"small/a": 10, "large/deep/a": 1000, "large/b": 3000, "large/gone": 500, "large-too": 7}
    for path, size in sizes.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_bytes(b"x" * size)
    folders = [str(tmp_path / name) for name in ("small", "large", "large-too")]
    assert alone("put", "-r", *folders)[0] in (0, 4)
    assert alone("put", str(tmp_path / "large/b"), "--as", "large/deep/a", "--new-version")[0] in (0, 4)
    asyncio.run(take(alone.home, "", "before"))
    asyncio.run(take(alone.home, "large", "again"))
    assert alone("rm", "large/gone")[0] == 0

    large = {"key": "large/", "files": 2, "versions": 3, "size": 6000, "older": 1000, "snapshots": 500}
    small = {"key": "small/", "files": 1, "versions": 1, "size": 10, "older": 0, "snapshots": 0}
    [whole] = alone("du")[1]
    assert (whole["files"], whole["size"], whole["older"], whole["snapshots"]) == (4, 6017, 1000, 500)
    assert whole["here"] == alone("balance")[1][0]["here"] > 4517
    assert alone("du", "large")[1][0]["here"] == 4000  # equal files once
    assert whole["folders"] == [large, small]
    [part] = alone("du", "large", "--depth", "2")[1]
    assert {path: part[path] for path in large} == large
    assert [(folder["key"], folder["size"]) for folder in part["folders"]] == [("large/deep/", 3000)]
    assert alone("du", "large/b")[1][0]["size"] == 3000
    assert alone("du", "nothing")[0] == 3


@pytest.mark.gate
def test_emptying_the_bin_is_said_to_free_what_was_just_removed(alone: Capsa, tmp_path: Path) -> None:
    (film := tmp_path / "film").write_bytes(random.Random(0).randbytes(300_000))
    assert alone("put", str(film))[0] in (0, 4)
    assert alone("rm", "film")[0] == 0
    [usage] = alone("du")[1]
    assert usage["binned"] == usage["removed"] >= 300_000
    assert alone("status")[1][0]["bin"]["bytes"] == usage["binned"]
    assert alone("bin", "empty", "--yes")[1][0]["bytes"] == usage["binned"]
