"""Find the manual's pages, and check their links as they work in the repository. External URLs are not fetched."""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token

ROOT: Final = Path(__file__).parents[2]
_PATTERNS: Final = ("*.md", "docs/**/*.md", "benchmarks/*.md", "examples/*.md")


def find_pages(root: Path) -> list[Path]:
    """Return the Markdown files of the manual."""
    return [page for pattern in _PATTERNS for page in sorted(root.glob(pattern))]


def slug(heading: str) -> str:
    """Return the anchor that GitHub gives a heading: in lower case, without punctuation, with hyphens for spaces."""
    return re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", "-")


@cache
def _parse(text: str) -> list[Token]:
    return MarkdownIt().enable("table").parse(text)


@cache
def _anchors(text: str) -> set[str]:
    """Return the anchors of a page's headings. A repeated heading gets the suffixes -1, -2 and so on."""
    counts = Counter(
        slug("".join(child.content for child in title.children or ()))
        for opening, title in pairwise(_parse(text))
        if opening.type == "heading_open"
    )
    return {f"{anchor}-{number}" if number else anchor for anchor, count in counts.items() for number in range(count)}


def local_links(text: str) -> Iterator[str]:
    """Yield the destinations of a page's links and images, except for external URLs."""
    for block in _parse(text):
        for token in block.children or ():
            link = token.attrs.get("href", token.attrs.get("src"))
            if isinstance(link, str) and not urlsplit(link).scheme:
                yield unquote(link)


def destination(page: Path, link: str) -> Path:
    """Return the file or folder to which a link on a page leads."""
    path = link.partition("#")[0]
    return Path(os.path.normpath(page.parent / path)) if path else page


def broken_links(page: Path, text: str, root: Path = ROOT) -> Iterator[str]:
    """Yield the links in a page's text that lead to no file, folder or heading of the repository."""
    for link in local_links(text):
        path = destination(page, link)
        _, has_anchor, anchor = link.partition("#")
        exists = bool(link) and path.is_relative_to(root) and path.exists()
        if not exists or (has_anchor and (path.suffix != ".md" or anchor not in _anchors(path.read_text("utf-8")))):
            yield link
