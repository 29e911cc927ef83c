"""Extract the text from a saved HTML page."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

_TAG: Final = re.compile(r"<(?P<closes>/?)(?P<name>\w*+)[^<>]*+>")
"""Matches an HTML tag. Its quantifiers are possessive, so that an unclosed tag causes no backtracking."""
_REFERENCE: Final = re.compile(r"&#?\w{1,8};")
_UNSEEN: Final = frozenset(("style", "script", "title"))
"""Elements whose text a page does not show."""


def readings(text: str) -> Iterator[str]:
    """Yield the text as it is; then, if it has tags, what a browser would show."""
    yield text
    if _TAG.search(text):
        yield _shown(text)


def _shown(page: str) -> str:
    """Return the text of a page, with white space between elements, in time linear in its length."""
    from html import unescape  # slow to import, and few texts are HTML

    pieces: list[str] = []
    end, hidden = 0, False
    for tag in _TAG.finditer(page):
        if not hidden:
            pieces.append(page[end : tag.start()])
        if tag["name"].lower() in _UNSEEN:
            hidden = not tag["closes"]
        end = tag.end()
    if not hidden:
        pieces.append(page[end:])
    return _REFERENCE.sub(lambda found: unescape(found[0]), " ".join(pieces))
