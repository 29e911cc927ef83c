"""The examples of the manual: blocks of code, each marked with the test that runs it.

A mark is a comment before the block, which readers of the page do not see:

    <!-- walk: three machines, on: ben, brings: ben.txt from ann -->

A block is typed in a terminal of its own. `on: each` stands for every machine. `brings` is a file that the text says
was carried over. `script` names the file that the block is saved as, to be run; `appends` names a file that the block
is added to. In a `console` block, commands follow `$ `, and the other lines are what the command above must print
(`tests.walks.outputs`).

A block that is not typed, such as a configuration of nginx, has a name by which its test fetches it:

    <!-- example: nginx for WebSocket -->
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from markdown_it import MarkdownIt

ROOT = Path(__file__).parents[2]
README = ROOT / "README.md"
_FIRST = (
    *("guides/install", "guides/web-ui", "guides/tutorial", "guides/files", "guides/backup", "guides/upgrade"),
    *("guides/operate", "guides/networking", "guides/recover", "reference/http", "guides/s3", "guides/drives"),
)
GUIDES = (README, *sorted((ROOT / "docs" / "guides").glob("*.md")), ROOT / "docs" / "reference" / "new-keys.md")
"""The pages on which a test must run every example."""
PAGES = tuple(
    dict.fromkeys([README, *(ROOT / "docs" / f"{name}.md" for name in _FIRST), *sorted((ROOT / "docs").rglob("*.md"))])
)
"""All pages, in the order in which a walk goes through them."""
EACH = "each"

_COMMENT = re.compile(r"\s*<!-- (.*) -->\s*")
_MARKS = {"walk", "on", "brings", "script", "appends"}
_EXAMPLE = "example: "


@dataclass(frozen=True, slots=True)
class Line:
    """A command as it is typed, what the comment after it says, and its output if the page shows that."""

    command: str
    comment: str
    output: str | None = None

    @classmethod
    def parse(cls, text: str, output: str | None = None) -> Line:
        command, _, comment = text.partition(" #")
        return cls(command.strip(), comment.strip(), output)


@dataclass(frozen=True, slots=True)
class Block:
    """One block, to be typed in one terminal of one machine. `brings`: the file, and from which machine it comes."""

    walk: str
    on: str
    brings: tuple[str, str] | None
    script: str | None
    text: str
    appends: str | None = None
    shows_output: bool = False

    @property
    def lines(self) -> list[Line]:
        text = re.sub(r"\\\n *", "", self.text)
        if not self.shows_output:
            return [Line.parse(line) for line in text.splitlines() if line]
        before, *commands = re.split(r"^\$ ", text, flags=re.MULTILINE)
        assert not before, f"no command prints {before!r}"
        return [Line.parse(*command.partition("\n")[::2]) for command in commands]


@dataclass(frozen=True, slots=True)
class _Code:
    mark: str | None
    language: str
    text: str


def blocks_of(page: str) -> list[Block]:
    """The blocks that belong to walks, in order; raises `ValueError` at a mark that nobody understands."""
    return [_block(code.mark, code) for code in _code_of(page) if code.mark and not code.mark.startswith(_EXAMPLE)]


def examples_of(page: str) -> dict[str, str]:
    """The blocks that are marked as examples, by name."""
    marked = ((code.mark or "", code.text) for code in _code_of(page))
    return {mark.removeprefix(_EXAMPLE): text for mark, text in marked if mark.startswith(_EXAMPLE)}


def unmarked(page: str) -> list[str]:
    """The blocks without a mark, fenced or indented, in any language."""
    return [code.text for code in _code_of(page) if not code.mark]


def walk(name: str) -> Sequence[Block]:
    """The blocks of one walk, which may go over several pages; an `AssertionError` if there is none of this name."""
    blocks = [block for text in _pages_with(f"walk: {name}") for block in blocks_of(text) if block.walk == name]
    assert blocks, f"the manual has no walk {name!r}"
    return blocks


def example(name: str) -> str:
    """The text of the one example of this name."""
    [page] = _pages_with(f"<!-- {_EXAMPLE}{name} -->")
    return examples_of(page)[name]


def _pages_with(mark: str) -> list[str]:
    return [text for page in PAGES if mark in (text := page.read_text("utf-8"))]


def _code_of(page: str) -> list[_Code]:
    lines = ["", *page.splitlines()]  # `lines[n]` stands before a block whose first line has the index n
    found = []
    for token in MarkdownIt().parse(page):
        if token.type in {"fence", "code_block"} and token.map:
            mark = _COMMENT.fullmatch(lines[token.map[0]])
            found.append(_Code(mark[1] if mark else None, token.info, token.content))
    return found


def _block(mark: str, code: _Code) -> Block:
    said = dict(part.strip().partition(": ")[::2] for part in mark.split(","))
    if not {"walk", "on"} <= set(said) <= _MARKS:
        raise ValueError(f"Before a block stands <!-- {mark} -->, which nobody understands.")
    file, _, source = said.get("brings", "").partition(" from ")
    brings = (file, source) if file else None
    return Block(
        said["walk"], said["on"], brings, said.get("script"), code.text, said.get("appends"), code.language == "console"
    )
