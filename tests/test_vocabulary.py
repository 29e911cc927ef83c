"""Help texts, messages, docstrings and the web UI use the standard terms of the field, which readers know."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator, Mapping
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
DOCSTRING_TERMS = STANDARD_TERMS | {
    r"faces?|doors?": "frontend",
    r"so many": "the number of",
    r"^the same(?: for| as| with|(?=,))": "a sentence that is understood without the previous docstring",
}
"""The patterns for docstrings, which add the phrases that cannot be understood without the code."""
IDENTIFIERS = {"(list of files)", "this home"}
"""Strings that are stored or that programs read: the name in a certificate, and a name in the node's report."""

_SQL = re.compile(r"\b(SELECT|CREATE TABLE|WHERE)\b")
_SCRIPT_STRING = re.compile(r'^\s*//.*|"([^"\n]*)"|`([^`]*)`', re.MULTILINE)


def private_terms(texts: Iterable[str], terms: Mapping[str, str] = STANDARD_TERMS) -> list[str]:
    """Say for each private term in the texts what to write instead. Single words are identifiers, not prose."""
    any_term = re.compile(rf"\b(?:{'|'.join(terms)})\b", re.IGNORECASE)
    prose = [text for text in texts if " " in text and text not in IDENTIFIERS and any_term.search(text)]
    return [
        f"write '{instead}' instead of {found[0]!r} in: {text[:200]}"
        for text in prose
        for term, instead in terms.items()
        if (found := re.search(rf"\b(?:{term})\b", text, re.IGNORECASE))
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


def docstrings(source: str) -> Iterator[str]:
    """Yield each docstring of a module as one line, including those of fields. Names in backticks are masked."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Expr(value=ast.Constant(value=str(text))):
                yield re.sub("`[^`]*`", "NAME", " ".join(text.split()))


def test_help_and_man_pages_use_standard_terms() -> None:
    texts = [" ".join(show(name).split()) for name in (None, *SUMMARIES) for show in (help_on, page)]
    assert not private_terms(texts)


@pytest.mark.gate
def test_messages_use_standard_terms() -> None:
    files = [file for file in SOURCE.rglob("*.py") if SOURCE / "testing" not in file.parents]
    assert not private_terms(text for file in files for text in python_strings(file.read_text("utf-8")))


@pytest.mark.gate
def test_docstrings_use_standard_terms() -> None:
    texts = (text for file in SOURCE.rglob("*.py") for text in docstrings(file.read_text("utf-8")))
    assert not private_terms(texts, DOCSTRING_TERMS)


def test_the_web_ui_uses_standard_terms() -> None:
    files = [file for file in (SOURCE / "frontends" / "http" / "page").iterdir() if file.suffix in (".js", ".html")]
    texts = ["".join(found) for file in files for found in _SCRIPT_STRING.findall(file.read_text("utf-8"))]
    assert "Back up now" in texts
    assert not private_terms(texts)


def test_a_private_term_is_found_in_a_message() -> None:
    source = '"""Of this home."""\nraise Error(f"The list of files in {path} is lost.", "Use --home, or home.json.")'
    [found] = private_terms(python_strings(source))
    assert found.startswith("write 'catalog' instead of 'list of files'")


def test_a_private_term_is_found_in_the_docstring_of_a_field_but_not_in_a_quoted_name() -> None:
    source = 'class Limits:\n    """See `verdict`."""\n    files: int\n    """After so\n    many."""'
    [found] = private_terms(docstrings(source), DOCSTRING_TERMS)
    assert found.startswith("write 'the number of' instead of 'so many'")
