"""Thumbnails beside released nodes: these hold them, and show nothing of them."""

from __future__ import annotations

from functools import partial

import pytest

import capsa
from tests.photos import colour_of, photo
from tests.releases.capsas import PREVIOUS, TODAY, released, until
from tests.releases.networks import mixed_network, same


@pytest.mark.big
def test_released_computers_go_on_beside_one_that_stores_thumbnails(tmp_path):
    old = released(PREVIOUS)
    red, blue = tmp_path / "red.jpg", tmp_path / "blue.jpg"
    for path in (red, blue):
        path.write_bytes(photo(path.stem))
    with mixed_network(tmp_path, old, old) as network:
        (tmp_path / "phrase").write_text(network.phrase)
        network.capsas["desktop"] = TODAY
        network.ask("desktop", "recover", network.ask("ben", "card")["card"], "--phrase-file", tmp_path / "phrase")
        network.up("desktop")
        network.meet()
        network.put("desktop", red, "--as", "Rome/red.jpg")
        album = network.ask("desktop", "publish", "Rome", "--yes")["path"]
        network.put("desktop", red)
        until(partial(network.lists, "ann", {"Rome/red.jpg", "red.jpg"}), "Ann to list the photos alone")
        assert not old.run(tmp_path / "ann", "bin", "list").documents
        assert same(network, "ann", "Rome/red.jpg", red)
        network.put("ann", blue, "--as", "Rome/blue.jpg")
        until(partial(network.has, "desktop", "Rome/blue.jpg"), "the desktop to list Ann's photo")
        with capsa.Client(tmp_path / "desktop") as desktop:
            assert desktop.update_thumbnails() == 0, "publishing made it"
            assert colour_of(desktop.thumbnail("Rome/blue.jpg")) == "blue"
        (green := tmp_path / "green.jpg").write_bytes(photo("lime"))
        network.put("ben", green, "--as", "Oslo/green.jpg")
        network.ask("ben", "publish", "Oslo", "--yes")
        with capsa.Client(tmp_path / "desktop") as desktop:
            desktop.save_album("@Ben/Oslo", "Oslo")
        keys = {"Oslo/green.jpg", "Rome/blue.jpg", "Rome/red.jpg", "red.jpg"}
        until(partial(network.lists, "ann", keys), "Ann to list the copy, but not its foreign mark")
        network.ask("ann", "verify")
        assert not old.run(tmp_path / "ann", "find", "thumbnails", "--all").documents
        assert network.ask("ben", "find", "red", "--prefix", "@")["key"] == f"{album}/red.jpg"
        assert same(network, "ben", f"{album}/red.jpg", red)
