"""Nodes of the previous release and of today in one network: real processes of both, in either role."""

from __future__ import annotations

import filecmp
from functools import partial
from pathlib import Path

import pytest

from tests.releases.capsas import COMMITS, PREVIOUS, TODAY, Capsa, released, until
from tests.releases.networks import FILE_SIZE, make_file, mixed_network, old, same

__all__ = ["old"]


@pytest.mark.full
@pytest.mark.parametrize("founder", ["old", "new"])
def test_old_and_new_nodes_keep_and_bring_back_each_others_files(tmp_path: Path, old: Capsa, founder: str) -> None:
    one, other = (old, TODAY) if founder == "old" else (TODAY, old)
    with mixed_network(tmp_path, one, other) as network:
        files = {name: make_file(tmp_path / f"{name}.bin", seed) for seed, name in enumerate(("ann", "ben", "cleo"))}
        for name, file in files.items():
            network.put(name, file)
        for name, reader in (("ann", "ben"), ("ben", "cleo"), ("cleo", "ben")):
            cap = network.ask(name, "share", f"{name}.bin")["cap"]
            assert same(network, reader, cap, files[name])

        for name in files:
            network.stop(name)
        for name in files:
            network.up(name)
        network.meet()
        for name, file in files.items():
            assert same(network, name, f"{name}.bin", file)
            network.put(name, file, "--as", "after.bin")


@pytest.mark.full
@pytest.mark.parametrize("release", COMMITS)
def test_a_new_computer_repairs_what_a_lost_computer_of_any_release_stored(tmp_path: Path, release: str) -> None:
    old = released(release)
    with mixed_network(tmp_path, old, old) as network:
        file, phrase = make_file(tmp_path / "film.mkv", 1), tmp_path / "phrase.txt"
        phrase.write_text(network.phrase)
        network.put("ann", file, make_file(tmp_path / "cut.mkv", 2))
        network.ask("ann", "rm", "cut.mkv")
        lost = network.ask("ann", "status")["node"]
        network.stop("ann")
        if release != PREVIOUS:
            network.upgrade("ben", "cleo")
        network.capsas["laptop"] = TODAY
        network.ask("laptop", "recover", network.ask("ben", "card")["card"], "--phrase-file", phrase)
        network.nodes["laptop"] = TODAY.up(tmp_path / "laptop", "--capacity", "0")
        network.ask("laptop", "revoke", lost, "--yes")
        assert network.ask("laptop", "wait", "--timeout", "2min") == {"short": 0}
        copies = network.ask("laptop", "info", "film.mkv")["copies"]
        assert (copies["durable"], copies["wanted"]) == (3, 3)
        assert network.ask("laptop", "verify")["missing"] == 0
        for name in ("ben", "cleo"):
            network.stop(name)
        assert same(network, "laptop", "film.mkv", file)
        assert network.ask("laptop", "status")["bytes"] < 1.5 * FILE_SIZE  # the removed file could not be recovered


@pytest.mark.full
@pytest.mark.parametrize("founder", ["old", "new"])
def test_an_owner_recovers_with_the_other_version_and_uses_both(tmp_path: Path, old: Capsa, founder: str) -> None:
    one, other = (old, TODAY) if founder == "old" else (TODAY, old)
    with mixed_network(tmp_path, one, other) as network:
        file, changed = make_file(tmp_path / "film.mkv", 1), make_file(tmp_path / "cut.mkv", 2)
        phrase = tmp_path / "phrase.txt"
        phrase.write_text(network.phrase)
        network.put("ann", file)
        network.put("ann", file, "--as", "old.mkv")
        network.stop("ann")

        # Her files come from nodes of both versions, while her first device is off.
        network.capsas["desktop"] = other
        card = network.ask("ben", "card")["card"]
        recovered = network.ask("desktop", "recover", card, "--phrase-file", phrase)
        assert (recovered["files"], recovered["answered"]) == (2, 2), recovered
        assert same(network, "desktop", "film.mkv", file)

        network.up("desktop")
        network.up("ann")
        network.meet()
        network.put("desktop", changed, "--as", "film.mkv", "--new-version")
        network.put("ann", changed, "--as", "laptop.mkv")
        network.ask("desktop", "rm", "old.mkv")
        for name in ("ann", "desktop"):
            until(partial(network.lists, name, {"film.mkv", "laptop.mkv"}), f"{name} to list both files")
            assert same(network, name, "film.mkv", changed)
            assert same(network, name, "film.mkv", file, "--version", "1")
            assert same(network, name, "laptop.mkv", changed)

        # To the older version, a name that is no text is one like others.
        newer, older = ("desktop", "ann") if founder == "old" else ("ann", "desktop")
        icon = make_file(tmp_path / "Icon\r", 3)
        key = network.put(newer, icon)
        assert key == "Icon\U0010fe0d"
        until(partial(network.lists, older, {"film.mkv", "laptop.mkv", key}), f"{older} to list it")
        assert same(network, older, key, icon)

        # What is kept of folders with files is an empty folder to it, where files are already.
        (tmp_path / "album" / "in").mkdir(parents=True)
        photo = make_file(tmp_path / "album" / "in" / "sea.jpg", 4)
        network.ask(newer, "put", "-r", tmp_path / "album")
        until(partial(network.has, older, "album/in/sea.jpg"), f"{older} to list the photo")
        network.ask(older, "get", "-r", "album", "-o", tmp_path / "out")
        assert filecmp.cmp(photo, tmp_path / "out" / "album" / "in" / "sea.jpg", shallow=False)


@pytest.mark.full
def test_members_update_one_after_another(tmp_path: Path, old: Capsa) -> None:
    with mixed_network(tmp_path, old, old) as network:
        file = make_file(tmp_path / "film.mkv", 1)
        network.put("ann", file)
        for number, name in enumerate(("ben", "ann", "cleo")):
            network.upgrade(name)
            network.meet()
            network.put("ann", file, "--as", f"{number}.mkv")
            network.put(name, make_file(tmp_path / f"of-{name}.mkv", number))
            assert same(network, "ann", "film.mkv", file)


@pytest.mark.full
@pytest.mark.parametrize("node", ["old", "new"])
def test_commands_work_beside_a_node_of_the_other_version(tmp_path: Path, old: Capsa, node: str) -> None:
    """As after an update, until the node is started again."""
    one, other = (old, TODAY) if node == "old" else (TODAY, old)
    with mixed_network(tmp_path, one, other) as network:
        network.capsas["ann"] = other
        file, changed = make_file(tmp_path / "film.mkv", 1), make_file(tmp_path / "cut.mkv", 2)
        network.put("ann", file)
        network.put("ann", changed, "--as", "film.mkv", "--new-version")
        network.put("ann", file, "--as", "diary", "--private")
        network.ask("ann", "rm", "film.mkv")
        assert network.ask("ann", "bin", "list")["state"] == "whole"
        assert network.ask("ann", "bin", "restore", "film.mkv", "--version", "1")["key"] == "film.mkv"
        network.ask("ann", "wait")
        assert same(network, "ann", "film.mkv", file)
        assert network.ask("ann", "history", "film.mkv")["copies"]["durable"] == 3
        assert network.ask("ann", "status")["underreplicated"] == 0
        for words in (("info", "film.mkv"), ("top", "--count", "1"), ("unlock",), ("lock",), ("card",), ("kit",)):
            assert network.ask("ann", *words), words
        assert network.capsas["ann"].run(tmp_path / "ann", "doctor").last["checks"]


@pytest.mark.full
def test_newer_holders_make_copies_for_an_older_home_that_is_gone(tmp_path: Path, old: Capsa) -> None:
    """Also on an older node: it takes what any member sends it."""
    with mixed_network(tmp_path, old, TODAY) as network:
        network.join("dan", TODAY, host="ann")
        # Cleo repairs, too, and the others leave her share to her.
        for name in ("ben", "cleo", "dan"):
            network.stop(name)
            (tmp_path / name / "capsa.toml").write_text('listen = ["tcp://127.0.0.1:0"]\nrepair_after = "5s"\n')
            network.up(name)
        network.meet()
        file = make_file(tmp_path / "film.mkv", 1)
        network.put("ann", file)
        # `share` replaces a page of the catalog. The old page stays in the bin, and gets no new copies.
        size, cap = network.ask("ann", "status")["bytes"], network.ask("ann", "share", "film.mkv")["cap"]
        network.nodes.pop("ann").kill()
        others = ("ben", "cleo", "dan")
        until(lambda: all(network.ask(name, "status")["bytes"] >= size for name in others), "copies on all others")
        for name in ("ben", "dan"):
            network.stop(name)
        assert same(network, "cleo", cap, file)


@pytest.mark.full
def test_an_older_node_takes_part_in_transfers_at_full_speed(tmp_path: Path, old: Capsa) -> None:
    """With so many bytes, newer nodes send batches to all, and large records to each other."""
    with mixed_network(tmp_path, TODAY, old) as network:
        film = make_file(tmp_path / "film.mkv", 1, 80_000_000)
        network.put("ann", film)
        cap = network.ask("ann", "share", "film.mkv")["cap"]
        network.join("dan", old, host="ann")
        network.meet()
        assert same(network, "dan", cap, film)
