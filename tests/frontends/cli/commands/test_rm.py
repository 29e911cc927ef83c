"""`rm` and `put --retain` against real processes."""

from __future__ import annotations

import os
import subprocess
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from capsa.core.text.times import show_moment
from capsa.frontends.cli.demo.processes import command
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network

pytestmark = pytest.mark.steady


@pytest.fixture
def folder(network: Network, tmp_path: Path) -> str:
    """A prefix of this test's own, under which some files are stored."""
    album = tmp_path / "album"
    (album / "deep").mkdir(parents=True)
    for name in ("sea", "song", "deep/sky"):
        (album / name).write_bytes(os.urandom(300))
    run_well(network.ann, "put", "-r", str(album), "--as", tmp_path.name)
    run_well(network.ann, "put", str(album / "sea"), "--as", f"{tmp_path.name}-2/sea")
    return tmp_path.name


def paths_of(network: Network, prefix: str) -> list[str]:
    return [line["key"] for line in run_well(network.ann, "ls", prefix).documents]


def test_what_is_removed_is_gone_and_can_be_put_again(network: Network, folder: str, tmp_path: Path) -> None:
    path = f"{folder}/sea"
    [line] = run_well(network.ann, "rm", path).documents
    assert line == {"key": path, "released": 1, "versions": 1, "size": 300}
    for words in (("info", path), ("history", path), ("get", path, "-o", str(tmp_path / "out")), ("rm", path)):
        assert run(network.ann, *words).code == 3, words
    assert path not in paths_of(network, folder)
    again = run_well(network.ann, "put", str(tmp_path / "album" / "sea"), "--as", path).last
    assert (again["unchanged"], again["copies"]) == (False, {"durable": 3, "wanted": 3, "offline": 0})
    assert run_well(network.ann, "history", path).last["version"] == 2
    run_well(network.ann, "get", path, "-o", str(tmp_path / "out"))
    assert (tmp_path / "out").read_bytes() == (tmp_path / "album" / "sea").read_bytes()


def test_one_that_fails_does_not_stop_the_rest(network: Network, folder: str) -> None:
    outcome = run(network.ann, "rm", f"{folder}/sea", f"{folder}/deep", f"{folder}/none", f"{folder}/song")
    assert outcome.code == 1
    kinds = [line.get("error", {}).get("kind") for line in outcome.documents]
    assert kinds == [None, "not_found", "not_found", None]
    assert paths_of(network, f"{folder}/") == [f"{folder}/deep/sky"]


@pytest.mark.safety
def test_rm_of_a_folder_spares_a_folder_whose_name_begins_the_same(network: Network, folder: str) -> None:
    told = run_well(network.ann, "rm", "-r", "--dry-run", folder).documents
    assert [(line["key"], line["released"], line["versions"]) for line in told] == [
        (f"{folder}/{name}", 0, 1) for name in ("deep/sky", "sea", "song")
    ]
    assert len(paths_of(network, f"{folder}/")) == 3
    gone = run_well(network.ann, "rm", "-r", f"{folder}/").documents
    assert [line["key"] for line in gone] == [line["key"] for line in told]
    assert paths_of(network, folder) == [f"{folder}-2/sea"]
    assert run(network.ann, "rm", "-r", folder).code == 3


def test_one_version_goes_and_the_others_stay(network: Network, folder: str, tmp_path: Path) -> None:
    path = f"{folder}/sea"
    (tmp_path / "album" / "sea").write_bytes(b"new")
    run_well(network.ann, "put", str(tmp_path / "album" / "sea"), "--as", path, "--new-version")
    assert run_well(network.ann, "rm", path, "--version", "2").last["released"] == 1
    assert [line["version"] for line in run_well(network.ann, "history", path).documents] == [1]
    assert run(network.ann, "rm", path, "--version", "2").code == 3
    assert run(network.ann, "rm", path, "--version").code == 2


@pytest.mark.parametrize(
    "words",
    [("",), ("-r", ""), ("-r", "a", "--version", "1"), ("a", "b", "--version", "1"), ("a//b",), ("capsa-cap:abc",), ()],
)
def test_what_cannot_be_meant_is_refused(network: Network, words: tuple[str, ...]) -> None:
    assert run(network.ann, "rm", *words).code == 2


@pytest.mark.safety
def test_rm_refuses_a_retained_file_and_removes_the_rest_of_its_folder(
    network: Network, folder: str, tmp_path: Path
) -> None:
    path = f"{folder}/sea"
    kept = run_well(network.ann, "put", str(tmp_path / "album" / "sea"), "--as", path, "--retain", "10y").last
    assert (kept["unchanged"], kept["new_bytes"]) == (False, 0)
    until = kept["retain_until"]
    for told in (run_well(network.ann, "info", path).last, run_well(network.ann, "history", path).last):
        assert told["retain_until"] == until
    refused = run(network.ann, "rm", path)
    assert (refused.code, refused.last["error"]["kind"]) == (7, "refused")
    assert show_moment(datetime.fromisoformat(until).timestamp()) in refused.last["error"]["message"]
    partly = run(network.ann, "rm", "-r", folder)
    assert partly.code == 1
    assert paths_of(network, f"{folder}/") == [path]
    assert run(network.ann, "rm", "-r", folder).code == 7


@pytest.mark.full
def test_retention_only_grows(network: Network, folder: str, tmp_path: Path) -> None:
    path, sea = f"{folder}/sea", str(tmp_path / "album" / "sea")

    def put(*words: str) -> dict[str, Any]:
        return run_well(network.ann, "put", sea, "--as", path, *words).last

    first = put("--retain", "30d")
    assert not first["unchanged"]
    for words in (("--retain", "30d"), ("--retain", "1h"), ()):
        again = put(*words)
        assert (again["unchanged"], again["retain_until"]) == (True, first["retain_until"]), words
    longer = put("--retain", "60d", "--copies", "1")
    assert not longer["unchanged"]
    assert longer["copies"]["wanted"] == 3  # nothing of what was asked for before is taken back
    assert longer["retain_until"] > first["retain_until"]
    more = put("--retain", "2099-12-31")
    assert more["retain_until"] == "2099-12-31T00:00:00Z"
    plain = [word for word in command(network.ann, "put", sea, "--as", path, "--retain", "1d") if word != "--json"]
    done = subprocess.run(plain, capture_output=True, check=True)
    assert b"retained for longer" in done.stderr
    assert f"retained until {show_moment(4102358400)}".encode() in done.stdout
    for wrong in ("0", "x", "1999-01-01", "-1d", "2036-13-01", ""):
        assert run(network.ann, "put", sea, "--as", path, f"--retain={wrong}").code == 2, wrong


@pytest.mark.parametrize("words", [("--private",), ("--no-wait",)])
def test_retention_is_kept_however_it_is_put(network: Network, tmp_path: Path, words: tuple[str, ...]) -> None:
    path, content = f"{tmp_path.name}/stream", os.urandom(3_000_000)
    outcome = run(network.ann, "put", "-", "--as", path, "--retain", "1d", *words, stdin=content)
    assert outcome.code in (0, 4)
    assert run(network.ann, "rm", path).code == 7
    run_well(network.ann, "wait", path, "--timeout", "1m")
    run_well(network.ann, "put", "-", "--as", path, "--new-version", stdin=b"another")
    assert run(network.ann, "rm", path).code == 7
    assert run_well(network.ann, "rm", path, "--version", "2").last["released"] == 1
    assert run_well(network.ann, "history", path).last["retain_until"]
