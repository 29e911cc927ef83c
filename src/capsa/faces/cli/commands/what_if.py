"""`what-if`: what would be lost with some nodes."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import asdict

from capsa.api.copies.what_if import predict
from capsa.api.members.network import ask_balance
from capsa.api.results import Loss
from capsa.core.ids import format_id
from capsa.core.text.quantities import count_of, show_size
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen, show_name
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "Answers for all your files, not for those of other members: ask them before a node that stores theirs leaves. "
    "Files that another of your computers stored are judged by their first block. Exit code 0: no file would be lost. "
    "Exit code 4: some would be, or it is unknown, as other nodes do not answer."
)
EXAMPLES: Final = (
    ("capsa what-if attic", "see what is left if the house of that zone burns"),
    ("capsa what-if Ben Cleo", "see whether two members can leave at once"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "names", nargs="+", metavar="NODE|OWNER|ZONE", help="names or ids, as 'capsa peers' shows them; also this node"
    )
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Tell what would be left of this owner's files without some nodes; `FEWER_COPIES` unless all would be."""
    async with at_home(options, keys=True, members=True) as context:
        loss = await predict(context, options.names)
        here = any(one.node == format_id(context.home.node) for one in loss.nodes)
        kept = (await ask_balance(context)).kept_for if here else 0
    nodes = [{"node": one.node, "owner": one.owner, "name": one.name, "zone": one.zone} for one in loss.nodes]
    screen.document(asdict(loss) | {"nodes": nodes, "safe": loss.safe})
    screen.result("\n".join(loss_lines(loss)))
    if kept:
        screen.note(
            f"This computer also keeps {show_size(kept)} for other members. Only they can find out whether they would "
            "lose files: ask them to run 'capsa what-if', too."
        )
    if here:
        screen.note("With this computer its keys are lost, too: your 24 words bring everything back ('capsa recover').")
    return Exit.DONE if loss.safe else Exit.FEWER_COPIES


def loss_lines(loss: Loss) -> list[str]:
    """Return the answer for people: what is left, and whether that is all."""
    names = ", ".join(dict.fromkeys(show_name(one.name, one.node) for one in loss.nodes))
    left = [f"{count_of(loss.lost, 'file') if loss.lost else 'no file'} of yours lost"]
    if loss.one_copy:
        left.append(f"{loss.one_copy:,} with one copy left")
    if loss.fewer > loss.one_copy:
        left.append(f"{loss.fewer:,} with fewer copies than wanted")
    lines = [f"Without {names}: {', '.join(left)}.", f"Safe for your files: {'yes' if loss.safe else 'no'}"]
    if loss.unknown:
        lines.insert(
            1, f"Not known: {count_of(loss.unknown, 'file')} whose other copies are on nodes that are offline."
        )
    return lines
