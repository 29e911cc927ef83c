"""Released members hold further copies, and pass on an owner's choices."""

from __future__ import annotations

import pytest

from tests.api.household import fill
from tests.homes import stop_all
from tests.releases.capsas import PREVIOUS, TODAY, released
from tests.releases.networks import Network


@pytest.mark.full
def test_a_member_who_joins_later_gets_all_days_of_a_backup(tmp_path):
    old, network, docs = released(PREVIOUS), Network(tmp_path), fill(tmp_path / "docs", "a", "b")
    network.capsas = {"ann": TODAY, "new": TODAY}
    (tmp_path / "words").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
    try:
        network.up("ann")
        network.join("ben", old, host="ann")
        network.meet()
        first = network.ask("ann", "backup", docs)["snapshot"]["id"]
        (docs / "a").unlink()
        network.ask("ann", "backup", docs)
        network.join("cleo", old, host="ann")
        network.meet()
        assert network.ask("ann", "copies") == {"copies": 1, "holders": 2, "suggested": 2, "reachable": 2}
        network.ask("ann", "copies", "2")
        network.ask("ann", "wait")
        assert TODAY.run(tmp_path / "ann", "backup", docs).documents[0]["backup"]["stored"] == 0
        network.stop("ann")
        network.stop("ben")
        network.ask("new", "recover", network.ask("cleo", "card")["card"], "--phrase-file", tmp_path / "words")
        network.ask("new", "restore", "docs", "--at", first, "-o", tmp_path / "back")
        assert (tmp_path / "back/docs/a").read_text() == "a"
        assert network.ask("new", "copies")["copies"] == 2
    finally:
        stop_all(list(network.nodes.values()))
