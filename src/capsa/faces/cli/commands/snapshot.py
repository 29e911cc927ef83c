"""`snapshot`: keep a folder as it is now."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.snapshots.create import make_snapshot
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, show_size
from capsa.faces.cli.commands.snapshots import snapshot_as_json
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "It shows the current version of each file, and these stay stored until it is forgotten ('capsa forget'), even if "
    "they are removed. No data is sent twice."
)
EXAMPLES: Final = (
    ("capsa snapshot", "keep everything as it is now"),
    ("capsa snapshot photos --name 'before the trip'", "keep a folder, and give that a name"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", default="", metavar="PREFIX", help="a folder (default: everything)")
    parser.add_argument("--name", metavar="N", default="", help="a name, by which it can be found")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> Exit | None:
    """Make a snapshot of a folder, or of everything."""
    async with at_home(options, keys=True, members=True) as context:
        made = await make_snapshot(context, options.prefix, options.name)
    screen.document(snapshot_as_json(made))
    screen.say(f"{count_of(made.files, 'file')}, {show_size(made.size)} in the snapshot {made.id[:ID_SHOWN]}")
    if made.lacking:
        screen.note("Incomplete until all copies are made: the node does that, and 'capsa wait' waits for it.")
        return Exit.FEWER_COPIES
    return None
