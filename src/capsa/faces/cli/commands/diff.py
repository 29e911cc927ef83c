"""`diff`: what changed between two snapshots, or since one."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections import Counter
from typing import Final

from capsa.api.snapshots.diff import compare
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.names import prefix_spellings
from capsa.core.snapshots.differences import Difference
from capsa.core.text.quantities import show_size
from capsa.faces.cli.line_buffer import gathering
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Json, Screen, one_line
from capsa.faces.cli.point_in_time import contents_then
from capsa.faces.cli.start import at_home
from capsa.faces.cli.versions import show_mtime, show_size_of

_SIGNS: Final = {"added": "+", "removed": "-", "changed": "~"}

EXPLANATION: Final = (
    "WHEN is a snapshot's name, a day or a time, as 'capsa snapshots' shows them; 'now' is what is stored now. + marks "
    "files that were added, - removed and ~ changed ones. A file that moved is removed and added."
)
EXAMPLES: Final = (
    ("capsa diff yesterday now photos/", "list what changed in a folder since yesterday"),
    ("capsa diff 2026-12-01 2026-12-15", "compare two days"),
    ("capsa --json diff yesterday now | jq -r .key", "print only the keys, for a script"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("before", metavar="WHEN", help="the earlier time")
    parser.add_argument("after", metavar="WHEN", help="the later time, or 'now'")
    parser.add_argument("prefix", nargs="?", default="", metavar="PREFIX", help="the beginning of the keys")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """List the files that were added, removed or changed between two times."""
    asked = prefix_spellings(options.prefix)
    counts = Counter[str]()
    size = 0
    async with at_home(options, keys=True) as context:
        before = await contents_then(options.before, context, asked, screen)
        after = await contents_then(options.after, context, asked, screen)
        prefix = await after.spelling(asked, prefix=True)
        async with gathering(screen):
            async for found in compare(before, after, prefix):
                what = _what(found)
                counts[what] += 1
                size += _size(found.after) - _size(found.before)
                screen.document(
                    {"key": found.key, "what": what, "before": _as_json(found.before), "after": _as_json(found.after)}
                )
                screen.result(_as_text(found, what))
    told = ", ".join(f"{counts[what]:,} {what}" for what in _SIGNS if counts[what])
    screen.note(f"{told}; {'+' if size >= 0 else '-'}{show_size(abs(size))}" if counts else "Nothing changed.")


def _what(found: Difference) -> str:
    if found.before is None:
        return "added"
    return "removed" if found.after is None else "changed"


def _size(version: VersionEntry | None) -> int:
    return 0 if version is None else version.size


def _as_json(version: VersionEntry | None) -> Json | None:
    if version is None:
        return None
    return {"kind": version.kind.name.lower(), "size": version.size, "mtime": show_mtime(version)}


def _as_text(found: Difference, what: str) -> str:
    sizes = dict.fromkeys(show_size_of(one) for one in (found.before, found.after) if one is not None)
    return f"{_SIGNS[what]} {' -> '.join(sizes):>20}  {one_line(found.key)}"
