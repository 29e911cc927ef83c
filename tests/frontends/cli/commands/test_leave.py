"""`leave`, with real nodes: what one keeps is elsewhere before it goes, and its own files stay readable."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import running_network, start


@pytest.mark.full
def test_a_computer_leaves_and_everybody_keeps_all_copies(tmp_path: Path) -> None:
    with running_network(tmp_path) as network:
        ann, cleo = network.ann, network.home("cleo")
        content = b"x" * 3_000_000
        run_well(ann, "put", "-", "--as", "film", stdin=content)
        run_well(cleo, "put", "-", "--as", "own", stdin=content[:200_000])
        stuck = run(cleo, "leave", "--yes")
        assert stuck.code == 7 and "No other node accepts" in stuck.stderr
        assert run_well(cleo, "leave", "--undo").last["left"] is False

        network.nodes["eve"].stop()
        network.nodes["eve"] = start(network.home("eve"))
        left = run_well(cleo, "leave", "--yes")
        assert left.last["left"] and not left.last["stuck"] and not left.last["alone"] and left.last["told"]
        assert run_well(cleo, "leave", "--yes").last["left"], "a repeat changes nothing"
        assert run(cleo, "put", "-", "--as", "late", stdin=b"late").code == 7
        assert run_well(cleo, "status").last["left"]
        network.nodes["cleo"].stop()

        run_well(ann, "wait", "--timeout", "5m")
        assert run_well(ann, "info", "film").last["copies"]["durable"] == 3
        members = run_well(ann, "members").last["members"]
        assert [one["devices"] for one in members if one["name"] == "Cleo"] == [[]]
