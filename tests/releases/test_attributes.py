"""Backups with attributes beside the owner's other computers: released ones, and one that takes a lost one's place."""

from __future__ import annotations

import os
import stat
from functools import partial

import pytest

from tests.homes import stop_all
from tests.releases.capsas import PREVIOUS, TODAY, released, until
from tests.releases.networks import Network, make_file


@pytest.mark.big
def test_a_released_computer_lists_and_fetches_a_backup_and_a_successor_restores_all_of_it(tmp_path):
    old, network, docs = released(PREVIOUS), Network(tmp_path), tmp_path / "docs"
    (docs / "sub").mkdir(parents=True)
    for name in ("one", "sub/two"):
        make_file(docs / name, 1, 100_000)
    (docs / (deep := "/".join(["e\u0301" * 80] * 8))).mkdir(parents=True)
    (docs / deep / "deep").write_text("deep")
    os.link(docs / "one", docs / "twin")
    os.setxattr(docs / "one", "user.tags", b"tax" * 1000)
    (docs / "sub").chmod(0o3775)
    try:
        network.capsas |= {"ann": old, "laptop": TODAY, "new": TODAY}
        (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
        network.up("ann")
        recover = ("recover", network.ask("ann", "card")["card"], "--phrase-file", tmp_path / "phrase", "--name")
        network.ask("laptop", *recover, "laptop")
        network.up("laptop")
        network.meet()
        network.ask("laptop", "backup", docs, "--time", "2001-01-01")
        network.ask("laptop", "backup", docs, "--exclude-if-present", ".nobackup")
        until(partial(network.has, "ann", "docs/twin"), "the laptop's backup")
        network.ask("ann", "get", "-r", "docs", "-o", tmp_path / "old")
        assert (tmp_path / "old" / "docs" / "twin").read_bytes() == (docs / "one").read_bytes()
        network.ask("ann", "get", "-r", "docs", "--at", "latest", "-o", tmp_path / "then")
        assert network.ask("ann", "find", "two")["key"] == "docs/sub/two"
        network.ask("ann", "verify")

        network.stop("laptop")
        network.ask("new", *recover, "new")
        assert "--as new-docs" in TODAY.run(tmp_path / "new", "backup", docs).stderr
        network.ask("new", "recover", "--replaces", "laptop")
        network.up("new")
        network.ask("new", "restore", "docs", "-o", tmp_path / "back")
        back = tmp_path / "back" / "docs"
        assert (os.getxattr(back / "twin", "user.tags"), (back / "one").stat().st_nlink) == (b"tax" * 1000, 2)
        assert stat.S_IMODE((back / "sub").stat().st_mode) == 0o3775
        network.ask("new", "restore", "docs", "--at", "2002-01-01", "--into", tmp_path / "imported")
        assert [(top / deep / "deep").read_text() for top in (back, tmp_path / "imported")] == ["deep"] * 2
        (back / "sub" / "two").unlink()
        summary = TODAY.run(tmp_path / "new", "backup", back).documents[-2]["backup"]
        assert (summary["new"], summary["changed"], summary["gone"], summary["failed"]) == (
            1,
            0,
            1,
            0,
        )  # `sub` is empty
    finally:
        stop_all(list(network.nodes.values()))
