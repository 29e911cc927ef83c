"""Compare the output that a page shows with what a command printed.

Every word must be the same, except for what differs from run to run: ids, sizes, speeds, durations, dates, times,
addresses and ports. Counts must be the same. Spaces and line breaks do not matter, and `…` on the page stands for any
text, also for several lines or for none.
"""

from __future__ import annotations

import re
from typing import Final

from tests.frontends.cli.screens import ScreenModel

_NUMBER: Final = r"\d[\d,]*(?:\.\d+)?"
_MONTH: Final = "(?:January|February|March|April|May|June|July|August|September|October|November|December)"
_VARYING: Final = {
    "TOKEN": r"\bcapsa(?:-[a-z]+)?:[a-z0-9]{8,}",
    "DATE": rf"\b\d{{4}}-\d\d-\d\d|\b(?:Mon|Tues|Wednes|Thurs|Fri|Satur|Sun)day\b|\b\d\d? {_MONTH}(?: \d{{4}})?",
    "ADDRESS": r"\b\d+\.\d+\.\d+\.\d+(?::\d+)?",
    "TIME": r"T\d{6}Z|\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?",
    "SIZE": rf"\b{_NUMBER} ?(?:[kKMGT]i?B|B|bytes?)\b(?:/s)?",
    "AGO": rf"\b(?:just now|(?:{_NUMBER}|an?) (?:s|min|seconds?|minutes?) ago)\b",
    "DURATION": rf"\b{_NUMBER} ?(?:ms|s|min|h|seconds?|minutes?)\b",
    "ID": r"\b(?=[a-z]*\d)[a-z0-9]{8,}\b",
    "HOME": r"/home/[a-z]+",
}
_ANY_OF_THEM: Final = re.compile("|".join(f"(?P<{name}>{pattern})" for name, pattern in _VARYING.items()))
_ID: Final = "[a-z0-9]{8,}"
"""On a page, an id is told from a word by its digit. A printed id may happen to have none."""
_NOT_MOVING: Final = re.compile(r"\x1b\[[0-9;?]*(?:[hlm]|\Z)|\x1b\Z")
"""Colours, modes, and a sequence whose end has not arrived yet."""


def matches(shown_on_page: str, printed: str) -> bool:
    """Whether a command printed what the page shows."""
    pattern = ".*".join(_pattern(" ".join(part.split())) for part in shown_on_page.split("…"))
    return re.fullmatch(pattern, " ".join(printed.split())) is not None


def _pattern(text: str) -> str:
    parts, done = [], 0
    for found in _ANY_OF_THEM.finditer(text):
        kind = str(found.lastgroup)
        parts += [re.escape(text[done : found.start()]), f"(?:{_ID if kind == 'ID' else _VARYING[kind]})"]
        done = found.end()
    return "".join([*parts, re.escape(text[done:])])


def left_on_screen(written: str) -> str:
    """What stays on an endlessly wide terminal: no colours, and no progress bar that was drawn over or erased."""
    screen = ScreenModel(columns=1_000_000)
    screen.write(_NOT_MOVING.sub("", written.replace("\x1b[2K", "\r\x1b[K").expandtabs()))
    return "".join(f"{line}\n" for line in screen.shown)
