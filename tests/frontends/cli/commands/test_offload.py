"""`offload`, on real nodes."""

from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network
from tests.node.network import noise

SIZE = 3_000_000


@pytest.mark.steady
def test_a_film_leaves_this_disk_is_read_from_others_and_comes_back(network: Network, tmp_path: Path) -> None:
    film, folder = noise(SIZE, str(tmp_path)), tmp_path.name
    for path, content in (("film", film), ("note", b"short")):
        run_well(network.ann, "put", "-", "--as", f"{folder}/{path}", "--copies", "1", stdin=content)
    before = run_well(network.ann, "status").last["bytes"]
    foretold = run_well(network.ann, "offload", "-r", "--dry-run", folder)
    assert [line["offloaded"] for line in foretold.documents] == [False, False]
    lines = run_well(network.ann, "offload", "-r", folder).documents
    assert lines == [
        {"key": f"{folder}/film", "size": SIZE, "offloaded": True, "stays": None},
        {"key": f"{folder}/note", "size": 0, "offloaded": False, "stays": "small"},
    ]
    assert run_well(network.ann, "status").last["bytes"] <= before - SIZE
    for options in ((), ("--dry-run",)):
        assert run_well(network.ann, "offload", *options, f"{folder}/film").last["size"] == 0, "it was offloaded before"
    assert run_well(network.ann, "offload", "--undo", "--dry-run", f"{folder}/film").last["size"] == SIZE

    info = run_well(network.ann, "info", f"{folder}/film").last
    assert info["offloaded"] and info["copies"] == {"least": 2, "durable": 2, "wanted": 2, "offline": 0}
    run_well(network.ann, "get", f"{folder}/film", "-o", str(tmp_path / "film"))
    assert (tmp_path / "film").read_bytes() == film
    assert run_well(network.ann, "verify", f"{folder}/film").last["missing"] == 0
    assert run_well(network.ann, "wait", f"{folder}/film").last == {"short": 0}
    again = run_well(network.ann, "put", str(tmp_path / "film"), "--as", f"{folder}/film", "--copies", "1").last
    assert again["unchanged"] and again["copies"] == {"durable": 2, "wanted": 2, "offline": 0}
    assert run_well(network.ann, "what-if", "Ann").last["lost"] == 0
    assert run_well(network.ann, "status").last["bytes"] <= before - SIZE

    with capsa.Client(network.ann) as home:
        assert home.info(f"{folder}/film").offloaded
        [back] = home.offload(f"{folder}/film", undo=True)
        assert not back.offloaded
    assert run_well(network.ann, "status").last["bytes"] >= before


@pytest.mark.steady
def test_a_file_that_must_stay_is_refused_with_the_reason(network: Network, tmp_path: Path) -> None:
    path = f"{tmp_path.name}/film"
    run_well(network.ann, "put", "-", "--as", path, stdin=noise(SIZE, path))
    refused = run(network.ann, "offload", path)
    assert refused.code == 6
    assert "It needs to be on 3 other nodes, but is on 2, so nothing was deleted here." in refused.stderr
    assert run(network.ann, "offload", tmp_path.name).code == 3
    assert run(network.ann, "offload", "-r", "").code == 2
    assert run_well(network.ann, "info", path).last["copies"]["durable"] == 3
