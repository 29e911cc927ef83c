"""A device of today takes over the catalog of one of capsa 0.1.0, which goes on as if nothing had happened."""

from __future__ import annotations

from contextlib import closing
from functools import partial
from pathlib import Path

import apsw
import pytest

from tests.releases.capsas import FIRST, Capsa, released, until
from tests.releases.networks import make_file, mixed_network, same

FOLDING = """
from capsa.core.catalog import folds
folds.SILENT_SECONDS = -(10**9)
"""


@pytest.mark.full
def test_a_device_of_the_first_release_sees_no_difference(tmp_path: Path) -> None:
    (tmp_path / "site").mkdir()
    (tmp_path / "site" / "sitecustomize.py").write_text(FOLDING)
    folding = Capsa("today's, to which all others are silent", {"PYTHONPATH": str(tmp_path / "site")})
    first = released(FIRST)
    with mixed_network(tmp_path, first, first) as network:
        files = {name: make_file(tmp_path / name, seed) for seed, name in enumerate(("a", "b", "c", "d"))}
        phrase = tmp_path / "phrase.txt"
        phrase.write_text(network.phrase)
        network.put("ann", files["a"])
        network.put("ann", files["b"])
        network.capsas["desktop"] = folding
        network.ask("desktop", "recover", network.ask("ben", "card")["card"], "--phrase-file", phrase)
        network.up("desktop")
        network.meet()
        network.put("desktop", files["c"])
        network.ask("desktop", "rm", "b")
        for name in ("ann", "desktop"):
            until(partial(network.lists, name, {"a", "c"}), f"{name} to list what is left")
        network.put("ann", files["d"])
        network.ask("ann", "rm", "c")
        for name in ("ann", "desktop"):
            until(partial(network.lists, name, {"a", "d"}), f"{name} to list what is left")
            assert same(network, name, "a", files["a"])
        network.put("desktop", files["c"], "--as", "e")
        network.stop("desktop")
        with closing(apsw.Connection(str(tmp_path / "desktop" / "state.db"))) as database:
            [(folds,)] = database.execute("SELECT value FROM meta WHERE key='folds'")
        assert len(folds) > 32, "the laptop's catalog was taken over"
        network.stop("ann")
        network.capsas["third"] = first
        found = network.ask("third", "recover", network.ask("ben", "card")["card"], "--phrase-file", phrase)
        assert found["files"] == 3
        assert network.lists("third", {"a", "d", "e"})
