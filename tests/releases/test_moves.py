"""What was moved, as released nodes find it: they hold it, read it, and remove it."""

from __future__ import annotations

from functools import partial

import pytest

from tests.releases.capsas import PREVIOUS, TODAY, released, until
from tests.releases.networks import make_file, mixed_network, same


@pytest.mark.big
def test_a_released_computer_reads_its_own_file_after_another_one_moved_it(tmp_path):
    old = released(PREVIOUS)
    with mixed_network(tmp_path, old, old) as network:
        first, second = make_file(tmp_path / "a.bin", 1), make_file(tmp_path / "other", 2)
        network.put("ann", first, "--private")
        caps = [network.ask("ann", "share", "a.bin")["cap"]]
        network.put("ann", second, "--as", "a.bin", "--new-version")
        (tmp_path / "phrase").write_text(network.phrase)
        network.capsas["desktop"] = TODAY
        network.ask("desktop", "recover", network.ask("ben", "card")["card"], "--phrase-file", tmp_path / "phrase")
        network.up("desktop")
        network.meet()

        moved = network.ask("desktop", "mv", "a.bin", "in/b.bin")
        assert (moved["versions"], moved["copies"]["durable"]) == (2, 3)
        caps.append(moved["cap"])
        network.ask("desktop", "mv", "in/b.bin", "c.bin")
        until(partial(network.lists, "ann", {"c.bin"}), "Ann to list the new name")
        for name in network.nodes:
            network.ask(name, "bin", "empty")
        assert same(network, "ann", "c.bin", second)
        assert same(network, "ann", "c.bin", first, "--version", "1")
        assert same(network, "ben", caps[0], first)
        assert same(network, "ben", caps[1], second)

        network.ask("desktop", "cp", "c.bin", "d.bin")
        until(partial(network.has, "ann", "d.bin"), "Ann to list the copy")
        network.ask("ann", "rm", "c.bin")
        until(partial(network.lists, "desktop", {"d.bin"}), "the desktop to see the removal")
        for name in network.nodes:
            network.ask(name, "bin", "empty")
        assert same(network, "ann", "d.bin", second)
