"""A new secret of the network while a node of capsa 0.1.0 is a member: it takes part until that is finished."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from tests.releases.capsas import FIRST, TODAY, released, until
from tests.releases.networks import Network, make_file, mixed_network, same


def _sees_nobody(network: Network, name: str) -> bool:
    nodes = network.ask(name, "peers")["nodes"]
    return sum(node["state"] == "alive" for node in nodes) <= 1


@pytest.mark.full
def test_the_first_release_takes_part_until_a_change_is_finished(tmp_path: Path) -> None:
    first = released(FIRST)
    with mixed_network(tmp_path, TODAY, first) as network:  # Ben runs the old one
        phrase = tmp_path / "phrase.txt"
        phrase.write_text(network.phrase)
        card = network.ask("ann", "card")["card"]
        for name in ("ann", "cleo"):
            changed = network.ask(name, "rotate")
            assert [one["name"] for one in changed["outdated"]] == ["Ben"]
        assert changed["number"] == 2
        assert [one["name"] for one in network.ask("ann", "status")["waits_for"]] == ["Ben"]

        # Each is found by the others when it comes back, and their files go both ways.
        file = make_file(tmp_path / "film.mkv", 1)
        for name in ("ben", "ann", "cleo"):
            network.stop(name)
            network.up(name)
            network.meet()
            network.put(name, file, "--as", f"{name}.mkv")
            assert same(network, name, f"{name}.mkv", file)

        # The card is from before two changes.
        network.capsas["desktop"] = TODAY
        recovered = network.ask("desktop", "recover", card, "--phrase-file", phrase)
        assert recovered["files"] == 1, recovered

        refused = TODAY.run(tmp_path / "ann", "rotate", "--finish")
        assert refused.code == 7
        assert "Ben" in refused.last["error"]["message"]
        assert "Update capsa" in refused.last["error"]["hint"]
        assert network.ask("ann", "rotate", "--finish", "--yes")["finished"]
        until(partial(_sees_nobody, network, "ben"), "ben to be alone")

        network.stop("ben")
        network.capsas["ben"] = TODAY
        network.up("ben")
        network.meet()
        assert network.ask("ann", "rotate")["outdated"] == []
