"""`capsa snapshot`: create a snapshot of the current state of a stored folder.

The command reads nothing from your disk. The exit status is 4 if some of the files lack copies, and 5 if some are known
to be lost.

JSON: `id, name, time, files, bytes, device, pinned, imported`, and these fields:

- `prefix`, `folder`: The stored folder (empty for all files), and the local folder that was backed up (or null).
- `partial`: Whether the backup could not read some files.
- `complete`: Whether the snapshot is not partial, and has all its copies.
- `unread[]`: The files that the backup could not read, or their folders if there are many.
- `changing[]`: The files that changed while the backup read them.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.copies.outlook import ask_outlook
from capsa.api.snapshots.create import make_snapshot
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, show_size
from capsa.frontends.cli.commands.snapshots import snapshot_as_json
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "A snapshot records the current version of each stored file. These versions are kept until you forget the "
    "snapshot with 'capsa forget', even if you remove the files. A snapshot does not duplicate any file data."
)
EXAMPLES: Final = (
    ("capsa snapshot", "create a snapshot of all stored files"),
    ("capsa snapshot photos --name 'before the trip'", "create a named snapshot of one folder"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", default="", metavar="PREFIX", help="a stored folder (default: everything)")
    parser.add_argument("--name", metavar="NAME", default="", help="a name for the snapshot")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit | None:
    """Make a snapshot of a folder, or of everything."""
    async with connect_command(options, keys=True, members=True) as context:
        made = await make_snapshot(context, options.prefix, options.name)
        advice = (await ask_outlook(context)).advise_without_members()
    screen.document(snapshot_as_json(made))
    screen.say(f"{count_of(made.files, 'file')}, {show_size(made.size)} in the snapshot {made.id[:ID_SHOWN]}")
    if made.damaged:
        screen.note("Some of its data is lost. 'capsa verify' names the files.")
        return Exit.INTEGRITY
    if made.lacking:
        screen.note(
            advice.text or "Incomplete until all copies are made: the node does that, and 'capsa wait' waits for it."
        )
        return Exit.FEWER_COPIES
    return None
