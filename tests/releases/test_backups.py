"""A released computer beside one that stores its schedule in the network, and as the one that is lost."""

from __future__ import annotations

from functools import partial

import pytest

from tests.homes import stop_all
from tests.releases.capsas import COMMITS, FIRST, PREVIOUS, TODAY, released, until
from tests.releases.networks import Network, make_file, mixed_network


@pytest.mark.big
def test_a_released_computer_bears_the_record_and_its_own_folders_are_offered(tmp_path):
    old, network = released(PREVIOUS), Network(tmp_path)
    for name in ("letters", "photos"):
        (tmp_path / name).mkdir()
        make_file(tmp_path / name / "one", 1, 1000)
    try:
        network.capsas |= {"ann": old, "desktop": TODAY}
        (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
        network.up("ann")
        network.join("ben", old, host="ann")
        card = network.ask("ben", "card")["card"]
        network.ask("desktop", "recover", card, "--phrase-file", tmp_path / "phrase", "--name", "desktop")
        watched = f"[[keep]]\nfolder = '{tmp_path / 'letters'}'\nwatch = true\n"  # so that it writes checkpoints
        (tmp_path / "desktop" / "capsa.toml").write_text(watched)
        network.up("desktop")
        until(partial(network.has, "ann", "letters/one"), "the desktop's backup")
        network.ask("ann", "get", "-r", ".", "-o", tmp_path / "all")
        assert [path.name for path in (tmp_path / "all").iterdir()] == ["letters"]
        network.ask("ann", "verify")
        network.ask("ann", "rm", "-r", ".")
        network.ask("ann", "put", "-r", tmp_path / "photos", "--snapshot")
        network.ask("ann", "snapshots")
        network.stop("ann")
        until(lambda: not TODAY.run(tmp_path / "desktop", "recover", "--replaces", "Ann").code, "Ann to be silent")
        offered = [(one["key"], one["state"]) for one in network.ask("desktop", "resume")["folders"]]
        assert offered == [("letters", "here"), ("photos", "paused")]
        network.ask("desktop", "resume", "photos", "--restore", "--folder", tmp_path / "pictures")
        assert (tmp_path / "pictures" / "one").read_bytes() == (tmp_path / "photos" / "one").read_bytes()
    finally:
        stop_all(list(network.nodes.values()))


@pytest.mark.full
@pytest.mark.parametrize("release", [one for one in COMMITS if one != FIRST])
def test_the_folders_of_a_lost_computer_of_any_release_are_offered(tmp_path, release):
    """The first release made no snapshots."""
    old, photos = released(release), tmp_path / "photos"
    photos.mkdir()
    make_file(photos / "one", 1, 1000)
    with mixed_network(tmp_path, old, old) as network:
        network.ask("ann", "put", "-r", photos, "--snapshot")
        network.stop("ann")
        network.upgrade("ben", "cleo")
        (tmp_path / "phrase").write_text(network.phrase)
        network.capsas["new"] = TODAY
        card = network.ask("ben", "card")["card"]
        network.ask("new", "recover", card, "--phrase-file", tmp_path / "phrase", "--name", "new", "--replaces", "Ann")
        assert [(one["key"], one["state"]) for one in network.ask("new", "resume")["folders"]] == [("photos", "paused")]
        network.ask("new", "resume", "photos", "--restore", "--folder", tmp_path / "pictures")
        assert (tmp_path / "pictures" / "one").read_bytes() == (photos / "one").read_bytes()
