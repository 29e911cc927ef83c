"""Packs beside nodes of the previous release, and after an upgrade from a release that had none."""

from __future__ import annotations

import random
from contextlib import contextmanager

import pytest

from capsa import Client
from capsa.core.files.caps import parse_cap
from capsa.frontends.cli.exits import Exit
from tests.homes import stop_all
from tests.releases.capsas import BEFORE_PACKS, PREVIOUS, TODAY, released, until
from tests.releases.family import segments
from tests.releases.homes import tree
from tests.releases.networks import Network, make_file

pytestmark = pytest.mark.full

FILES = 60


@contextmanager
def anns_network(folder, copies=1):
    """Ann runs today's capsa, and is the only member so far."""
    network = Network(folder)
    try:
        network.capsas["ann"] = TODAY
        (folder / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", str(copies))["phrase"])
        network.up("ann")
        yield network
    finally:
        stop_all(list(network.nodes.values()))


def make_texts(folder):
    """Make many small files and a large one, all of which shrink; no other folder has their content or sizes."""
    chance = random.Random(folder.name)
    folder.mkdir()
    for name, size in {
        "book": chance.randrange(150_000, 160_000),
        **dict.fromkeys(map(str, range(FILES - 1)), 1000),
    }.items():
        (folder / name).write_text(chance.randbytes(size).hex())
    return folder


def recover(network, name, capsa):
    """Make another computer of Ann's; return how the command ended."""
    network.capsas[name] = capsa
    card = network.ask("ann", "card")["card"]
    return capsa.run(network.folder / name, "recover", card, "--phrase-file", network.folder / "phrase")


def configure(network, name, setting):
    network.stop(name)
    (network.folder / name / "capsa.toml").write_text(f'listen = ["tcp://127.0.0.1:0"]\n{setting}\n')
    network.up(name)
    network.meet()


def packed(network, prefix, name="ann"):
    """Count the files of a folder that lie in packs."""
    lines = TODAY.run(network.folder / name, "ls", prefix).documents
    assert len(lines) == FILES
    return sum(bool(parse_cap(line["cap"]).stored) for line in lines)


def blocks_in(home):
    """Return the ids of the blocks in a home's segments, without those that it discarded."""
    blocks = set()
    for data in segments(home).values():
        at = 64
        while data[at : at + 4] == b"cRec":
            kind, size = data[at + 4 : at + 5], int.from_bytes(data[at + 8 : at + 12], "little")
            if kind == b"\1":
                blocks.add(data[at + 24 : at + 56])
            elif kind == b"\5":
                blocks -= {data[one : one + 32].ljust(32, b"\0") for one in range(at + 88, at + 88 + size, 32)}
            at += 88 + -(-size // 8) * 8
    return blocks


@pytest.mark.parametrize("writer", ["ann", "ben"])
def test_both_releases_still_pack_in_a_mixed_network(tmp_path, writer):
    with anns_network(tmp_path) as network:
        network.join("ben", released(PREVIOUS), host="ann")
        network.meet()
        network.ask(writer, "backup", make_texts(tmp_path / "docs"))
        network.ask(writer, "put", "-r", make_texts(tmp_path / "put"))
        assert packed(network, "docs", writer) == packed(network, "put", writer) == FILES
        assert not network.ask(writer, "status")["waits_for"]


@pytest.mark.parametrize(("writer", "reader"), [("ann", "desktop"), ("desktop", "ann")])
def test_each_release_restores_what_the_other_compacted(tmp_path, writer, reader):
    with anns_network(tmp_path) as network:
        assert recover(network, "desktop", released(PREVIOUS)).code == Exit.DONE
        network.up("desktop")
        network.meet()
        docs = make_texts(tmp_path / "docs")
        network.ask(writer, "backup", docs)
        (docs / "book").unlink()
        network.ask(writer, "rm", "--from-snapshots", "docs/book")
        assert network.ask(writer, "compact")["moved"]
        for name in (writer, reader):
            network.ask(name, "bin", "empty")
        network.stop(writer)
        network.ask(reader, "restore", "docs", "-o", tmp_path / "back")
        assert tree(tmp_path / "back" / "docs") == tree(docs)


def test_old_holders_repair_packs_when_the_home_is_gone(tmp_path):
    old = released(PREVIOUS)
    with anns_network(tmp_path) as network:
        network.join("ben", old, host="ann")
        configure(network, "ben", 'repair_after = "5s"')
        docs = make_texts(tmp_path / "docs")
        network.ask("ann", "backup", docs)
        assert packed(network, "docs") == FILES
        network.stop("ann")
        network.ask("ann", "bin", "empty")
        needed = blocks_in(tmp_path / "ann")
        network.join("cleo", old, host="ben")
        until(lambda: needed <= blocks_in(tmp_path / "cleo"), "copies at Cleo's")
        network.stop("ben")
        network.capsas["laptop"] = TODAY
        network.ask("laptop", "recover", network.ask("cleo", "card")["card"], "--phrase-file", tmp_path / "phrase")
        network.ask("laptop", "restore", "docs", "-o", tmp_path / "back")
        assert tree(tmp_path / "back" / "docs") == tree(docs)


@pytest.mark.parametrize("version", BEFORE_PACKS)
def test_the_first_backup_after_the_upgrade_sends_neither_unchanged_nor_renamed_files_again(tmp_path, version):
    old = released(version)
    home, docs = tmp_path / "ann", tmp_path / "docs"
    docs.mkdir()
    for seed, name in enumerate(("letters", "texts")):
        make_file(make_texts(docs / name) / "film", seed, 1_200_000 + seed)
    old.ask(home, "init", "--copies", "0", "--no-passphrase")
    old.ask(home, "put", "-r", docs)
    caps = {line["cap"] for line in old.run(home, "ls").documents if line["kind"] == "file"}
    (docs / "texts").rename(docs / "writings")
    with Client(home, passphrase="") as ann:
        ann.backup(docs)
        assert {file.cap for file in ann.ls("docs")} == caps, "the same blocks"
        ann.restore_folder("docs", tmp_path / "back")
        assert tree(tmp_path / "back" / "docs") == tree(docs)

        make_texts(docs / "new")
        ann.backup(docs)
        assert all(file.movable for file in ann.ls("docs/new"))
