"""`cp` and `mv`, at a member of a network."""

from __future__ import annotations

import os

import pytest

from tests.frontends.cli.inprocess import run, run_well

pytestmark = pytest.mark.steady


@pytest.fixture
def folder(network, tmp_path):
    """A prefix of this test's own, with two files."""
    (tmp_path / "album").mkdir()
    for name in ("sea", "sky"):
        (tmp_path / "album" / name).write_text(f"{tmp_path.name} {name}")
    run_well(network.ann, "put", "-r", str(tmp_path / "album"), "--as", f"{tmp_path.name}/album")
    return tmp_path.name


def paths_of(network, prefix):
    return [line["key"].removeprefix(prefix) for line in run_well(network.ann, "ls", prefix).documents]


def test_a_renamed_file_is_shared_under_its_new_name(network, folder, tmp_path):
    line = run_well(network.ann, "mv", f"{folder}/album/sea", f"{folder}/ocean").last
    assert (line["source"], line["copies"]) == (f"{folder}/album/sea", {"durable": 3, "wanted": 3, "offline": 0})
    (tmp_path / "cap").write_text(line["cap"])
    run_well(network.ann, "get", "--cap-file", str(tmp_path / "cap"), "-o", str(tmp_path))
    assert (tmp_path / "ocean").read_text() == f"{folder} sea"
    assert run_well(network.ann, "bin", "list", folder).documents == []
    run_well(network.ann, "cp", f"{folder}/ocean", f"{folder}/first", "--version", "1")
    assert paths_of(network, f"{folder}/") == ["album/sky", "first", "ocean"]


def test_several_go_into_a_folder_and_one_that_fails_does_not_stop_the_rest(network, folder):
    sources = [f"{folder}/album/{name}" for name in ("sea", "none", "sky")]
    assert run(network.ann, "mv", *sources, f"{folder}/new").code == 2
    assert run(network.ann, "mv", *sources, f"{folder}/new/").code == 1
    assert run(network.ann, "mv", f"{folder}/new", f"{folder}/new/old").code == 2
    assert run(network.ann, "cp", f"{folder}/new/sea", f"{folder}/new/sky").code == 7
    assert paths_of(network, f"{folder}/") == ["new/sea", "new/sky"]


def test_a_published_folder_stays_published_when_it_or_its_files_move(network, folder):
    run_well(network.ann, "publish", f"{folder}/album", "--name", folder, "--yes")
    try:
        run_well(network.ann, "mv", folder, f"{folder}-2")
        run_well(network.ann, "mv", f"{folder}-2/album/sea", f"{folder}-2/album/ocean")
        listed = run_well(network.home("ben"), "ls", f"@Ann/{folder}/").documents
        assert [line["key"].rpartition("/")[2] for line in listed] == ["ocean", "sky"]
    finally:
        run_well(network.ann, "unpublish", folder)


@pytest.mark.full
def test_what_moved_is_not_in_the_bin_though_a_forgotten_snapshot_showed_the_same_bytes(network, folder, tmp_path):
    album, sea = f"{folder}/album", tmp_path / "album" / "sea"
    run_well(network.ann, "snapshot", album, "--name", "shown-once")
    os.utime(sea, (1e9, 1e9))
    run_well(network.ann, "put", str(sea), "--as", f"{album}/sea", "--new-version")
    run_well(network.ann, "forget", "shown-once")
    run_well(network.ann, "mv", album, f"{folder}/moved")
    assert run_well(network.ann, "bin", "list", folder).documents == []
    run_well(network.ann, "put", str(sea), "--as", f"{album}/sea")
    run_well(network.ann, "rm", f"{album}/sea")
    assert [line["key"] for line in run_well(network.ann, "bin", "list", folder).documents] == [f"{album}/sea"]
