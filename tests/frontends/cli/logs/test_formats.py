"""Lines of the log: for people, for programs, and for the journal of systemd."""

from __future__ import annotations

import json
import logging
import sys

import pytest

from capsa.frontends.cli.logs.setup import JournalFormat, JsonFormat, TextFormat

FORMATS = (TextFormat(), JournalFormat(), JsonFormat())


def record(text: str, *args: object, level: int = logging.WARNING) -> logging.LogRecord:
    made = logging.LogRecord("capsa", level, __file__, 1, text, args, None)
    made.facts = {"node": "abc"}
    return made


@pytest.mark.parametrize("form", FORMATS)
def test_a_name_from_outside_makes_no_line_of_its_own(form: logging.Formatter) -> None:
    line = form.format(record("%s is back", "Ben\n2026-12-20 ERROR capsa: burnt\x1b[2J\u202e"))
    assert "\n" not in line and "\x1b" not in line and "\u202e" not in line


@pytest.mark.parametrize("form", FORMATS)
def test_a_cap_is_in_no_line(form: logging.Formatter) -> None:
    secret = f"capsa-cap:{'abcd2345' * 10}"
    try:
        raise ValueError(secret)
    except ValueError:
        made = record("cannot read %s", secret)
        made.exc_info = sys.exc_info()
    line = form.format(made)
    assert "abcd2345" not in line and "(a cap)" in line and "ValueError" in line


def test_json_has_what_programs_need() -> None:
    told = json.loads(JsonFormat().format(record("%d nodes", 3)))
    assert told.pop("at").endswith("Z")
    assert told == {"level": "warning", "logger": "capsa", "message": "3 nodes", "fields": {"node": "abc"}}


@pytest.mark.parametrize(("level", "priority"), [("ERROR", 3), ("WARNING", 4), ("INFO", 6), ("DEBUG", 7)])
def test_the_journal_is_told_the_level_of_each_line(level: str, priority: int) -> None:
    made = record("it broke", level=logging.getLevelNamesMapping()[level])
    try:
        raise ValueError("a\nb")
    except ValueError:
        made.exc_info = sys.exc_info()
    lines = JournalFormat().format(made).splitlines()
    assert lines[0] == f"<{priority}>capsa: it broke"
    assert len(lines) > 2 and all(line.startswith(f"<{priority}>") for line in lines)
