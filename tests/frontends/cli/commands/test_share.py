"""`share` and `history` against real processes."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import command
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network

pytestmark = pytest.mark.steady

CONTENT = os.urandom(2**20 + 77)


@pytest.fixture
def stored_path(network: Network, tmp_path: Path) -> str:
    stored_path = f"{tmp_path.name}/report.txt"
    run_well(network.ann, "put", "-", "--as", stored_path, stdin=CONTENT)
    return stored_path


def test_a_cap_goes_from_one_owner_to_another_by_file(network: Network, stored_path: str, tmp_path: Path) -> None:
    words = [word for word in command(network.ann, "share", stored_path) if word != "--json"]
    with (tmp_path / "cap").open("wb") as file:
        told = subprocess.run(words, stdout=file, stderr=subprocess.PIPE, check=True).stderr.decode()
    assert "cannot be revoked" in told and "'capsa get --cap-file FILE'" in told
    assert told.count("\n") == 1
    cap = (tmp_path / "cap").read_text()
    assert cap.startswith("capsa-cap:")
    assert cap.count("\n") == 1
    assert run_well(network.ann, "share", stored_path).documents == [{"key": stored_path, "cap": cap.strip()}]
    run_well(network.home("eve"), "get", "--cap-file", str(tmp_path / "cap"), "-o", str(tmp_path / "back"))
    assert (tmp_path / "back").read_bytes() == CONTENT


def test_sharing_a_file_that_is_not_stored_names_put(network: Network) -> None:
    outcome = run(network.ann, "share", "new.txt")
    assert (outcome.code, outcome.last["error"]["kind"]) == (3, "not_found")
    assert "put new.txt" in outcome.stderr and "another member's file" not in outcome.stderr


def test_quiet_shares_the_cap_and_says_nothing(network: Network, stored_path: str) -> None:
    words = [word for word in command(network.ann, "share", "--quiet", stored_path) if word != "--json"]
    done = subprocess.run(words, capture_output=True, check=True)
    assert done.stdout.startswith(b"capsa-cap:")
    assert done.stderr == b""


def test_a_folder_is_shared_as_it_is_then(network: Network, tmp_path: Path) -> None:
    """Its cap shows this folder alone, also after the files were removed or changed."""
    ann, eve, folder = network.ann, network.home("eve"), f"{tmp_path.name}/photos"
    for stored_path, content in (("sea", b"the sea"), ("old/land", b"land")):
        run_well(ann, "put", "-", "--as", f"{folder}/{stored_path}", stdin=content)
    run_well(ann, "snapshot", tmp_path.name, "--name", tmp_path.name)
    cap = tmp_path / "cap"
    cap.write_text(run_well(ann, "share", folder).last["cap"])
    run_well(ann, "rm", f"{folder}/sea")

    listed = run_well(eve, "ls", "--cap-file", str(cap)).documents
    assert [line["key"] for line in listed] == ["photos/old/land", "photos/sea"]
    run_well(eve, "get", "-r", "--cap-file", str(cap), "-o", str(tmp_path / "back"))
    assert (tmp_path / "back" / "photos" / "sea").read_bytes() == b"the sea"
    assert run(eve, "get", "--cap-file", str(cap)).code == 2

    # A larger snapshot shows more: of what it had here, one is made that does not.
    [then] = run_well(ann, "share", f"{folder}/", "--at", tmp_path.name).documents
    assert [line["key"] for line in run_well(eve, "ls", then["cap"]).documents] == ["photos/old/land", "photos/sea"]
    [file] = run_well(ann, "share", f"{folder}/old/land").documents
    assert run(eve, "ls", file["cap"]).code == 7

    # Later tests empty the bin of this home, which fails while a cap still reads a removed file.
    run_well(ann, "rm", "--from-snapshots", f"{folder}/sea")


@pytest.mark.parametrize("name", ["share", "history"])
def test_what_is_not_stored_is_not_found(network: Network, name: str) -> None:
    assert run(network.ann, name, "no/such/key").code == 3
    assert run(network.ann, name, "not//a/key").code == 2


@pytest.mark.parametrize("name", ["share", "history", "info", "wait"])
def test_a_cap_in_place_of_a_path_is_told_and_not_repeated(network: Network, stored_path: str, name: str) -> None:
    cap = run_well(network.ann, "share", stored_path).last["cap"]
    outcome = run(network.ann, name, cap)
    assert outcome.code == 2
    assert "capsa get" in outcome.last["error"]["hint"]
    assert cap not in str(outcome)


def test_history_tells_of_a_version_all_there_is_to_know(network: Network, stored_path: str) -> None:
    stored = run_well(network.ann, "ls", stored_path).last
    [line] = run_well(network.ann, "history", stored_path).documents
    assert (line["version"], line["current"], line["copies"]) == (1, True, {"durable": 3, "wanted": 3, "offline": 0})
    assert line["device"] == network.nodes["ann"].node
    assert len(line["id"]) == 26
    assert line["blocks"] == 3
    for name in ("key", "size", "media_type", "mtime", "cap"):
        assert line[name] == stored[name]


def test_history_of_a_folder_hints_at_its_files(network: Network, stored_path: str) -> None:
    folder = stored_path.partition("/")[0]
    outcome = run(network.ann, "history", folder)
    assert outcome.code == 3
    assert f"capsa ls {folder}/" in outcome.last["error"]["hint"]
