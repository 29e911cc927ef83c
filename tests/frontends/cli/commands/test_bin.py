"""`bin` with real processes: what was removed is listed, comes back, or gives its room back."""

from __future__ import annotations

import os
import re
import time
from datetime import datetime
from pathlib import Path

import pytest

from capsa import Client
from capsa.api.results import FailedFile
from capsa.core.text.times import rfc3339
from capsa.node.settings import Timing
from capsa.node.state import old_heads
from capsa.stores.preallocation import PREALLOCATION
from tests.frontends.cli.commands.target_owner import DAY, days
from tests.frontends.cli.inprocess import Capsa, run, run_well
from tests.frontends.cli.networks import Network
from tests.frontends.cli.terminals import AtTerminal

__all__ = ["days"]

MONTH = 30 * 24 * 3600


def write(path: Path, data: bytes) -> str:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)
    return str(path)


def taken(home: Path) -> int:
    """Bytes that the blocks take up on the disk."""
    return sum(path.stat().st_blocks * 512 for path in (home / "store" / "segments").iterdir())


@pytest.mark.steady
def test_what_was_removed_comes_back_on_the_home_and_by_its_cap_elsewhere(network: Network, tmp_path: Path) -> None:
    data = os.urandom(3_000_000)
    [put] = run_well(network.ann, "put", write(tmp_path / "film", data), "--as", "bin/film").documents
    run_well(network.ann, "rm", "bin/film")
    [line] = run_well(network.ann, "bin", "list", "bin/").documents
    assert {"key", "version", "id", "kind", "size", "media_type", "removed", "until", "state"} <= set(line)
    assert (line["key"], line["state"], line["size"]) == ("bin/film", "whole", len(data))
    assert line["removed"].endswith("Z") and line["until"] > line["removed"]
    assert line["blocks"] == {"all": put["blocks"], "here": put["blocks"], "elsewhere": 0}
    assert run(network.ann, "get", "bin/film").code == 3
    [back] = run_well(network.ann, "bin", "restore", "bin/film").documents
    assert back["copies"] == {"durable": 3, "wanted": 3, "offline": 0}
    assert (back["cap"], back["unchanged"], back["new_bytes"]) == (put["cap"], False, 0)
    for home, words in (
        (network.ann, ["bin/film"]),
        (network.home("ben"), ["--cap-file", write(tmp_path / "cap", put["cap"].encode())]),
    ):
        run_well(home, "get", *words, "-o", str(tmp_path / home.name))
        assert (tmp_path / home.name).read_bytes() == data
    assert run_well(network.ann, "bin", "list", "bin/").documents == []
    [again] = run_well(network.ann, "bin", "restore", "bin/film").documents
    assert again["unchanged"] is True
    assert [line["version"] for line in run_well(network.ann, "history", "bin/film").documents] == [2]


@pytest.mark.full
def test_a_folder_comes_back_but_for_what_is_there_again(network: Network, tmp_path: Path) -> None:
    for name in ("a", "b/c", "b/d"):
        write(tmp_path / "attic" / name, name.encode() * 100)
    run_well(network.ann, "put", "-r", str(tmp_path / "attic"))
    run_well(network.ann, "rm", "-r", "attic")
    run_well(network.ann, "put", write(tmp_path / "new", b"new"), "--as", "attic/a")
    told = run_well(network.ann, "bin", "restore", "-r", "attic").documents
    assert [line["key"] for line in told] == ["attic/b/c", "attic/b/d"]
    run_well(network.ann, "get", "attic/a", "-o", str(tmp_path / "a"))
    assert (tmp_path / "a").read_bytes() == b"new"
    refused = run(network.ann, "bin", "restore", "attic/a")
    assert (refused.code, refused.last["error"]["kind"]) == (7, "refused")
    run_well(network.ann, "bin", "restore", "attic/a", "--as", "attic/old", "--version", "1")
    run_well(network.ann, "rm", "-r", "attic")
    moved = run_well(network.ann, "bin", "restore", "-r", "attic", "--as", "wood").documents
    assert [line["key"] for line in moved] == ["wood/a", "wood/b/c", "wood/b/d", "wood/old"]
    assert run(network.ann, "bin", "restore", "-r", "nothing").code == 3
    write(tmp_path / "attic" / "a", b"again")
    run_well(network.ann, "put", "-r", str(tmp_path / "attic"), "--new-version")
    taken_again = run(network.ann, "bin", "restore", "-r", "attic/a")
    assert taken_again.code == 3
    assert "can be restored" in taken_again.last["error"]["message"], "it is in the bin, as the list says"
    assert "--as" in taken_again.last["error"]["hint"]


@pytest.mark.full
def test_emptying_gives_the_disk_back_and_what_others_have_still_comes_back(network: Network, tmp_path: Path) -> None:
    data = os.urandom(48_000_000)
    kept = run_well(network.ann, "status").last["bytes"]  # for other tests
    run_well(network.ann, "put", write(tmp_path / "large", data), "--as", "large")
    assert taken(network.ann) >= len(data)
    run_well(network.ann, "rm", "large")
    emptied = run_well(network.ann, "bin", "empty").last
    assert emptied["blocks"] >= 46 and emptied["bytes"] >= len(data) and emptied["freed"] >= len(data)
    assert taken(network.ann) < kept + PREALLOCATION + 4_000_000
    [line] = run_well(network.ann, "bin", "list", "large").documents
    assert (line["state"], line["blocks"]["here"], line["until"]) == ("whole", 0, None)
    [back] = run_well(network.ann, "bin", "restore", "large").documents
    assert back["new_bytes"] >= len(data)
    run_well(network.ann, "get", "large", "-o", str(tmp_path / "out"))
    assert (tmp_path / "out").read_bytes() == data


@pytest.mark.gate
def test_without_a_node_the_command_empties_the_bin_itself(alone: Capsa, tmp_path: Path) -> None:
    alone("put", write(tmp_path / "large", os.urandom(5_000_000)))
    alone("rm", "large")
    code, [told] = alone("bin", "empty")
    assert (code, told["bytes"] >= 5_000_000) == (0, True)
    assert taken(alone.home) < 500_000
    _, [line] = alone("bin", "list")
    assert line["state"] == "gone"
    code, [lost] = alone("bin", "restore", "large")
    assert (code, lost["error"]["kind"]) == (3, "not_found")
    assert alone("ls") == (0, [])


@pytest.mark.safety
@pytest.mark.steady
def test_bin_empty_at_a_terminal_deletes_nothing_without_confirmation(alone: Capsa, tmp_path: Path) -> None:
    alone("put", write(tmp_path / "a", b"a" * 100_000))
    alone("rm", "a")
    for answer in ("", "n", "yes, but no"):
        with AtTerminal(alone.home, "bin", "empty") as terminal:
            terminal.expect("cannot be undone")
            terminal.expect("[y/N] ")
            assert terminal.echoes()
            terminal.type(answer)
            assert terminal.end() == 7
    assert alone("bin", "list")[1][0]["state"] == "whole"
    with AtTerminal(alone.home, "bin", "empty") as terminal:
        terminal.expect("[y/N] ")
        terminal.type("y")
        assert terminal.end() == 0
        assert "disk space" in terminal.shown
    with AtTerminal(alone.home, "bin", "empty", "--yes") as terminal:
        assert terminal.end() == 0
        assert "undone" not in terminal.shown
        assert "The bin was empty." in terminal.shown


@pytest.mark.full
def test_a_version_can_be_restored_for_30_days_and_no_more_is_promised(alone: Capsa, tmp_path: Path) -> None:
    alone("put", write(tmp_path / "film.mkv", b"a" * 100_000))
    before = int(time.time())
    alone("rm", "film.mkv")
    _, [line] = alone("bin", "list")
    assert before + MONTH <= datetime.fromisoformat(line["until"]).timestamp() <= time.time() + MONTH
    assert Timing().bin >= MONTH, "no node discards it earlier"
    with AtTerminal(alone.home, "bin", "list") as terminal:
        assert terminal.end() == 0
        [shown] = terminal.shown.splitlines()
    assert shown.endswith("  film.mkv") and len(shown) < 80
    assert " 30 days left " in shown or " 29 days left " in shown


@pytest.mark.parametrize(
    "words",
    [
        ["restore"],
        ["restore", ""],
        ["restore", "a", "b", "--as", "c"],
        ["restore", "a", "b", "--version", "1"],
        ["restore", "-r", "a", "--version", "1"],
        ["restore", "a", "--version"],
        ["restore", "a", "--as", "a//b"],
        ["list", "a", "b"],
        ["list", "--yes"],
        ["empty", "a"],
        ["empty", "-r"],
        ["lose"],
        [],
    ],
)
def test_what_makes_no_sense_is_refused(capsa: Capsa, words: list[str]) -> None:
    code, [told] = capsa("bin", *words)
    assert (code, told["error"]["kind"]) == (2, "usage")


@pytest.mark.safety
def test_bin_empty_spares_removed_content_that_a_snapshot_or_another_file_needs(alone: Capsa, tmp_path: Path) -> None:
    contents = {name: os.urandom(5_000_000) for name in ("in-snapshot", "copied", "unneeded")}
    for name, content in contents.items():
        run_well(alone.home, "put", write(tmp_path / name, content), "--as", f"{name}/file", "--copies", "0")
    alone("snapshot", "in-snapshot", "--name", "kept")
    run_well(alone.home, "cp", "copied/file", "copy")
    run_well(alone.home, "rm", "-r", *contents)

    assert run_well(alone.home, "bin", "empty", "--yes").last["bytes"] >= len(contents["unneeded"])

    run_well(alone.home, "get", "in-snapshot/file", "--at", "kept", "-o", str(tmp_path / "from snapshot"))
    run_well(alone.home, "get", "copy", "-o", str(tmp_path / "from copy"))
    assert (tmp_path / "from snapshot").read_bytes() == contents["in-snapshot"]
    assert (tmp_path / "from copy").read_bytes() == contents["copied"]


@pytest.mark.safety
def test_the_bin_is_not_emptied_while_a_segment_file_cannot_be_read(alone: Capsa, tmp_path: Path) -> None:
    run(alone.home, "put", write(tmp_path / "film", os.urandom(100_000)))
    run_well(alone.home, "rm", "film")
    # A folder in the place of a file cannot be read even by root.
    segment = max(alone.home.glob("store/segments/*"))
    (unreadable := segment.with_stem(f"{int(segment.stem) + 1:0{len(segment.stem)}}")).mkdir()
    refused = run(alone.home, "bin", "empty", "--yes")
    assert (refused.code, unreadable.name in refused.last["error"]["message"]) == (7, True)
    assert [line["state"] for line in run_well(alone.home, "bin", "list").documents] == ["whole"]
    unreadable.rmdir()
    assert run_well(alone.home, "bin", "empty", "--yes").last["blocks"] > 0


@pytest.fixture
def dropped_time(alone, tmp_path, monkeypatch, days):
    """A time at which two files were stored, although the history only had room for the first."""
    run(alone.home, "put", write(tmp_path / "early", b"early"))
    days(1)
    monkeypatch.setattr(old_heads, "OLD_HEADS_SIZE_MAX", 1024)
    run(alone.home, "put", write(tmp_path / "late", b"late"))
    days(2)
    run_well(alone.home, "rm", "early", "late")
    return rfc3339(time.time() + 2 * DAY)


@pytest.mark.full
def test_a_program_that_restores_a_time_whose_history_was_dropped_gets_a_failure(alone, dropped_time):
    with Client(alone.home) as client:
        [failure] = [one for one in client.restore_at(dropped_time) if isinstance(one, FailedFile)]
    assert "history of your catalog was full" in failure.error.message


@pytest.mark.safety
def test_restoring_a_time_whose_history_was_dropped_fails_and_names_a_time_that_works(alone, dropped_time):
    failed = run(alone.home, "bin", "restore", "--at", dropped_time)
    assert failed.code == 1
    [certain] = re.findall(r"--at ([^' ]+)", failed.stderr)
    run(alone.home, "rm", "early")
    assert run(alone.home, "bin", "restore", "--at", certain).code == 4, "restored, but with too few copies"
    assert [line["key"] for line in run_well(alone.home, "ls").documents] == ["early"]
