"""The mount and WebDAV beside a released node, and with what a released computer of their owner stored."""

from __future__ import annotations

from functools import partial

import pytest

from tests.big.mounts import mounted, shell
from tests.frontends.dav.conftest import ALL, Drive, patch, up
from tests.frontends.dav.programs import as_word, copy_as_finder
from tests.homes import stop_all
from tests.node.network import noise
from tests.releases.capsas import PREVIOUS, TODAY, released, until
from tests.releases.networks import Network


@pytest.mark.big
def test_a_released_computer_reads_what_came_by_webdav_and_its_files_are_in_the_mount(tmp_path):
    old, network = released(PREVIOUS), Network(tmp_path)
    shell(tmp_path, "mkdir -p tree/d tree/empty; seq 400000 > tree/d/a; ln -s d/a tree/link; chmod 750 tree/d/a")
    try:
        network.capsas |= {"ann": old, "laptop": TODAY}
        (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
        network.up("ann")
        network.ask("laptop", "recover", network.ask("ann", "card")["card"], "--phrase-file", tmp_path / "phrase")
        network.nodes["laptop"] = up(tmp_path / "laptop")
        network.meet()
        network.ask("ann", "put", "-r", tmp_path / "tree")
        drive = Drive(tmp_path / "laptop", network.nodes["laptop"].dav, "--folder", "d", *ALL, folder="d")
        copy_as_finder(drive, "doc.txt", b"the first text")
        as_word(drive, data := noise(1_500_000))
        drive(207, "PROPPATCH", "doc.txt", patch("<Z:a>1</Z:a>"))
        drive(201, "PUT", "last", b"")

        until(partial(network.has, "ann", "d/last"), "the laptop's files")
        network.ask("ann", "get", "-r", "d", "-o", tmp_path / "old")
        assert {path.name: path.read_bytes() for path in (tmp_path / "old/d").iterdir()} == {
            "doc.txt": data,
            "last": b"",
        }
        with mounted(tmp_path / "laptop", tmp_path / "m"):
            assert not shell(tmp_path, "rsync -ai --omit-dir-times --checksum --dry-run m/now/tree/ tree/")
            assert (tmp_path / "m/now/d/doc.txt").read_bytes() == data
    finally:
        stop_all(list(network.nodes.values()))
