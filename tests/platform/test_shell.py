"""The contract of the commands that are printed for the user to paste."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from capsa.shell import (
    expand_tildes,
    platform_wording,
    quote_all,
    quote_for_windows,
    quoting_hint,
    set_variables,
)


@pytest.mark.parametrize(
    ("word", "typed"),
    [
        ("D:\\Fotos\\März", "D:\\Fotos\\März"),
        ("Ann's files", '"Ann\'s files"'),
        ("a&b", '"a&b"'),
        ("", '""'),
        ("D:\\My Photos\\", '"D:\\My Photos\\\\"'),
        ("Ann's $(calc)", "'Ann''s $(calc)'"),
        ("a\u201d; b\u2019", "'a\u201d; b\u2019\u2019'"),
    ],
)
def test_words_are_quoted_for_the_shells_of_windows(word, typed):
    assert quote_for_windows(word) == typed


@pytest.mark.steady
def test_a_pasted_command_gets_its_words(tmp_path):
    (script := tmp_path / "my script.py").write_text("import json, sys; print(json.dumps(sys.argv[1:]))")
    words = ["My Documents", "Ann's", "a&b", "D:\\Photos", "D:\\My Photos\\", ""]
    command = quote_all([sys.executable, str(script), *words])
    assert json.loads(subprocess.run(command, shell=True, stdout=subprocess.PIPE, check=True).stdout) == words


def test_a_leading_tilde_is_expanded_only_where_no_shell_does_it():
    typed, others = ["~", "~/Documents", "~\\Documents"], ["~$*.docx", "~ann/x", "a/~/b", "*~"]
    expanded = expand_tildes(typed + others, lambda word: "HOME" + word[1:], "win32")
    assert expanded == ["HOME", "HOME/Documents", "HOME\\Documents", *others]
    assert expand_tildes(typed, lambda word: "HOME" + word[1:], "linux") == typed


def test_a_quotation_mark_that_a_backslash_escaped_is_recognised():
    for word in ('E:"', '.\\My Photos"', 'C:\\My Photos" --to E:\\', 'C:\\My Photos" --to E:"'):
        assert "backslash" in quoting_hint(["backup", word], "win32")
        assert not quoting_hint(["backup", word], "linux")
    assert not quoting_hint(["backup", "E:\\", "--before", 'echo "a b" c', '"a b.exe" c'], "win32")


def test_variables_and_hints_are_written_for_the_system():
    values = {"KEY": "a+b/c", "PLACE": "Ann's $(b)"}
    assert set_variables(values, "linux") == """export KEY=a+b/c PLACE='Ann'"'"'s $(b)'"""
    assert set_variables(values, "win32") == "$env:KEY = 'a+b/c'; $env:PLACE = 'Ann''s $(b)'"
    assert [platform_wording("a", on_windows="b", system=system) for system in ("linux", "darwin", "win32")] == [
        "a",
        "a",
        "b",
    ]
