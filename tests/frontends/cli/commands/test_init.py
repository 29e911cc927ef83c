"""`init` asks a person only for a passphrase, and notes whether the recovery words were printed."""

from __future__ import annotations

import os
import re
import subprocess
from contextlib import redirect_stdout
from pathlib import Path

import pytest

import capsa
from capsa.api.keystore.kit import were_words_shown
from capsa.frontends.cli import main
from tests.frontends.cli import terminals
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.terminals import AtTerminal


def copies_in(home):
    return run_well(home, "copies").last["copies"]


@pytest.mark.full
@pytest.mark.parametrize("consent", ["y", ""])
def test_a_person_gets_one_copy_and_may_do_without_a_passphrase(tmp_path, consent):
    with AtTerminal(tmp_path / "home", "init") as terminal:
        terminal.expect("It is optional")
        dialogue = [("New passphrase: ", ""), ("unencrypted? [y/N] ", consent)]
        if not consent:
            dialogue += [("New passphrase: ", "a secret"), ("New passphrase again: ", "a secret")]
        for prompt, answer in dialogue:
            terminal.expect(prompt)
            terminal.type(answer)
        assert terminal.end() == 0
    assert copies_in(tmp_path / "home") == 1
    assert run_well(tmp_path / "home", "status").last["keys"] == ("open" if consent else "locked")


@pytest.mark.full
@pytest.mark.parametrize(("answers", "code"), [(["", "y"], 0), (["", "", ""], 2)])
def test_a_person_who_only_presses_enter_learns_how_to_do_without_a_passphrase(tmp_path, answers, code):
    with AtTerminal(tmp_path / "home", "init") as terminal:
        for consent in answers:
            for prompt, answer in (("New passphrase: ", ""), ("unencrypted? [y/N] ", consent)):
                terminal.expect(prompt)
                terminal.type(answer)
        assert terminal.end() == code
    assert "and then answer y" in terminal.shown and "differ" not in terminal.shown
    assert (tmp_path / "home").exists() == (code == 0)


@pytest.mark.parametrize(("options", "ids"), [([], 0), (["--verbose"], 3)])
def test_ids_are_printed_only_on_request(tmp_path, capsys, options, ids):
    assert main(["--home", str(tmp_path / "home"), "init", *options]) == 0
    printed = capsys.readouterr().out
    assert len(re.findall(r"\b[a-z2-7]{52}\b", printed)) == ids
    assert "capsa up" not in printed


@pytest.mark.full
@pytest.mark.parametrize("how", ["--json", "--quiet", "--copies=3", "no input", "script"])
def test_scripts_get_three_copies(tmp_path, monkeypatch, how):
    if how == "script":  # it has the terminal, and runs capsa as its child
        child = "import subprocess; sys.exit(subprocess.call([sys.executable, '-m', 'capsa', *sys.argv[1:]]))"
        monkeypatch.setattr(terminals, "_COMMAND", terminals._COMMAND.replace("sys.exit(main())", child))
    options, stdin = [how] if how.startswith("--") else [], subprocess.DEVNULL if how == "no input" else None
    with AtTerminal(tmp_path / "home", "init", "--no-passphrase", *options, stdin=stdin) as terminal:
        assert terminal.end() == 0
    assert copies_in(tmp_path / "home") == 3


@pytest.mark.parametrize("options", [[], ["--quiet"], ["--json"]], ids=str)
def test_words_that_were_printed_count_as_shown(tmp_path, capsys, options):
    assert main(["--home", str(home := tmp_path / "home"), "init", *options]) == 0
    printed = " ".join(capsys.readouterr().out.split())
    assert were_words_shown(home)
    assert run_well(home, "kit").last["phrase"] in printed


def test_words_that_a_program_gets_count_as_shown(tmp_path):
    capsa.create_home(tmp_path / "home")
    assert were_words_shown(tmp_path / "home")


@pytest.mark.gate
@pytest.mark.parametrize("to_file", [False, True])
def test_words_that_were_thrown_away_are_asked_for_until_a_kit_is_made(tmp_path, to_file):
    def warnings():
        return [one["level"] for one in run(home, "doctor").last["checks"] if one["name"] == "words"]

    home = tmp_path / "home"
    with Path(os.devnull).open("w") as nowhere, redirect_stdout(nowhere):
        assert main(["--home", str(home), "init", "--copies", "0"]) == main(["--home", str(home), "kit"]) == 0
    assert warnings() == ["note"]
    run_well(home, "put", __file__)
    assert warnings() == ["warning"]
    run_well(home, "kit", *(["-o", str(tmp_path / "kit.txt")] if to_file else []))
    assert not warnings()


def test_an_explicit_number_that_was_lowered_is_warned_of(tmp_path):
    run_well(home := tmp_path / "home", "init")
    run_well(home, "copies", "1")
    assert "lowered the number of copies from 3 to 1" in run(home, "put", __file__, "--copies", "3").stderr
