"""Every command that a message anywhere in the source suggests is understood by the real parser."""

from __future__ import annotations

import ast
import re
import shlex
from collections import defaultdict
from contextlib import suppress
from functools import cache
from importlib import import_module
from importlib.resources import files
from pathlib import Path

import pytest

from capsa.advice import advise
from capsa.errors import UsageError
from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.parser import parse

pytestmark = pytest.mark.gate

SOURCE = Path(str(files("capsa")))
COMMAND = rf"(?<![\w./-])capsa (?:--home \S+ )?(?:{'|'.join(SUMMARIES)})\b"
OPTION = r"(?<![\w-])--[a-z]{2}"
SAMPLES = {"N": "2", "number": "2", "what": "deleted"}
"""Values for the placeholders and fields that the parser itself checks."""


def name_of(node):
    return getattr(node.func, "id", "") if isinstance(node, ast.Call) else ""


def text_of(node):
    """Return a string literal with `{}` for each field of an f-string; nothing for other nodes."""
    if isinstance(node, ast.JoinedStr):
        return "".join(text_of(part) or "{}" for part in node.values)
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""


@cache
def found():
    """Return the source's `advice` calls, its other `strings`, and its plain `hints`, each with its place."""
    nodes = defaultdict(list)
    for path in SOURCE.rglob("*.py"):
        module, text = path.relative_to(SOURCE).as_posix(), path.read_text()
        if module.startswith(("testing/", "advice.py")) or not re.search(f"{COMMAND}|{OPTION}|capsa.advice", text):
            continue
        waiting = [ast.parse(text)]
        while waiting:
            node = waiting.pop()
            place, name = f"{module}:{getattr(node, 'lineno', 0)}", name_of(node)
            if name in ("advise", "at_terminal"):
                nodes["advice"].append((place, node))
            elif text_of(node):
                nodes["strings"].append((place, text_of(node)))
            elif not (isinstance(node, ast.Expr) and text_of(node.value)):  # a docstring is no message
                waiting += ast.iter_child_nodes(node)
            if name.endswith("Error") or name == "Finding":
                nodes["hints"] += [(place, text_of(hint)) for hint in node.args[3 if name == "Finding" else 1 :]]
    return nodes


def template_of(place, node):
    if isinstance(node, ast.Name) and node.id.isupper():
        return getattr(import_module(f"capsa.{place.partition('.')[0].replace('/', '.')}"), node.id)
    assert isinstance(node, ast.Constant), f"{place}: a template must be a literal or a constant"
    return node.value


def advice_with(name):
    """Yield the place of each template, and the advice that it gives if all its values are this name."""
    assert len(found()["advice"]) > 250
    for place, call in found()["advice"]:
        template = template_of(place, call.args[0])
        given = {keyword.arg: keyword.value for keyword in call.keywords}
        web = template_of(place, given.pop("web")) if "web" in given else None if name_of(call) == "advise" else ""
        fields = re.findall(r"\{(\w+)", f"{template} {web}") if None in given else given
        yield place, advise(template, web, **{field: SAMPLES.get(field, name) for field in fields})


@cache
def parsed(command):
    """Return the values that the parser reads from a command line, or else its objection."""
    with suppress(SystemExit):  # --help
        try:
            options = parse([SAMPLES.get(word, word) for word in shlex.split(command)[1:]])
        except UsageError as error:
            return error.message
        return [str(one) for value in vars(options).values() for one in (value if type(value) is list else [value])]
    return []


@pytest.mark.parametrize("name", ["Ann's old $photos", "--odd"])
def test_every_remedy_is_a_whole_command_in_which_each_name_arrives(name):
    faults = []
    for place, advice in advice_with(name):
        for remedy in advice.remedies:
            values, names = parsed(remedy.command), sum(word.endswith(name) for word in remedy.arguments)
            if isinstance(values, str) or values.count(name) != names:
                faults.append(f"{place}: {remedy.command}: {values}")
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize("word", ["--yes", "<", ">", "|", "&&"])
def test_no_remedy_answers_its_own_question_or_needs_the_syntax_of_a_shell(word):
    assert not [place for place, advice in advice_with("a") for one in advice.remedies if word in one.arguments]


def test_every_command_that_other_text_mentions_exists_with_its_options():
    mentioned = [
        (place, one) for place, text in found()["strings"] for one in re.findall(f"'({COMMAND}[^'{{]*)'", text)
    ]
    assert len(mentioned) > 100
    faults = [
        f"{place}: {command}: {objection}"
        for place, command in mentioned
        if isinstance(objection := parsed(command), str) and not re.search("required|expected one", objection)
    ]
    assert not faults, "\n".join(faults)


def test_no_name_is_put_into_a_command_by_hand():
    by_hand = rf"(?!capsa (help|top)){COMMAND}( [^'.,;\n]*)?\{{\}}"
    faults = [f"{place}: {text}" for place, text in found()["strings"] if re.search(by_hand, text)]
    assert not faults, "\n".join(faults)


def test_no_hint_gives_the_web_ui_an_option_without_its_command():
    plain = [(place, hint) for place, hint in found()["hints"] if re.search(f"{COMMAND}|{OPTION}", hint)]
    worded = [(place, re.sub(f"{COMMAND}[^']*", "", advice.web)) for place, advice in advice_with("a")]
    faults = [
        f"{place}: {hint}"
        for place, hint in plain + [one for one in worded if re.search(OPTION, one[1])]
        if not place.startswith(("frontends/cli/", "frontends/s3/", "frontends/dav/"))  # these never reach the web UI
    ]
    assert not faults, "\n".join(faults)


def test_no_text_of_the_page_names_an_option():
    lines = (line for path in (SOURCE / "frontends/http/page").glob("*.js") for line in path.read_text().splitlines())
    assert [line for line in lines if re.search(r"\w --[a-z]{2}", line.partition("// ")[0])] == []
