from __future__ import annotations

import pytest

from capsa.errors import UsageError
from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.options import VersionAsked
from capsa.frontends.cli.parser import help_on, parse
from tests.frontends.cli.inprocess import run


@pytest.mark.parametrize(
    "words",
    [
        ["--home", "/h", "--json", "--quiet", "ls"],
        ["ls", "--home", "/h", "--json", "--quiet"],
        ["--json", "ls", "--home=/h", "-q"],
    ],
)
def test_global_options_stand_before_or_after_the_command(words: list[str]) -> None:
    options = parse(words)
    assert (options.command, options.home, options.json, options.quiet) == ("ls", "/h", True, True)


@pytest.mark.parametrize(
    ("words", "same"),
    [
        ("--no-passphrase ls photos", "ls photos --no-passphrase"),
        ("--passphrase-file ls --json ls", "ls --passphrase-file ls --json"),
        ("-rq put a --exclude ls b", "put a b -r -q --exclude ls"),
        ("-o ls -q get x", "get x -o ls -q"),
        ("put a -r b --copies 2 c", "put a b c -r --copies 2"),
        ("put a -r -- -b", "put -r -- a -b"),
        ("--no-passphrase bin list x", "bin list x --no-passphrase"),
        ("bin --no-passphrase restore x -r y", "bin restore x y --no-passphrase -r"),
        ("get x --range -100", "get --range=-100 x"),
        ("--version 3 get x", "get --version 3 x"),
    ],
)
def test_options_stand_anywhere(words: str, same: str) -> None:
    assert parse(words.split()) == parse(same.split())


def test_an_option_behind_two_dashes_is_told_to_go_before_them() -> None:
    with pytest.raises(UsageError) as caught:
        parse(["get", "--", "-x.txt", "-o", "d"])
    assert (caught.value.message, caught.value.hint) == (
        "'-o' comes after '--', where every word is a name.",
        "Put options before '--'.",
    )
    assert parse(["get", "-o", "d", "--", "-x.txt"]).what == "-x.txt"


@pytest.mark.parametrize("words", [["--version"], ["put", "--version"], ["get", "--version"], ["--version", "up"]])
def test_the_version_is_asked_for_anywhere(words: list[str]) -> None:
    with pytest.raises(VersionAsked):
        parse(words)


@pytest.mark.parametrize(
    "words",
    [
        [],
        ["fetch"],
        ["put"],
        ["info"],
        ["ls", "a", "b"],
        ["ls", "--deep"],
        ["up", "--capacity"],
        ["put", "x", "--cop", "3"],  # no abbreviations: a later option could change what they mean
        ["--json"],
    ],
)
def test_what_is_not_understood_is_a_usage_error_with_a_hint(words: list[str]) -> None:
    with pytest.raises(UsageError) as caught:
        parse(words)
    assert caught.value.message.endswith(".")
    assert "--help" in caught.value.hint


def test_get_takes_the_version_of_a_file_where_the_others_ask_for_capsas_own() -> None:
    assert parse(["get", "x", "--version", "3"]).version == "3"
    assert parse(["get", "x", "--version", ""]).version == "", "a script's variable that is not set asks for nothing"
    assert parse(["get", "x"]).version is None
    with pytest.raises(VersionAsked):
        parse(["get", "--version"])
    with pytest.raises(UsageError, match="needs the number or id"):  # a script's variable that is not set, unquoted
        parse(["get", "x", "--version", "-o", "y"])


def test_help_names_every_command(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        parse(["--help"])
    assert ended.value.code == 0
    text = capsys.readouterr().out
    usual, others = (section.splitlines()[1:] for section in text.split("\n\n")[2:4])
    assert {line.split()[0] for line in usual} | set("".join(others).replace(",", "").split()) == set(SUMMARIES)
    assert len(text.splitlines()) <= 32
    listed = {line.split()[0] for line in help_on(None).splitlines() if line.startswith("  ") and line.split()}
    assert set(SUMMARIES) <= listed


def test_a_command_that_is_none_is_told() -> None:
    with pytest.raises(UsageError) as caught:
        parse(["fetch"])
    assert caught.value.message == "There is no command 'fetch'."


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        (["pput"], "'put'"),
        (["put", "x", "--copie", "3"], "'--copies'"),
        (["put", "x", "--exclud=*.o"], "'--exclude'"),
        (["get", "-dash.txt", "x"], "after '--'"),
        (["put", "-x.txt"], "after '--'"),
        (["put", "--recursiv"], "'--recursive'"),
        (["bin", "restore", "-x.txt"], "after '--'"),
        (["--no-pasphrase", "ls"], "'--no-passphrase'"),
    ],
)
def test_what_was_probably_meant_is_in_the_hint(words: list[str], meant: str) -> None:
    with pytest.raises(UsageError) as caught:
        parse(words)
    assert meant in caught.value.hint


@pytest.mark.parametrize(
    ("words", "hint"),
    [
        (["restore", "latest", "--target", "out"], "-o DIR"),
        (["restore", "docs", "--outptu", "out"], "'--output'"),
        (["backup", "docs", "--stdin-from-command", "dump"], "--stdin-from"),
        (["dump", "here"], "'capsa get STORED_PATH -o -'"),
    ],
)
def test_an_option_with_a_value_or_a_word_of_restic_gets_a_hint(words: list[str], hint: str) -> None:
    with pytest.raises(UsageError) as caught:
        parse(words)
    assert hint in caught.value.hint


@pytest.mark.parametrize("words", [["schedule"], ["help", "schedule"]])
def test_the_word_schedule_leads_to_the_option_of_backup(tmp_path, words):
    assert "'capsa backup FOLDER --daily 03:00'" in run(tmp_path, *words).stderr


@pytest.mark.safety
@pytest.mark.parametrize(
    ("words", "option"),
    [
        ("access add app --all-folders --can read --can add", "--can"),
        ("access --can read add app --all-folders --can=add", "--can"),
        ("--home one ls --home two", "--home"),
        ("--home one bin --home one list --home two", "--home"),
        ("get x -o one --output two", "--output"),
        ("get x -rotwo -o one", "--output"),
        ("forget --keep-last 100 --keep-last 1", "--keep-last"),
        ("rm x --version 1 --version 2", "--version"),
        ("unlock --for 8h --for 30d", "--for"),
        ("backup x --before one --before=", "--before"),
        ("up --lan on --lan off", "--lan"),
    ],
)
def test_an_option_that_is_given_twice_with_different_values_is_refused(words: str, option: str) -> None:
    with pytest.raises(UsageError) as refused:
        parse(words.split())
    assert refused.value.message == f"{option} takes one value, but was given different values."


@pytest.mark.parametrize(
    ("words", "same"),
    [
        ("--home h ls --home=h", "ls --home h"),
        ("get x -o one --output one -r -r", "get x -o one -r"),
        ("--json ls --json", "ls --json"),
    ],
)
def test_an_option_may_be_repeated_with_the_same_value(words: str, same: str) -> None:
    assert parse(words.split()) == parse(same.split())


def test_a_repeatable_option_collects_its_values() -> None:
    assert parse(["backup", "x", "--exclude", "a", "--exclude", "b"]).exclude == ["a", "b"]


def test_an_abbreviation_is_no_way_to_repeat_an_option() -> None:
    with pytest.raises(UsageError, match="'--fold' is not understood"):
        parse(["access", "add", "app", "--folder", "one", "--fold", "two"])


@pytest.mark.parametrize("words", ["restore docs --dismiss --in-place", "unlock --keychain --unattended"])
def test_contradicting_flags_are_refused(tmp_path, words: str) -> None:
    refused = run(tmp_path, *words.split())
    assert refused.code == 2 and refused.last["error"]["hint"] == "Leave out one of them."
