"""A folder as it was: snapshots made, listed, looked at, compared and forgotten with real processes."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots import forget
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.errors import UnreachableError
from capsa.frontends.cli.commands.snapshots import disambiguate_names
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network


def put(network: Network, folder: Path, files: dict[str, str]) -> None:
    """Store a folder that holds exactly these files."""
    folder.mkdir(exist_ok=True)
    for name, text in files.items():
        (folder / name).write_text(text)
    run_well(network.ann, "put", "-r", str(folder), "--new-version")


@pytest.mark.steady
def test_a_folder_is_had_as_it_was(network: Network, tmp_path: Path) -> None:
    put(network, tmp_path / "days", {"changed": "monday", "removed": "monday", "same": "monday"})
    run_well(network.ann, "put", "-r", str(tmp_path / "days"), "--snapshot", "--dry-run")
    assert not run_well(network.ann, "snapshots", "days").documents
    [made] = run_well(network.ann, "snapshot", "days", "--name", "Monday night").documents
    told = [made[name] for name in ("name", "prefix", "files", "bytes", "complete")]
    assert told == ["Monday night", "days", 3, 18, True]
    put(network, tmp_path / "days", {"changed": "tuesday", "added": "tuesday"})
    run_well(network.ann, "rm", "days/removed")

    listed = run_well(network.ann, "ls", "days/", "--at", "Monday night")
    assert [line["key"] for line in listed.documents] == ["days/changed", "days/removed", "days/same"]
    assert "As it was in the snapshot 'Monday night' of " in listed.stderr
    assert (
        run_well(network.ann, "ls", "days/", "--at", "now").documents == run_well(network.ann, "ls", "days/").documents
    )
    for name, at in (("changed", "monday night"), ("removed", "today")):
        run_well(network.ann, "get", f"days/{name}", "--at", at, "-o", str(tmp_path / name))
        assert (tmp_path / name).read_text() == "monday"
        assert run_well(network.ann, "info", f"days/{name}", "--at", at).last["size"] == 6
    run_well(network.ann, "get", "-r", "days", "--at", "latest", "-o", str(tmp_path / "back"))
    assert {path.name: path.read_text() for path in (tmp_path / "back" / "days").iterdir()} == dict.fromkeys(
        ("changed", "removed", "same"), "monday"
    )
    [shared] = run_well(network.ann, "share", "days/removed", "--at", "today").documents
    run_well(network.home("ben"), "get", shared["cap"], "-o", str(tmp_path / "shared"))
    assert (tmp_path / "shared").read_text() == "monday"

    changes = run_well(network.ann, "diff", "today", "now", "days/").documents
    assert [(line["key"], line["what"]) for line in changes] == [
        *(("days/added", "added"), ("days/changed", "changed"), ("days/removed", "removed"))
    ]
    assert run(network.ann, "get", "days/added", "--at", "today").code == 3
    assert run(network.ann, "snapshot", "dyas").code == 3
    assert run(network.ann, "ls", "days/", "--at", "2020-01-01").code == 3
    assert run(network.ann, "ls", "days/", "--at", "1/2/2026").code == 2
    assert run(network.ann, "get", "days/same", "--at", "today", "--version", "1").code == 2
    # The other tests share this network, and its bin cannot be emptied while a shared cap reads a removed file.
    run_well(network.ann, "rm", "--from-snapshots", "days/removed")


@pytest.mark.safety
@pytest.mark.steady
def test_forget_deletes_only_the_selected_snapshots_and_a_dry_run_deletes_none(
    network: Network, tmp_path: Path
) -> None:
    for number in range(4):
        put(network, tmp_path / "rules", {"file": "x" * 1000 * (number + 1)})
        run_well(network.ann, "snapshot", "rules", *(() if number else ("--name", "rule 0")))
    assert run(network.ann, "forget", "--prefix", "rules").code == 2
    assert run(network.ann, "forget", "rule 7").code == 3
    spared = run_well(network.ann, "forget", "--prefix", "rules", "--keep-last", "3").documents[0]
    assert (spared["name"], spared["forgotten"], spared["kept_by"]) == ("rule 0", False, ["has a name"])
    run_well(network.ann, "forget", "rule 0")
    history = [(line["version"], line["size"]) for line in run_well(network.ann, "history", "rules/file").documents]
    assert history == [(4, 4000), (3, 3000), (2, 2000)]

    rules = ("forget", "--prefix", "rules", "--keep-last", "2")
    *tried, summary = run_well(network.ann, *rules, "--dry-run").documents
    assert [(line["bytes"], line["kept_by"]) for line in tried] == [(2000, []), (3000, ["last"]), (4000, ["last"])]
    assert summary == {"would_forget": 1, "would_free": 2000}
    assert len(run_well(network.ann, "snapshots", "rules").documents) == 3
    assert [line["forgotten"] for line in run_well(network.ann, *rules).documents] == [True, False, False]
    assert [line["bytes"] for line in run_well(network.ann, "snapshots", "rules").documents] == [3000, 4000]
    assert [line["version"] for line in run_well(network.ann, "history", "rules/file").documents] == [4, 3]


@pytest.mark.safety
@pytest.mark.steady
def test_forget_keeps_versions_that_are_current_or_retained_or_in_another_snapshot(
    network: Network, tmp_path: Path
) -> None:
    folder = tmp_path / "old"
    put(network, folder, {"never shown": "1", "shown twice": "1", "current": "1", "retained": "1"})
    run_well(network.ann, "put", str(folder / "retained"), "--as", "old/retained", "--retain", "1y")
    put(network, folder, {"never shown": "22", "going": "22"})
    run_well(network.ann, "snapshot", "--name", "old all")
    run_well(network.ann, "snapshot", "old", "--name", "old one")
    put(network, folder, {"never shown": "333", "shown twice": "333", "retained": "333"})
    run_well(network.ann, "snapshot", "old", "--name", "old two")

    def versions() -> dict[str, list[int]]:
        paths = [line["key"] for line in run_well(network.ann, "ls", "old/").documents]
        return {path[4:]: [line["size"] for line in run_well(network.ann, "history", path).documents] for path in paths}

    before = versions()
    assert before["never shown"] == [3, 2, 1]
    run_well(network.ann, "forget", "old one")
    assert versions() == before  # the snapshot of everything shows them
    assert run_well(network.ann, "forget", "old all", "--dry-run").last["would_free"] == 2  # "1" is also elsewhere
    run_well(network.ann, "forget", "old all")
    assert versions() == {**before, "never shown": [3, 1], "shown twice": [3]}
    gone = run_well(network.ann, "bin", "list", "old/").documents
    assert [(line["key"], line["size"]) for line in gone] == [("old/never shown", 2), ("old/shown twice", 1)]


@pytest.mark.full
@pytest.mark.steady
def test_what_is_removed_is_named_where_snapshots_show_it_and_goes_there_too(network: Network, tmp_path: Path) -> None:
    for number in range(3):
        put(network, tmp_path / "past", {"diary": f"secret {number}", "other": "stays"})
        run_well(network.ann, "snapshot", "past", "--name", f"past {number}")
    removed = run_well(network.ann, "rm", "past/diary")
    assert "Still in 3 snapshots, the last 'past 2' of " in removed.stderr
    assert run_well(network.ann, "ls", "past/diary", "--at", "past 1").documents
    run_well(network.ann, "put", str(tmp_path / "past" / "other"), "--as", "past/kept", "--retain", "1d")
    assert run(network.ann, "rm", "--from-snapshots", "past/diary", "past/kept").code == 7
    assert run_well(network.ann, "ls", "past/diary", "--at", "past 1").documents
    run_well(network.ann, "share", "past", "--at", "past 1")
    gone = run_well(network.ann, "rm", "--from-snapshots", "past/diary")
    assert "Removed from 4 snapshots" in gone.stderr
    assert "share these again" in gone.stderr
    for number in range(3):
        there = run_well(network.ann, "ls", "past/", "--at", f"past {number}").documents
        assert [line["key"] for line in there] == ["past/other"]
    run_well(network.ann, "bin", "empty", "--yes")
    run_well(network.ann, "get", "past/other", "--at", "past 0", "-o", str(tmp_path / "other"))


@pytest.mark.steady
def test_a_file_is_removed_although_a_snapshot_cannot_be_read(
    network: Network, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    put(network, tmp_path / "away", {"file": "text"})

    async def fail(_: CommandContext) -> list[StoredSnapshot]:
        raise UnreachableError("No node that answers has it.")

    monkeypatch.setattr(forget, "find_snapshots", fail)
    assert run(network.ann, "rm", "--from-snapshots", "away/file").code == 6
    assert "Snapshots may still show it" in run_well(network.ann, "rm", "away/file").stderr


def test_computers_of_one_name_are_told_apart() -> None:
    told = disambiguate_names({"a" * 52: "Ann", "b" * 52: "Ann", "c" * 52: "Ben"})
    assert list(told.values()) == [f"Ann {'a' * 10}", f"Ann {'b' * 10}", "Ben"]
