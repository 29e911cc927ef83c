"""Snapshots, offloading, publishing and new secrets, shared between nodes of a release and of today, in either role."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from tests.releases.capsas import PREVIOUS, TODAY, released, until
from tests.releases.networks import Network, make_file, mixed_network, same


def _sees(network: Network, name: str, count: int, *words: str) -> bool:
    outcome = network.capsas[name].run(network.folder / name, *words)
    return outcome.code == 0 and len(outcome.documents) == count


@pytest.mark.big
@pytest.mark.parametrize("owner", ["old", "new"])
def test_what_one_version_began_the_other_goes_on_with(tmp_path: Path, owner: str) -> None:
    """Ann's laptop and Cleo run one version; Ben, and Ann's desktop, the other."""
    old = released(PREVIOUS)
    one, other = (old, TODAY) if owner == "old" else (TODAY, old)
    with mixed_network(tmp_path, one, other) as network:
        film, cut = make_file(tmp_path / "film", 1, 200_000), make_file(tmp_path / "cut", 2, 200_000)
        phrase, card = tmp_path / "phrase.txt", network.ask("ann", "card")["card"]
        phrase.write_text(network.phrase)
        network.ask("ann", "put", film, "--as", "films/sea", "--copies", "1")
        network.ask("ann", "snapshot", "films", "--name", "uncut")
        network.ask("ann", "publish", "films", "--yes")
        assert network.ask("ann", "offload", "films/sea")["offloaded"]
        changed = network.ask("ben", "rotate")
        assert (changed["taken"], changed["outdated"]) == (2, [])

        network.stop("cleo")
        network.meet()
        assert same(network, "ann", "films/sea", film), "from Ben, the only holder that is left"
        until(partial(_sees, network, "ben", 1, "ls", "@"), "Ben to learn of the folder")
        assert same(network, "ben", "@Ann/films/sea", film)

        network.capsas["desktop"] = other
        network.ask("desktop", "recover", card, "--phrase-file", phrase)
        network.up("desktop")
        network.meet()
        network.put("desktop", cut, "--as", "films/sea", "--new-version")
        network.ask("desktop", "snapshot", "films", "--name", "cut")
        for name in ("ann", "desktop"):
            until(partial(_sees, network, name, 2, "snapshots"), f"{name} to list both snapshots")
            assert same(network, name, "films/sea", film, "--at", "uncut")
            assert same(network, name, "films/sea", cut, "--at", "cut")
