"""Secrets at a real terminal: asked for, never shown, and Ctrl-C leaves the terminal as it was."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.api.home.folder import DataDirectory
from capsa.api.home.recovery_phrase import phrase_of
from capsa.core.members.cards import CONTACTS_MAX, Contact, format_card, make_card
from tests.core.cast import seed
from tests.core.genuine import CARD
from tests.frontends.cli.lockers import make_locked
from tests.frontends.cli.terminals import AtTerminal
from tests.homes import owner_keys

HERE = tuple(Contact(seed(f"node {n}"), seed("owner"), (f"tcp://127.0.0.1:9?{'x' * 90}",)) for n in range(CONTACTS_MAX))
CARD_TEXT = format_card(make_card(CARD.founding_statement, CARD.secret, HERE))
"""Of a large network: longer than the lines that a terminal lets people edit."""
SECRET = "correct horse bättery"
CTRL_C, CTRL_D = b"\x03", b"\x04"


@pytest.fixture
def locked(tmp_path: Path) -> Path:
    """A home whose keys have a passphrase."""
    return make_locked(tmp_path / "home", SECRET).root


@pytest.mark.full
def test_a_new_passphrase_is_typed_twice_alike_and_then_asked_for(tmp_path: Path) -> None:
    home = tmp_path / "home"
    with AtTerminal(home, "init") as terminal:
        terminal.expect("New passphrase: ")
        assert not terminal.echoes()
        terminal.type(SECRET)
        terminal.expect("New passphrase again: ")
        terminal.type("something else")
        terminal.expect("passphrases differ")
        for prompt in ("New passphrase: ", "New passphrase again: "):
            terminal.expect(prompt)
            terminal.type(SECRET)
        assert terminal.end() == 0
        assert terminal.echoes()
        assert SECRET not in terminal.shown
        assert "something else" not in terminal.shown
    assert owner_keys(DataDirectory.open(home), SECRET).owner == DataDirectory.open(home).owner
    with AtTerminal(home, "ls") as terminal:
        terminal.expect(f"Passphrase of {home}: ")
        terminal.type("wrong")
        terminal.expect("does not unlock")
        terminal.expect("Passphrase of")
        terminal.type(f"{SECRET}\na second line that was pasted with it")
        assert terminal.end() == 0
        assert SECRET not in terminal.shown
        assert not terminal.has_input()


@pytest.mark.steady
def test_who_does_not_know_the_passphrase_is_asked_three_times(locked: Path) -> None:
    with AtTerminal(locked, "ls") as terminal:
        for _ in range(3):
            terminal.expect("Passphrase of")
            terminal.type("a guess")
        assert terminal.end() == 9
        assert terminal.shown.count("Passphrase of") == 3


@pytest.mark.full
@pytest.mark.parametrize("words", [["init"], ["ls"]], ids=" ".join)
def test_ctrl_c_at_the_question_ends_the_command_and_the_terminal_shows_again_what_is_typed(
    tmp_path: Path, locked: Path, words: list[str]
) -> None:
    home = tmp_path / "new" if words == ["init"] else locked
    with AtTerminal(home, *words) as terminal:
        terminal.expect("New passphrase" if words == ["init"] else "assphrase")
        terminal.expect(": ")
        assert not terminal.echoes()
        terminal.press(CTRL_C)
        assert terminal.end() == 130
        assert terminal.echoes()
        assert "Traceback" not in terminal.shown
    assert not (tmp_path / "new").exists()


@pytest.mark.full
def test_who_types_nothing_gets_nothing(tmp_path: Path, locked: Path) -> None:
    for home, words, key, code in ((locked, "ls", b"\n", 9), (tmp_path / "new", "init", CTRL_D, 2)):
        with AtTerminal(home, words) as terminal:
            terminal.expect("New passphrase: " if words == "init" else ": ")
            terminal.press(key)
            assert terminal.end() == code
    assert not (tmp_path / "new").exists()


@pytest.mark.full
def test_nobody_is_asked_who_said_that_there_is_no_passphrase(locked: Path) -> None:
    for words, environment in ((["ls", "--no-passphrase"], {}), (["ls"], {"CAPSA_PASSPHRASE": ""})):
        with AtTerminal(locked, *words, environment=environment) as terminal:
            assert terminal.end() == 9
            assert "Passphrase of" not in terminal.shown


@pytest.mark.full
def test_a_changed_passphrase_is_asked_for_old_and_new(locked: Path) -> None:
    with AtTerminal(locked, "passphrase") as terminal:
        terminal.expect("Passphrase of")
        terminal.type(SECRET)
        for prompt in ("New passphrase: ", "New passphrase again: "):
            terminal.expect(prompt)
            terminal.type("another one")
        assert terminal.end() == 0
    assert owner_keys(DataDirectory.open(locked), "another one").owner == DataDirectory.open(locked).owner


@pytest.mark.steady
def test_words_that_are_pasted_in_lines_are_all_read_and_none_goes_to_the_shell(tmp_path: Path) -> None:
    words = phrase_of(seed("entropy")).split()
    lines = [" ".join(words[start : start + 6]) for start in range(0, len(words), 6)]
    with AtTerminal(tmp_path / "home", "recover", CARD_TEXT) as terminal:
        terminal.expect("24 recovery words: ")
        terminal.press("Jörgs Wörter\n".encode("latin-1"))
        terminal.type("My words\n\n" + "\n".join(lines[:2]))
        terminal.expect("12 of 24 words so far.")
        terminal.expect(": ")
        assert not terminal.echoes()
        terminal.type("\n".join([*lines[2:], "", "capsa-card:abc", "Some words more"]))
        terminal.expect("New passphrase: ")
        terminal.press(CTRL_C)
        assert terminal.end() == 130
        assert terminal.echoes()
        assert not terminal.has_input()
        assert not set(words) & set(terminal.shown.split())


@pytest.mark.full
def test_who_gives_up_is_told_how_many_words_came(tmp_path: Path) -> None:
    with AtTerminal(tmp_path / "home", "recover", CARD_TEXT) as terminal:
        terminal.expect("24 recovery words: ")
        terminal.type("abandon abandon abandon")
        terminal.expect("3 of 24 words so far.")
        terminal.type("")
        assert terminal.end() == 2
        assert "but there are 3" in terminal.shown


@pytest.mark.full
def test_a_card_longer_than_a_terminals_lines_is_pasted_whole(tmp_path: Path) -> None:
    assert len(CARD_TEXT) > 4096
    with AtTerminal(tmp_path / "home", "recover") as terminal:
        terminal.expect("Enter: ")
        terminal.type(CARD_TEXT[:1000])
        terminal.expect("not complete yet")
        terminal.press(b"xy\x7f\x7f" + CARD_TEXT[1000:].encode())
        terminal.press(b"\n")
        terminal.expect("24 recovery words: ")
        assert CARD_TEXT[:20] not in terminal.shown
        terminal.press(CTRL_C)
        assert terminal.end() == 130
        assert terminal.echoes()


@pytest.mark.full
def test_who_pastes_no_invite_is_told_so(tmp_path: Path) -> None:
    for key in (b"\n", CTRL_D):
        with AtTerminal(tmp_path / "home", "join") as terminal:
            terminal.expect("Enter: ")
            terminal.type("Hello")
            terminal.expect("not complete yet")
            terminal.press(key)
            assert terminal.end() == 2
            assert "not an invite" in terminal.shown
