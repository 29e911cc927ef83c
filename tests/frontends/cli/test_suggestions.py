"""Suggested commands run as they are printed."""

from __future__ import annotations

import shlex

import pytest

from capsa.frontends.cli import main
from capsa.frontends.cli.suggestions import with_home, wrap
from tests.frontends.cli.commands.backing import ann, write
from tests.frontends.cli.inprocess import run_well

__all__ = ["ann"]


@pytest.mark.parametrize(
    ("text", "home", "expected"),
    [
        ("Run 'capsa up', and wait.", "/b", "Run 'capsa --home /b up', and wait."),
        ("Run 'capsa up' or 'capsa ls'.", "/b", "Run 'capsa --home /b up' or 'capsa --home /b ls'."),
        ("Run: capsa free deleted d", "/b", "Run: capsa --home /b free deleted d"),
        ("Run:\n    capsa rm -- -d\nNow.", "/b", "Run:\n    capsa --home /b rm -- -d\nNow."),
        ("Run `capsa rm 'a b'` now.", "/b", "Run `capsa --home /b rm 'a b'` now."),
        ("Ben's disk: run 'capsa up'.", "/my home", "Ben's disk: run `capsa --home '/my home' up`."),
    ],
)
def test_a_suggested_command_names_the_data_directory_once(text, home, expected):
    assert with_home(text, home) == with_home(expected, home) == expected


@pytest.mark.parametrize(
    "text",
    [
        "Run 'capsa recover --home DIR --from DISK'.",
        "Run 'capsa status' there.",
        "Check that with 'capsa members --all' on another computer.",
        "Create a new data directory with 'capsa recover'.",
        "Your friend runs 'capsa join' and 'capsa up'.",
        "Run 'capsa status'\n     there.",
        "Ask another member to run 'capsa rotate'.",
        "They give it to 'capsa join --again'.",
        "For a second device, create a separate\n  data directory with 'capsa recover'.",
        "See 'capsa help invite'.",
        "The disk is full: capsa keeps 5 GB free.",
        "Stored notes/capsa backup.txt",
    ],
)
def test_prose_and_commands_for_another_data_directory_stay_as_they_are(text):
    assert with_home(text, "/b") == text


@pytest.mark.parametrize("width", range(10, 90, 7))
@pytest.mark.parametrize("command", ["'capsa target sync --check'", "capsa --home /a/b acknowledge --bad-sectors"])
def test_a_command_is_never_broken_across_lines(command, width):
    text = f"To keep using the disk, which may be failing, run: {command}"
    lines = wrap(text, width)
    assert any(command in line for line in lines)
    assert " ".join(lines) == text


@pytest.mark.safety
def test_a_pasted_suggestion_frees_space_in_the_named_data_directory_and_not_in_the_usual_one(
    ann, home_in_advice, monkeypatch, capsys
):
    home_in_advice()
    monkeypatch.setenv("CAPSA_HOME", str(ann.home))
    second = ann.folder / "second home"
    run_well(second, "init", "--name", "Ann", "--copies", "0")
    write(ann.docs, {"thesis": "thesis" * 400_000})
    for _ in range(2):
        for home in (ann.home, second):
            run_well(home, "backup", "docs")
        (ann.docs / "thesis").unlink(missing_ok=True)
    assert main(["--home", str(second), "du"]) == 0
    [command] = [line.partition("Run: ")[2] for line in capsys.readouterr().out.splitlines() if "free deleted" in line]

    assert main([*shlex.split(command)[1:], "--yes"]) == 0

    ann("restore", "docs/thesis", "-o", "out")
    assert main(["--home", str(second), "restore", "docs/thesis", "-o", "none"]) == 3


@pytest.mark.gate
def test_a_listed_file_whose_name_looks_like_advice_keeps_its_name(ann, home_in_advice):
    home_in_advice()
    write(ann.docs, {"run 'capsa up' first": ""})
    ann.backup()
    assert "run 'capsa up' first" in ann.text("ls", "docs/")
