"""Packs beside released nodes: they hold and repair them, are waited for, and refuse what they cannot read."""

from __future__ import annotations

import random
from contextlib import contextmanager
from functools import partial

import pytest

from capsa import Client
from capsa.core.files.caps import parse_cap
from capsa.frontends.cli.exits import Exit
from tests.homes import stop_all
from tests.releases.capsas import BEFORE_PACKS, COMMITS, FIRST, TODAY, released, until
from tests.releases.family import segments
from tests.releases.homes import tree
from tests.releases.networks import Network, make_file, same

pytestmark = pytest.mark.full

FILES = 60


@pytest.fixture(scope="module", params=BEFORE_PACKS)
def old(request):
    return released(request.param)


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


def packed(network, prefix):
    """Count the files of a folder that lie in packs."""
    lines = TODAY.run(network.folder / "ann", "ls", prefix).documents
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


def waits_for(network):
    return {one["node"] for one in network.ask("ann", "status")["waits_for"]}


def assert_refuses(network, name, *words, saying="newer capsa"):
    """Run a command of a release that would write to `refused`: it must fail, say why, and write no file."""
    target = network.folder / "refused"
    outcome = network.capsas[name].run(network.folder / name, *words, "-o", target)
    assert outcome.code and saying in f"{outcome.stderr}{outcome.documents}", outcome
    assert not [path for path in (target, *target.rglob("*")) if path.is_file()]


def test_an_old_member_holds_the_packs_of_backups_and_put_waits_until_it_is_updated(tmp_path, old):
    with anns_network(tmp_path) as network:
        network.join("ben", old, host="ann")
        network.meet()
        assert waits_for(network) == {network.nodes["ben"].node}
        put = make_texts(tmp_path / "put")
        network.ask("ann", "put", "-r", put)
        assert packed(network, "put") == 0
        assert same(network, "ben", network.ask("ann", "share", "put/book")["cap"], put / "book")

        docs = make_texts(tmp_path / "docs")
        network.ask("ann", "backup", docs)
        assert packed(network, "docs") == FILES
        assert network.ask("ann", "info", "docs/book")["copies"]["durable"] == 2
        saying = "mistyped" if old.name == FIRST else "newer capsa"  # the first release knows one length of caps
        assert_refuses(network, "ben", "get", network.ask("ann", "share", "docs/book")["cap"], saying=saying)

        assert recover(network, "laptop", TODAY).code == Exit.DONE
        network.stop("ann")
        network.ask("laptop", "restore", "docs", "-o", tmp_path / "out")
        assert tree(tmp_path / "out" / "docs") == tree(docs), "from Ben alone"

        network.stop("ben")
        network.capsas["ben"] = TODAY
        for name in ("ann", "ben", "laptop"):
            network.up(name)
        network.meet()
        assert not waits_for(network)
        network.ask("ann", "put", "-r", make_texts(tmp_path / "later"))
        assert packed(network, "later") == FILES


def test_an_old_computer_of_the_owner_reads_all_that_is_written_while_it_is_there(tmp_path, old):
    with anns_network(tmp_path) as network:
        assert recover(network, "desktop", old).code == Exit.DONE
        network.up("desktop")
        network.meet()
        assert waits_for(network) == {network.nodes["desktop"].node}
        docs, put = make_texts(tmp_path / "docs"), make_texts(tmp_path / "put")
        network.ask("ann", "backup", docs)
        network.stop("desktop")
        assert TODAY.run(tmp_path / "ann", "put", "-r", put).code == Exit.FEWER_COPIES
        assert packed(network, "docs") == packed(network, "put") == 0
        network.up("desktop")
        until(partial(network.has, "desktop", "put/book"), "the desktop to list the put")
        for folder in (docs, put):
            network.ask("desktop", "get", "-r", folder.name, "-o", tmp_path / "back")
            assert tree(tmp_path / "back" / folder.name) == tree(folder)
        if old.name != FIRST:
            network.ask("desktop", "get", "-r", "docs", "--at", "latest", "-o", tmp_path / "then")
            assert tree(tmp_path / "then" / "docs") == tree(docs)

        configure(network, "ann", 'packs = "yes"')
        network.ask("ann", "put", "-r", make_texts(tmp_path / "forced"))
        assert packed(network, "forced") == FILES


def test_an_old_computer_that_comes_later_asks_for_an_update_and_destroys_nothing(tmp_path, old):
    with anns_network(tmp_path) as network:
        network.join("ben", old, host="ann")
        network.meet()
        docs = make_texts(tmp_path / "docs")
        network.ask("ann", "backup", docs)
        assert packed(network, "docs") == FILES
        assert recover(network, "desktop", old).last["warnings"]
        network.up("desktop")
        network.meet()
        assert_refuses(network, "desktop", "get", "-r", "docs")
        assert_refuses(network, "desktop", "get", "docs/book")
        tries = [("ls",), ("put", tmp_path / "phrase"), ("rm", "-r", "docs")]
        for words in tries if old.name == FIRST else [*tries, ("forget", "--keep-last", "1"), ("repair",)]:
            assert "newer capsa" in old.run(tmp_path / "desktop", *words).last["error"]["hint"], words
        network.stop("desktop")

        for name in ("ann", "ben"):
            network.ask(name, "bin", "empty")
        assert network.ask("ann", "verify")["missing"] == 0
        network.ask("ann", "restore", "docs", "-o", tmp_path / "back")
        assert tree(tmp_path / "back" / "docs") == tree(docs)
        assert packed(network, "docs") == FILES


def test_an_old_member_asks_for_an_update_to_read_packed_files_in_a_published_folder(tmp_path):
    """The first release reads no published folders."""
    with anns_network(tmp_path) as network:
        network.join("ben", released("0.2.0"), host="ann")
        network.meet()
        network.ask("ann", "backup", make_texts(tmp_path / "docs"))
        network.ask("ann", "publish", "docs", "--yes")
        listed = partial(network.capsas["ben"].run, tmp_path / "ben", "ls", "@Ann/docs")
        until(lambda: len(listed().documents) == FILES, "Ben to list the folder")
        assert_refuses(network, "ben", "get", "@Ann/docs/book")
        assert_refuses(network, "ben", "get", "-r", "@Ann/docs")


@pytest.mark.parametrize("release", [one for one in COMMITS if one not in BEFORE_PACKS])
@pytest.mark.parametrize(("writer", "reader"), [("ann", "desktop"), ("desktop", "ann")])
def test_a_release_with_packs_is_not_waited_for_and_each_restores_what_the_other_compacted(
    tmp_path, release, writer, reader
):
    with anns_network(tmp_path) as network:
        assert recover(network, "desktop", released(release)).code == Exit.DONE
        network.up("desktop")
        network.meet()
        assert not waits_for(network)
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


@pytest.mark.parametrize("release", [one for one in COMMITS if one != FIRST])
def test_old_holders_repair_packs_when_the_home_is_gone(tmp_path, release):
    """Holders of the first release repair no other node's blocks."""
    old = released(release)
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


def test_the_first_backup_after_the_upgrade_sends_neither_unchanged_nor_renamed_files_again(tmp_path, old):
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
