"""`capsa diff`: list the files that changed between two snapshots, or since a snapshot.

JSON: a line for each file, sorted by path, with `key, what` (`added`, `removed` or `changed`), `before` and `after`
(each `{kind, size, mtime}` or null), and `metadata_only` (true if the content is the same)
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections import Counter
from typing import Final

from capsa.api.snapshots.point_in_time import Change, list_changes
from capsa.core.files.names import prefix_spellings
from capsa.core.text.quantities import show_size
from capsa.frontends.cli.line_buffer import buffered_output
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.point_in_time import view_at
from capsa.frontends.cli.start import connect_command

_SIGNS: Final = {"added": "+", "removed": "-", "changed": "~"}

EXPLANATION: Final = (
    "WHEN is the id or name of a snapshot, a day or a time, as 'capsa snapshots' shows them, or 'now' for the files "
    "that are currently stored. In the output, + marks an added file, - a removed file and ~ a changed file. "
    "'metadata' means that only the time, owner, permissions or attributes changed. A moved file is shown as removed "
    "and added. Files that no snapshot covers are not compared."
)
EXAMPLES: Final = (
    ("capsa diff yesterday now photos/", "list what changed in a folder since yesterday"),
    ("capsa diff 2026-12-01 2026-12-15", "compare two days"),
    ("capsa --json diff yesterday now | jq -r .key", "print only the paths, for a script"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("before", metavar="WHEN", help="the earlier time")
    parser.add_argument("after", metavar="WHEN", help="the later time, or 'now'")
    parser.add_argument("prefix", nargs="?", default="", metavar="PREFIX", help="compare only paths with this prefix")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """List the files that were added, removed or changed between two times."""
    asked = prefix_spellings(options.prefix)
    counts = Counter[str]()
    size = 0
    async with connect_command(options, keys=True) as context:
        before, after = [await view_at(when, context, asked, screen) for when in (options.before, options.after)]
        async with buffered_output(screen):
            async for change in list_changes(before, after, options.prefix):
                counts[change.what] += 1
                size += (change.after.size if change.after else 0) - (change.before.size if change.before else 0)
                screen.document(change)
                screen.result(_as_text(change))
    sums = ", ".join(f"{counts[what]:,} {what}" for what in _SIGNS if counts[what])
    screen.note(f"{sums}; {'+' if size >= 0 else '-'}{show_size(abs(size))}" if counts else "Nothing changed.")


def _as_text(change: Change) -> str:
    sides = [side for side in (change.before, change.after) if side is not None]
    sizes = dict.fromkeys(show_size(side.size) if side.kind == "file" else side.kind for side in sides)
    what = "metadata" if change.metadata_only else " -> ".join(sizes)
    return f"{_SIGNS[change.what]} {what:>20}  {one_line(change.key)}"
