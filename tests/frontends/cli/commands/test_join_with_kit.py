"""`join --kit`: adding a computer to an owner, as the hosts of a cluster are added."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.core.keystore.sample_kit import TEXT
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start
from tests.frontends.cli.terminals import AtTerminal
from tests.homes import stop_all


@pytest.fixture
def first(tmp_path: Path) -> Iterator[NodeProcess]:
    """The running first host, which has one file, and has written `kit.txt`."""
    run_well(tmp_path / "store1", "init", "--name", "store1", "--copies", "0")
    node = start(tmp_path / "store1")
    try:
        run_well(tmp_path / "store1", "put", "-", "--as", "greeting", stdin=b"Salve")
        run_well(tmp_path / "store1", "kit", "-o", str(tmp_path / "kit.txt"))
        yield node
    finally:
        stop_all([node])


@pytest.mark.full
def test_an_added_host_has_the_owners_files_and_the_command_can_be_repeated(tmp_path: Path, first: NodeProcess) -> None:
    command = ("join", "--kit", str(tmp_path / "kit.txt"), "--name", "store2", "--no-passphrase")
    joined = run_well(tmp_path / "store2", *command).last
    assert (joined["files"], joined["warnings"]) == (1, []) and "phrase" not in joined
    assert run_well(tmp_path / "store2", *command).last == joined
    with capsa.Client(tmp_path / "store2") as second:
        assert second.read("greeting") == b"Salve"
    assert len(run_well(tmp_path / "store1", "members").documents) == 1


@pytest.mark.full
def test_nobody_is_asked_to_replace_a_host_that_is_off(tmp_path: Path, first: NodeProcess) -> None:
    kit = str(tmp_path / "kit.txt")
    run_well(tmp_path / "store2", "join", "--kit", "-", "--name", "store2", stdin=Path(kit).read_bytes())
    with AtTerminal(tmp_path / "store3", "join", "--kit", kit, "--name", "store3", "--no-passphrase") as terminal:
        terminal.expect("This computer has joined.")
        terminal.expect("Keep it somewhere else")
        assert terminal.end() == 0


@pytest.mark.full
def test_a_newer_card_replaces_the_addresses_in_the_kit(tmp_path: Path, first: NodeProcess) -> None:
    stop_all([first])
    moved = start(tmp_path / "store1")
    try:
        card = run_well(tmp_path / "store1", "card").last["card"]
        assert run_well(tmp_path / "store2", "join", "--kit", str(tmp_path / "kit.txt"), card).last["files"] == 1
    finally:
        stop_all([moved])


@pytest.mark.parametrize(
    ("arguments", "text", "words"),
    [
        (("--kit", "-"), "capsa-invite:abcdef", "without --kit"),
        (("-",), TEXT, "use --kit FILE"),
        (("--kit", "-", "--again"), TEXT, "cannot be combined"),
        (("--kit", "-", "--invite-file", "invite.txt"), TEXT, "cannot be combined"),
    ],
    ids=["an invite as a kit", "a kit as an invite", "again", "two inputs"],
)
def test_mixed_up_inputs_are_refused(tmp_path: Path, arguments: tuple[str, ...], text: str, words: str) -> None:
    outcome = run(tmp_path / "new", "join", *arguments, stdin=text.encode())
    assert outcome.code == 2 and words in outcome.stderr + str(outcome.documents)
    assert not (tmp_path / "new").exists()
