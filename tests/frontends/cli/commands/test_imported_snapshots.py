"""Everything that reads snapshots also reads imported ones, although the catalog does not list their files."""

from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from tests.frontends.cli.commands.backing import ann, read, write

__all__ = ["ann"]
pytestmark = pytest.mark.gate
OLD = {"thesis [1].txt": "thesis", "sub/notes": "notes"}
TIME = "1 March 2024, 22:08"
AT = ("--at", TIME)


@pytest.fixture(autouse=True)
def imported(ann):
    write(Path("old"), OLD)
    return ann("backup", "old", "--as", "docs", "--time", TIME).last["snapshot"]


def found(ann, *words):
    return [(line["key"], line["state"]) for line in ann("find", *words).documents]


def test_find_searches_the_snapshot_and_not_the_catalog(ann, imported):
    ann.backup()
    for words in (["thesis"], ["thesis [1].txt"], ["--larger", "5"], ["--prefix", "docs/th"]):
        assert found(ann, *words, *AT) == [("docs/thesis [1].txt", "snapshot")]
    assert f"(in snapshot {imported['time']!r})" in ann.text("find", "notes", *AT)
    ann("mv", "docs/a", "moved")
    ann("put", "old/sub/notes", "--as", "docs/b", "--new-version")
    assert found(ann, "--at", "latest") == [("docs/a", "snapshot"), ("docs/b", "older"), ("docs/sub/c", "current")]


def test_a_drill_tests_a_target_that_has_only_an_import(ann):
    Path("disk").mkdir()
    ann("target", "add", "disk")
    with capsa.Client(ann.home) as client:
        drill = client.drill()
    assert (drill.outcome, drill.files, drill.targets) == ("passed", 2, ("disk",))


def test_sharing_an_old_import_does_not_make_it_the_latest(ann):
    ann("backup", "docs", "--time", "2025-01-01")
    ann("get", ann("share", "docs", *AT).last["cap"], "-r", "-o", "out")
    assert sorted(read("out").values()) == ["notes", "thesis"]
    assert ann.keys("--at", "latest") == {"docs/a", "docs/b", "docs/sub/c"}
    ann.restore("docs", "--into", "latest")
    assert read("latest") == read("docs")


def test_the_other_commands_read_it(ann, imported):
    mounted = f"2024-03-01T22:08:00-{imported['id'][:8]}"
    assert ann.keys(*AT) == ann.keys("--at", mounted) == {f"docs/{name}" for name in OLD}
    assert "2 removed" in ann.text("diff", TIME, "now")
    assert "11 B" in ann.text("du", "docs")
    ann("info", "docs/sub/notes", *AT)
    ann("verify", "--deep", "docs/sub/notes")
    ann("get", "docs/sub/notes", *AT, "-o", "got")
    assert Path("got").read_text() == "notes"
    ann.restore("docs", *AT, "--into", "out")
    assert read("out") == OLD
    ann("restore", "docs", *AT, "--into", "out", "--delete", "--yes", code=7)
    ann("rm", "--from-snapshots", "docs/sub/notes")
    assert ann.keys(*AT) == {"docs/thesis [1].txt"} and ann.snapshots()[0]["imported"]
    with capsa.Client(ann.home) as client:
        client.bring_back("docs", TIME)
        ann("forget", TIME)
        assert client.read("docs/thesis [1].txt") == b"thesis"


@pytest.mark.full
def test_commands_that_read_the_catalog_point_to_the_snapshot(ann, imported):
    for command, code in (("ls", 0), ("ls docs/", 0), ("get docs/sub/notes", 3), ("get -r docs -o out", 3)):
        assert f"add --at {imported['id'][:8]}" in ann.text(*command.split(), code=code)
        ann(*command.split(), "--at", imported["id"][:8])
    assert "--at" not in ann.text("get", "docs/missing", code=3)


@pytest.mark.full
def test_verify_counts_each_imported_file_once(ann):
    assert ann("verify").last["files"] == 2
    write(Path("old"), {"sub/notes": "other notes", "a": "also in the catalog"})
    ann("backup", "old", "--as", "docs", "--time", "2024-04-01")
    ann.backup()
    assert (ann("verify").last["files"], ann("verify", "docs/sub").last["files"]) == (5, 2)
