"""`find` in a real home: what is there, what was, and until when it can be had."""

from __future__ import annotations

import asyncio
import os
import shutil
from pathlib import Path

import pytest

from tests.frontends.cli.commands.snapshots import take
from tests.frontends.cli.inprocess import Capsa, run


def store(capsa: Capsa, folder: Path, **files: str) -> None:
    for name, content in files.items():
        path = folder / name.replace("__", ".")
        path.write_text(content)
        assert capsa("put", str(path), "--as", f"letters/{path.name}", "--new-version")[0] in (0, 4)


def found(capsa: Capsa, *words: str) -> list[tuple[str, str]]:
    code, lines = capsa("find", *words)
    assert code == 0
    return [(line["key"], line["state"]) for line in lines]


@pytest.mark.gate
def test_files_are_found_by_name_and_what_became_of_them_is_told(alone: Capsa, tmp_path: Path) -> None:
    store(alone, tmp_path, Anna__txt="dear Anna", ben__txt="dear Ben")
    assert found(alone, "anna") == [("letters/Anna.txt", "current")]
    store(alone, tmp_path, Anna__txt="dearest Anna", carl__txt="dear Carl")
    assert alone("rm", "letters/ben.txt")[0] == 0
    assert found(alone, "*.txt") == [
        ("letters/Anna.txt", "current"),
        ("letters/ben.txt", "bin"),
        ("letters/carl.txt", "current"),
    ]
    assert found(alone, "Anna", "--all") == [("letters/Anna.txt", "current"), ("letters/Anna.txt", "older")]
    assert found(alone, "letters") == [("letters/", "current")]
    assert found(alone, "ANNA") == []
    [line] = alone("find", "--deleted")[1]
    assert line["until"].endswith("Z") and line["cap"].startswith("capsa-cap:") and line["copies"] is None
    shutil.rmtree(alone.home / "names")
    assert found(alone, "--deleted") == [("letters/ben.txt", "bin")]
    assert alone("bin", "empty", "--yes")[0] == 0
    assert found(alone, "--deleted") == [("letters/ben.txt", "gone")]


@pytest.mark.gate
def test_locked_keys_open_no_index(capsa: Capsa, tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("correct horse")
    opened = ("--passphrase-file", str(tmp_path / "secret"))
    assert capsa("init", *opened)[0] == 0
    assert capsa("find", "x", *opened) == (0, [])
    assert run(capsa.home, "find", "x").code == 9


@pytest.mark.gate
def test_mistakes_are_named(alone: Capsa) -> None:
    for words in (("--newer", "soon"), ("--larger", "much"), ("[b-a]*",), ("--prefix", "a//b"), ("--all", "--deleted")):
        assert alone("find", *words)[0] == 2


@pytest.mark.gate
def test_what_a_snapshot_shows_is_found_though_it_was_removed(alone: Capsa, tmp_path: Path) -> None:
    store(alone, tmp_path, Anna__txt="dear Anna", ben__txt="dear Ben")
    asyncio.run(take(alone.home, "letters", "Christmas"))
    store(alone, tmp_path, Anna__txt="dearest Anna", carl__txt="dear Carl")
    assert alone("rm", "letters/ben.txt")[0] == 0
    [line] = alone("find", "--deleted")[1]
    assert (line["key"], line["state"], line["snapshot"], line["until"]) == (
        *("letters/ben.txt", "snapshot", "Christmas"),
        None,
    )
    at = ("--at", "christmas", "--prefix", "letters/")
    assert found(alone, "*.txt", *at) == [("letters/Anna.txt", "older"), ("letters/ben.txt", "snapshot")]
    assert alone("find", "--at", "Easter")[0] == 3


@pytest.mark.gate
def test_a_snapshot_without_a_name_is_told_by_its_time(alone: Capsa, tmp_path: Path) -> None:
    store(alone, tmp_path, Anna__txt="dear Anna")
    asyncio.run(take(alone.home, "letters", ""))
    assert alone("rm", "letters/Anna.txt")[0] == 0
    [line] = alone("find", "--deleted")[1]
    assert found(alone, "*.txt", "--at", line["snapshot"]) == [("letters/Anna.txt", "snapshot")]


@pytest.mark.parametrize("pattern", ["", "letter"])
def test_a_file_dated_midnight_belongs_to_the_day_that_begins(alone, tmp_path, pattern):
    (letter := tmp_path / "letter").touch()
    os.utime(letter, (1588636800, 1588636800))
    assert alone("put", str(letter), "--as", "letter", "--copies", "0")[0] == 0
    assert found(alone, pattern, "--newer", "2020-05-05 UTC") == [("letter", "current")]
    assert found(alone, pattern, "--older", "2020-05-05 UTC") == []
