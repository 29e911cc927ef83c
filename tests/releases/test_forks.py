"""Devices of capsa 0.1.0 list what both copies of a home stored, once today's capsa has joined it."""

from __future__ import annotations

import shutil
from functools import partial
from pathlib import Path

import pytest

from tests.releases.capsas import FIRST, TODAY, released, until
from tests.releases.networks import make_file, mixed_network, same


@pytest.mark.full
def test_a_device_of_the_first_release_lists_what_both_copies_of_a_home_stored(tmp_path: Path) -> None:
    first = released(FIRST)
    with mixed_network(tmp_path, TODAY, first, packs=False) as network:
        files = {name: make_file(tmp_path / name, seed) for seed, name in enumerate(("a", "b", "c", "d"))}
        phrase = tmp_path / "phrase.txt"
        phrase.write_text(network.phrase)
        network.put("ann", files["a"])
        network.capsas["desktop"] = first
        network.ask("desktop", "recover", network.ask("ben", "card")["card"], "--phrase-file", phrase)
        network.stop("ann")
        shutil.copytree(tmp_path / "ann", tmp_path / "backup", ignore=shutil.ignore_patterns("*.sock"))
        network.up("ann")
        network.meet()
        network.put("ann", files["b"])
        for name in ("ann", "ben", "cleo"):
            network.stop(name)
        shutil.rmtree(tmp_path / "ann")
        (tmp_path / "backup").rename(tmp_path / "ann")
        TODAY.run(tmp_path / "ann", "put", files["c"])  # nobody can be reached
        for name in ("ben", "cleo", "ann", "desktop"):
            network.up(name)
        network.meet()
        network.put("ann", files["d"])
        for name in ("ann", "desktop"):
            until(partial(network.lists, name, set(files)), f"{name} to list what both copies stored")
        assert all(same(network, "desktop", key, file) for key, file in files.items())
        network.put("ann", files["a"], "--as", "e")
        until(partial(network.lists, "desktop", {*files, "e"}), "the device of capsa 0.1.0 to list the newest")
