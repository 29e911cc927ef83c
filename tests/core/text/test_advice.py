from __future__ import annotations

import ast
import re
from importlib.resources import files
from pathlib import Path

import pytest

from capsa.api.keystore.unattended import WAYS
from capsa.core.text.advice import plain_advice, plain_message

SOURCE = Path(str(files("capsa")))
OPTION = re.compile(r"(?<![\w-])--[a-z]{2}")


@pytest.mark.parametrize(
    ("hint", "plain"),
    [
        ("Restore it under another path with --as.", ""),
        ("Check the disk. --new-version adds a version to it.", "Check the disk."),
        ("'capsa ls' lists all files.", ""),
        ("Give the passphrase, or run 'capsa unlock'.", "Give the passphrase."),
        (WAYS, "Under Settings, let capsa unlock your keys."),
        ("Run 'capsa repair' to see which.", "Run 'capsa repair' to see which."),
    ],
)
def test_hints_for_the_terminal_are_reworded_or_left_out(hint, plain):
    assert plain_advice(hint) == plain


def test_a_name_that_looks_like_an_option_does_not_cost_the_message():
    assert plain_message("a --draft.txt is gone. Add --anyway.") == "a --draft.txt is gone."


@pytest.mark.gate
def test_no_hint_of_an_error_keeps_an_option():
    calls = (
        node
        for layer in ("api", "client", "core", "node")
        for path in (SOURCE / layer).rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith("Error")
    )
    hints = [hint.value for call in calls for hint in call.args[1:2] if isinstance(hint, ast.Constant)]
    assert sum(bool(OPTION.search(hint)) for hint in hints) > 20
    assert [hint for hint in hints if OPTION.search(plain_advice(hint))] == []


def test_no_text_of_the_page_names_an_option():
    lines = (line for path in (SOURCE / "faces/http/page").glob("*.js") for line in path.read_text().splitlines())
    assert [line for line in lines if re.search(r"\w --[a-z]{2}", line.partition("// ")[0])] == []
