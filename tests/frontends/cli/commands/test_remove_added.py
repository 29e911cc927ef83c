"""`capsa bin restore --at`, and the files that were added since."""

from __future__ import annotations

import pytest

import capsa
from capsa.api import RemovedFile
from capsa.api.files import bin as bin_api
from capsa.errors import UsageError
from tests.frontends.cli.commands.moments import this_second
from tests.frontends.cli.inprocess import run, run_well

pytestmark = pytest.mark.gate


@pytest.fixture
def lake(tmp_path):
    """Return a data directory, and a time after which `lake/new` and `beside` were added."""
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    with capsa.Client(home) as client:
        client.write("lake/table/old", b"old")
        good = this_second().isoformat()
        client.write("lake/new", b"new")
        client.write("beside", b"beside")
    return home, good


def listed(home):
    with capsa.Client(home) as client:
        return [one.key for one in client.ls("lake/")]


@pytest.mark.safety
def test_bin_restore_removes_added_files_only_after_confirmation(lake, monkeypatch):
    home, good = lake
    counted = run_well(home, "bin", "restore", "--at", good)
    assert counted.documents == [{"added": 2}] and "2 files were added since. None was removed" in counted.stderr
    words, questions, answers = ("bin", "restore", "--at", good, "lake/", "--remove-added"), [], ["n", "y"]
    monkeypatch.setattr("capsa.frontends.cli.keys.prompts.can_prompt", lambda: False)
    assert run(home, *words).code == 7

    async def answer(prompt, workers, instead, default):
        questions.append(prompt)
        return answers.pop(0)

    monkeypatch.setattr("capsa.frontends.cli.keys.prompts.can_prompt", lambda: True)
    monkeypatch.setattr("capsa.frontends.cli.keys.prompts.ask_shown", answer)
    assert (run(home, *words).code, listed(home)) == (7, ["lake/new", "lake/table/old"])
    assert run_well(home, *words).documents == [{"added": 1}, {"key": "lake/new", "binned": 1}]
    assert questions == ["  lake/new\nMove 1 added file to the bin? [y/N] "] * 2
    assert listed(home) == ["lake/table/old"]
    run_well(home, "bin", "restore", "lake/new")
    run_well(home, *words, "--yes")
    assert listed(home) == ["lake/table/old"]


def test_a_client_counts_and_removes(lake):
    (home, good), counts = lake, []
    with capsa.Client(home) as client:
        assert list(client.restore_at(good, "lake", on_added=counts.append)) == []
        with pytest.raises(UsageError):
            list(client.restore_at(good, remove_added=True))
        [removed] = client.restore_at(good, "lake", remove_added=True)
    assert (counts, removed) == ([1], RemovedFile("lake/new", 1, 3))


def test_a_folder_must_be_named_and_must_not_be_backed_up(lake, tmp_path):
    home, good = lake
    for folder in ([], ["."], ["./"], [""], ["/"]):
        assert run(home, "bin", "restore", "--at", good, *folder, "--remove-added", "--yes").code == 2, folder
    assert run(home, "bin", "restore", "lake/new", "--remove-added", "--yes").code == 2
    (tmp_path / "disk").mkdir()
    (tmp_path / "disk/file").write_text("file")
    run_well(home, "backup", str(tmp_path / "disk"), "--as", "lake/disk")
    assert run(home, "bin", "restore", "--at", good, "lake", "--remove-added", "--yes").code == 7
    assert listed(home) == ["lake/disk/file", "lake/new", "lake/table/old"]


@pytest.mark.safety
def test_bin_restore_removes_no_added_file_if_another_file_could_not_be_restored(lake):
    home, good = lake
    run_well(home, "mv", "lake/table/old", "lake/renamed")
    with capsa.Client(home) as client:
        client.write("lake/table", b"in the place of the folder")
    refused = run(home, "bin", "restore", "--at", good, "lake", "--remove-added", "--yes")
    assert refused.code == 7 and "could not be restored in full" in refused.stderr
    assert listed(home) == ["lake/new", "lake/renamed", "lake/table"]


def test_nothing_is_removed_if_a_part_of_the_earlier_catalog_is_unreachable(lake, monkeypatch):
    (home, good), read_past = lake, bin_api.read_past

    async def read_part(*arguments):
        return (await read_past(*arguments))[0], [bytes(32)]

    monkeypatch.setattr(bin_api, "read_past", read_part)
    assert run(home, "bin", "restore", "--at", good, "lake", "--remove-added", "--yes").code == 7
    assert listed(home) == ["lake/new", "lake/table/old"]
