"""The walks of the manual: shell blocks, each marked with the walk it belongs to and the machine it is typed on.

A mark is a comment before the block, which readers of the page do not see:

    <!-- walk: three machines, on: ben, brings: ben.txt from ann -->

A block is typed in a terminal of its own. `on: each` stands for every machine. `brings` is a file that the text says
was carried over; `script` names the file that the block is saved as, to be run.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[2]
README = ROOT / "README.md"
_NAMES = (
    *("guides/install", "guides/web-ui", "guides/tutorial", "guides/files", "guides/backup", "guides/upgrade"),
    *("guides/operate", "guides/networking", "guides/recover", "reference/http", "guides/s3", "guides/drives"),
)
PAGES = (README, *(ROOT / "docs" / f"{name}.md" for name in _NAMES))
"""The pages whose shell blocks must belong to walks, in the order in which they are read."""
EACH = "each"

_BLOCK = re.compile(r"(?:<!-- (?P<mark>[^>]*) -->\n)?```sh\n(?P<text>.*?)```", re.DOTALL)
_MARKS = {"walk", "on", "brings", "script"}


@dataclass(frozen=True, slots=True)
class Line:
    """A command as it is typed, and what the comment after it says."""

    command: str
    comment: str

    @classmethod
    def parse(cls, text: str) -> Line:
        command, _, comment = text.partition(" #")
        return cls(command.strip(), comment.strip())


@dataclass(frozen=True, slots=True)
class Block:
    """One block, to be typed in one terminal of one machine. `brings`: the file, and from which machine it comes."""

    walk: str
    on: str
    brings: tuple[str, str] | None
    script: str | None
    text: str

    @property
    def lines(self) -> list[Line]:
        return [Line.parse(line) for line in self.text.splitlines() if line]


def blocks_of(page: str) -> list[Block]:
    """The blocks that are marked, in order; raises `ValueError` at a mark that nobody understands."""
    return [_block(match["mark"], match["text"]) for match in _BLOCK.finditer(page) if match["mark"]]


def unmarked(page: str) -> list[str]:
    """The shell blocks that are part of no walk."""
    return [match["text"] for match in _BLOCK.finditer(page) if not match["mark"]]


def walk(name: str) -> Sequence[Block]:
    """The blocks of one walk, which may go over several pages; an `AssertionError` if there is none of this name."""
    blocks = [block for page in PAGES for block in blocks_of(page.read_text("utf-8")) if block.walk == name]
    assert blocks, f"the manual has no walk {name!r}"
    return blocks


def _block(mark: str, text: str) -> Block:
    said = dict(part.strip().partition(": ")[::2] for part in mark.split(","))
    if not {"walk", "on"} <= set(said) <= _MARKS:
        raise ValueError(f"Before a block stands <!-- {mark} -->, which nobody understands.")
    file, _, source = said.get("brings", "").partition(" from ")
    return Block(said["walk"], said["on"], (file, source) if file else None, said.get("script"), text)
