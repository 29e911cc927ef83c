"""Large files cross between today's nodes and released ones in both directions, also in runs."""

from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from capsa.client.gets import runs
from tests.releases.capsas import TODAY, Capsa
from tests.releases.networks import make_file, mixed_network, old, same

__all__ = ["old"]


@pytest.mark.full
@pytest.mark.parametrize("reader", ["old", "new"])
def test_a_node_reads_a_large_file_from_a_holder_of_the_other_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, old: Capsa, reader: str
) -> None:
    holding, reading = (TODAY, old) if reader == "old" else (old, TODAY)
    with mixed_network(tmp_path, holding, reading) as network:
        file = make_file(tmp_path / "film.mkv", 1, 10_000_000)
        network.ask("ann", "put", file, "--copies", "0")
        cap = network.ask("ann", "share", "film.mkv")["cap"]
        assert same(network, "ben", cap, file)
        # Today's client asks for runs from the first block on, whatever the speed of this computer.
        monkeypatch.setattr(runs, "RUN_RATE", 0)
        network.stop("cleo")
        with capsa.Client(tmp_path / "ben") as client:
            assert client.read(cap) == file.read_bytes()
