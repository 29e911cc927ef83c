"""`what-if` against real nodes: what is left without some of them, for files of this home and of another device."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import capsa
from capsa.api.results import LastCopies, Loss, Peer
from capsa.frontends.cli.commands.what_if import loss_lines
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start, until, until_alive


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, Path, NodeProcess]]:
    """Ann, whose file is also on Ben's node in the attic; with the file of her words, and that node."""
    folder = tmp_path_factory.mktemp("pair")
    ann, ben = folder / "ann", folder / "ben"
    (folder / "phrase").write_text(run_well(ann, "init", "--name", "Ann", "--copies", "1").last["phrase"])
    with start(ann):
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        with start(ben, "--zone", "attic") as node:
            until_alive(ann, 2)
            run_well(ann, "put", "-", "--as", "film", stdin=b"film")
            yield ann, folder / "phrase", node


def test_a_loss_is_told_in_words() -> None:
    ben = Peer("b" * 52, "o" * 52, "Ben", "attic", "alive", (), 0, 0, None)
    assert "This counts the copies on USB." in loss_lines(Loss((ben,), 40, 0, 0, 40, 0, targets=("USB",)))
    assert loss_lines(Loss((ben, ben), files=40, lost=0, one_copy=12, fewer=0, unknown=0)) == [
        "Without Ben: no file of yours lost, 12 with one copy left.",
        "Safe for your files: yes",
    ]
    assert loss_lines(Loss((ben,), files=40, lost=1, one_copy=0, fewer=30, unknown=2, silent=("Cleo",))) == [
        "Without Ben: 1 file of yours lost, 30 with fewer copies than wanted.",
        "Cleo did not answer, so the copies of 2 files could not be checked.",
        "Safe for your files: no",
    ]


def test_older_versions_and_the_last_copies_of_others_are_told() -> None:
    ben = Peer("b" * 52, "o" * 52, "Ben", "attic", "alive", (), 0, 0, None)
    others = (LastCopies("c" * 52, "Cleo", 2_000_000),)
    assert loss_lines(Loss((ben,), 40, 0, 0, 0, 0, older=2, in_snapshots=1, names=("a\nb", "c"), others=others)) == [
        "Without Ben: no file of yours lost.",
        "No copy left: 2 older versions, 1 file that only snapshots show.",
        "Among them: a\\x0ab, c.",
        "Of other members' files, no other computer that answers has 2.0 MB of Cleo's.",
        "Safe for your files: no",
    ]


def what_if(home: Path, *names: str, code: int = 0) -> dict[str, Any]:
    outcome = run(home, "what-if", *names)
    assert outcome.code == code, outcome
    return dict(outcome.last)


@pytest.mark.full
def test_programs_are_told_the_same(pair: tuple[Path, Path, NodeProcess]) -> None:
    ann, _, ben = pair
    with capsa.Client(ann, passphrase="") as home:
        loss, balance = home.what_if("Ben"), home.balance()
    assert ([peer.node for peer in loss.nodes], loss.one_copy, loss.safe) == ([ben.node], 1, True)
    assert [owner.name for owner in balance.owners] == ["Ben"]
    assert balance.kept_by > 0 == balance.kept_for


@pytest.mark.full
def test_what_is_left_is_counted(pair: tuple[Path, Path, NodeProcess]) -> None:
    ann, _, ben = pair
    left = {"files": 1, "lost": 0, "one_copy": 1, "fewer": 1, "unknown": 0, "safe": True, "targets": []}
    left |= {"older": 0, "in_snapshots": 0, "names": [], "fetchable": 0, "fetchable_size": 0, "unlisted": 0}
    left |= {"others": [], "others_counted": True, "offloaded_short": 0, "metadata": 0, "silent": []}
    for name in ("ben", "attic", ben.node):
        told = what_if(ann, name)
        [gone] = told.pop("nodes")
        assert (gone["node"], gone["name"], gone["zone"], told) == (ben.node, "Ben", "attic", left)
    told = what_if(ann, "Ann")
    assert (told["safe"], told["one_copy"]) == (True, 1)
    told = what_if(ann, "Ann", "attic", code=4)
    assert (told["lost"], told["one_copy"], told["safe"]) == (1, 0, False)
    assert "bring everything back" in run(ann, "what-if", "Ann").stderr
    assert "24 words" not in run(ann, "what-if", "Ann", "attic").stderr
    assert "Did you mean 'attic'?" in run(ann, "what-if", "attik").stderr
    assert run(ann, "what-if", "attik").code == 3


@pytest.mark.full
def test_who_leaves_is_told_that_others_may_lose_files(pair: tuple[Path, Path, NodeProcess]) -> None:
    """Ben has no files of his own, and Ann's only other copy."""
    ann, _, _ = pair
    assert "for other members" in run(ann.parent / "ben", "what-if", "Ben").stderr
    assert "for other members" not in run(ann, "what-if", "Ben").stderr
    assert "for other members" not in run(ann, "what-if", "Ann").stderr  # she keeps nothing for Ben


@pytest.mark.full
def test_files_of_another_device_are_proven_and_what_sleeps_is_not_known(
    pair: tuple[Path, Path, NodeProcess], tmp_path: Path
) -> None:
    ann, phrase, ben = pair
    laptop = tmp_path / "laptop"
    card = run_well(ann, "card").last["card"]
    run_well(laptop, "recover", card, "--phrase-file", str(phrase))
    with start(laptop, capacity="0"):
        until_alive(laptop, 3)
        told = what_if(laptop, "Ben")
        assert (told["files"], told["lost"], told["unknown"], told["one_copy"]) == (1, 0, 0, 1)
        assert what_if(laptop, "Ben", run_well(ann, "status").last["node"], code=4)["lost"] == 1
    ben.stop()
    until(lambda: run(ann, "what-if", "Ann").last["unknown"] == 1)
