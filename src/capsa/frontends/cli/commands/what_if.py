"""`capsa what-if`: predict which files would be lost if certain nodes failed.

For the files that another of your computers stored, the members have to prove every block, which takes as long as
`verify`. The command also spends up to ten seconds on counting other members' last copies. The copies on
[targets](../guides/targets.md) on other disks are counted too.

JSON: `nodes[{node, owner, name, zone}], safe`, and these fields:

- `files`: The number of current files.
- `lost`, `one_copy`, `fewer`: How many current files would have no copy, one copy, and fewer copies than wanted (which
  includes the files with one copy).
- `targets`: The names of the independent targets whose copies were counted. A file on one computer and on such a target
  is not in `one_copy`, but may be in `fewer`.
- `older`, `in_snapshots`: How many older versions, and versions that are only in snapshots, would have no copy.
- `unknown`, `silent`: The number of files and versions whose other copies are on computers that did not answer, and the
  names of those computers.
- `unlisted`: The number of your computers whose newest catalog cannot be read.
- `names`: Up to eight stored paths of files that would or might be lost.
- `fetchable`, `fetchable_size`: The number and size of the endangered files that can still be read now.
- `others[{owner, name, size}]`: Other members' data that no other reachable computer has. Unless `others_counted` is
  true, there may be more.
- `metadata`: The number of blocks of the catalog or of snapshots that no other reachable node has.
- `offloaded_short`: The number of offloaded files that want more copies than there would be other computers.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import replace

from capsa.api.copies.what_if import predict
from capsa.api.members.network import ask_balance
from capsa.api.results import Loss
from capsa.api.targets.listing import find_recovery_targets
from capsa.core.ids import format_id
from capsa.core.text.quantities import count_of, join, show_size
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.losses import loss_as_json, paragraphs, warnings_of
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, safe_line, show_name
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The answer covers the files of all your computers, including older versions and snapshots. The command also "
    "spends a few seconds looking for last copies of other members' files. The exit status is 0 if none of your files "
    "would be lost. It is 4 if some would be lost, or if the answer is unknown because other nodes do not respond."
)
EXAMPLES: Final = (
    ("capsa what-if attic", "show what would be lost if all computers in the zone 'attic' failed"),
    ("capsa what-if Ben Cleo", "show whether two members can leave at the same time"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "names",
        nargs="+",
        metavar="NODE|OWNER|ZONE",
        help="names or ids, as 'capsa peers' shows them; this node is allowed too",
    )
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Print which of the owner's files would survive the loss of some nodes.

    Returns `FEWER_COPIES` unless all would.
    """
    async with connect_command(options, keys=True, members=True) as context:
        loss = await predict(context, options.names)
        here = any(one.node == format_id(context.home.node) for one in loss.nodes)
        kept = (await ask_balance(context)).kept_for if here else 0
        command = "capsa recover --from TARGET" if await find_recovery_targets(context) else "capsa recover"
    screen.document(loss_as_json(loss))
    screen.report(paragraphs(loss_lines(loss)))
    if kept:
        screen.note(f"This computer also keeps {show_size(kept)} for other members.")
    if here and (loss.safe or loss.lost + loss.unknown < loss.files):
        back = "everything" if loss.safe else "the rest"
        screen.note(f"With this computer its keys are lost, too: your 24 words bring {back} back ('{command}').")
    return Exit.DONE if loss.safe else Exit.FEWER_COPIES


def loss_lines(loss: Loss) -> list[str]:
    """Format a predicted loss: how many files would be lost or short of copies, and whether all files are safe."""
    names = ", ".join(dict.fromkeys(show_name(one.name, one.node) for one in loss.nodes))
    left = [f"{count_of(loss.lost, 'file') if loss.lost else 'no file'} of yours lost"]
    if loss.one_copy:
        left.append(f"{loss.one_copy:,} with one copy left")
    if loss.fewer > loss.one_copy:
        left.append(f"{loss.fewer:,} with fewer copies than wanted")
    rest = warnings_of(replace(loss, lost=0))
    if loss.targets:
        rest.insert(0, f"This counts the copies on {safe_line(join(loss.targets))}.")
    return [f"Without {names}: {', '.join(left)}.", *rest, f"Safe for your files: {'yes' if loss.safe else 'no'}"]
