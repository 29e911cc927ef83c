"""Help texts, messages and the web UI use the standard terms of the field, which readers know and search for."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.manual.pages import page
from capsa.frontends.cli.parser import help_on

SOURCE = Path(__file__).parents[1] / "src" / "capsa"
STANDARD_TERMS = {
    r"(?<!-)(a|the|this|that|its|your|my|new|another|capsa|no|at) homes?(?! (directory|network))(?![./]\w)": (
        "data directory, node or household"
    ),
    r"lists? of (your )?files": "catalog",
    r"(another|same|file's|folder's) keys?(?! (file|than))|key of a file|a key is needed": "path or name",
    r"verdict": "health status",
    r"way back": "recovery",
    r"kept folders?|folders to keep": "scheduled backup",
    r"shed(s|ding)?": "drop the local copy",
    r"heirs?|(a|its|the|your) successor": "remaining computer, replacement computer",
    r"(a|the|another) road|roads": "transport",
    r"(no|more|has|have|leaves) room": "disk space or bandwidth",
    r"opens? (the|your|my) keys|open keys": "unlock",
    r"(lies?|lay) (in|on|at|there|beside|behind|within)": "is stored in",
    r"mend(s|ed)?": "fix or repair",
    r"anew": "again",
    r"end(s|ed) with (exit code|\d)": "exits with status",
    r"small pictures?": "thumbnail",
    r"capsa meant|add --meant|backup --meant": "acknowledge",
}
"""Patterns of terms that only capsa used, and what to write instead."""
IDENTIFIERS = {"(list of files)", "this home"}
"""Strings that are stored or that programs read: the name in a certificate, and a name in the node's report."""

_PATTERNS = {re.compile(rf"\b(?:{term})\b", re.IGNORECASE): instead for term, instead in STANDARD_TERMS.items()}
_ANY = re.compile(rf"\b(?:{'|'.join(STANDARD_TERMS)})\b", re.IGNORECASE)
_SQL = re.compile(r"\b(SELECT|CREATE TABLE|WHERE)\b")
_SCRIPT_STRING = re.compile(r'^\s*//.*|"([^"\n]*)"|`([^`]*)`', re.MULTILINE)


def private_terms(texts: Iterable[str]) -> list[str]:
    """Say for each private term in the texts what to write instead. Single words are identifiers, not prose."""
    prose = [text for text in texts if " " in text and text not in IDENTIFIERS and _ANY.search(text)]
    return [
        f"write '{instead}' instead of {found[0]!r} in: {text[:200]}"
        for text in prose
        for pattern, instead in _PATTERNS.items()
        if (found := pattern.search(text))
    ]


def python_strings(source: str) -> Iterator[str]:
    """Yield the string literals of a module, except for docstrings, SQL and the messages of assertions."""
    pending: list[ast.AST] = [ast.parse(source)]
    while pending:
        node = pending.pop()
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            if not _SQL.search(node.value):
                yield node.value
        elif not isinstance(node, ast.Assert) and not (isinstance(node, ast.Expr) and type(node.value) is ast.Constant):
            pending += ast.iter_child_nodes(node)


def test_help_and_man_pages_use_standard_terms() -> None:
    texts = [" ".join(show(name).split()) for name in (None, *SUMMARIES) for show in (help_on, page)]
    assert not private_terms(texts)


@pytest.mark.gate
def test_messages_use_standard_terms() -> None:
    files = [file for file in SOURCE.rglob("*.py") if SOURCE / "testing" not in file.parents]
    assert not private_terms(text for file in files for text in python_strings(file.read_text("utf-8")))


def test_the_web_ui_uses_standard_terms() -> None:
    files = [file for file in (SOURCE / "frontends" / "http" / "page").iterdir() if file.suffix in (".js", ".html")]
    texts = ["".join(found) for file in files for found in _SCRIPT_STRING.findall(file.read_text("utf-8"))]
    assert "Back up now" in texts
    assert not private_terms(texts)


def test_a_private_term_is_found_in_a_message_but_not_in_a_docstring() -> None:
    source = '"""Of this home."""\nraise Error(f"The list of files in {path} is lost.", "Use --home, or home.json.")'
    [found] = private_terms(python_strings(source))
    assert found.startswith("write 'catalog' instead of 'list of files'")
