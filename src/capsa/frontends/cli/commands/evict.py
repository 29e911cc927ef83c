"""`capsa evict`: stop storing a member's data on this computer, and move the data to other nodes.

Retained data is moved, too.

JSON: `owners[{owner, name, left, last, stuck}]`. `left` is the number of the owner's bytes that are still here, and at
least `last` of those bytes are on no other reachable computer. `stuck` is true if no other node accepted the data at
the last attempt.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.advice import Advice
from capsa.api.copies.eviction import advise_deletion, evict
from capsa.api.results import EvictedOwner
from capsa.core.text.quantities import show_size
from capsa.errors import UsageError
from capsa.frontends.cli.output import Screen, show_name
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "This computer stops storing data for an evicted owner. The owner's files are not lost: the node first checks "
    "that other nodes have all copies, sends the missing ones, and only then deletes its own, which can take hours. "
    "Data for which no other node has space stays here. The owner remains a member of the network. Without a name, "
    "the command lists the evicted owners and how much of their data is still here."
)
EXAMPLES: Final = (
    ("capsa evict Ben", "free the space that Ben's files use here"),
    ("capsa evict", "show how much data still has to be moved"),
    ("capsa evict --undo Ben", "store Ben's files again"),
)
_ADVICE: Final = "Invite another person, or ask others for more space. The node tries again."


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("names", nargs="*", metavar="OWNER", help="names or ids, as 'capsa members' shows them")
    parser.add_argument("--undo", action="store_true", help="store these owners' files again")


async def main(options: Namespace, screen: Screen) -> None:
    """Stop storing the named members' data (or resume it, with `--undo`), and list all evicted members."""
    if options.undo and not options.names:
        raise UsageError("--undo needs the names of the evicted owners.", "'capsa evict' lists who is evicted.")
    async with connect_command(options, members=True) as context:
        evicted = await evict(context, options.names, undo=options.undo)
        advice = await advise_deletion(context, evicted)
    screen.document({"owners": evicted})
    screen.result("\n".join(_line(one, advice.get(one.owner)) for one in evicted) or "No owner is evicted.")


def _line(one: EvictedOwner, deletion: Advice | None) -> str:
    left = f"{show_size(one.left)} to be moved to other nodes" if one.left else "nothing is stored here"
    if one.stuck:
        left = f"{show_size(one.left)} stay here for now: no other node takes them."
    last = f"\n  {show_size(one.last)} are on no other computer that answers, and stay until one has them."
    advice = f"\n  {deletion or _ADVICE}" if deletion or one.stuck else ""
    return f"{show_name(one.name, one.owner)}: {left}{last if one.last else ''}{advice}"
