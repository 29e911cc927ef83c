"""`join` under the name of a member: that may be the member, who has lost a computer."""

from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from capsa.api.home.folder import DataDirectory
from tests.frontends.cli.inprocess import run
from tests.frontends.cli.terminals import AtTerminal


@pytest.fixture
def invite(tmp_path: Path) -> str:
    capsa.create_home(tmp_path / "ann", name="Ann")
    with capsa.Client(tmp_path / "ann") as ann:
        return ann.invite().invite


@pytest.mark.gate
@pytest.mark.parametrize(("name", "warned"), [("ann", True), ("Ben", False)])
def test_a_script_is_warned_and_joins(tmp_path: Path, invite: str, name: str, warned: bool) -> None:
    outcome = run(tmp_path / "new", "join", invite, "--name", name, "--no-passphrase")
    assert (outcome.code, "capsa recover" in outcome.stderr) == (0, warned)


@pytest.mark.full
@pytest.mark.parametrize(("answer", "code"), [("y", 7), ("n", 0)])
def test_a_person_is_asked_before_anything_is_made(tmp_path: Path, invite: str, answer: str, code: int) -> None:
    with AtTerminal(tmp_path / "new", "join", invite, "--name", "Ann", "--no-passphrase") as terminal:
        terminal.expect("Is that you? [y/N]")
        terminal.type(answer)
        assert terminal.end() == code
    assert DataDirectory.exists(tmp_path / "new") == (not code)
