"""`capsa snapshots`: list the snapshots of all the owner's computers.

The oldest snapshot is listed first.

As long as the network has no other node, a snapshot counts as complete once a [target](../guides/targets.md) on another
disk has it.

JSON: a line for each snapshot, with the fields of `snapshot`. If a part of the snapshot is on no computer,
`unchecked[]` names the targets that may have it.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections import Counter
from collections.abc import Mapping
from typing import Final

from capsa.advice import advise
from capsa.api.copies.outlook import ask_outlook
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.targets.listing import ask_targets
from capsa.core.files.names import spellings
from capsa.core.health.targets import advise_check, advise_other_disk
from capsa.core.ids import NodeId, format_id
from capsa.core.snapshots import selector
from capsa.core.text.quantities import count_of, join, show_size
from capsa.core.text.times import MOMENT_WIDTH, show_moment
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Json, Screen, one_line
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.versions import ID_SHOWN

EXPLANATION: Final = (
    "Other commands select a snapshot by its id, time or name with --at WHEN.\n\n"
    "A snapshot is 'incomplete' if some of its files still have too few copies, and 'partial' if the "
    "backup could not read every file. A snapshot named 'before a large change' is pinned: no keep rule forgets it "
    "until you run 'capsa acknowledge'. A 'damaged' snapshot cannot be restored completely, and 'capsa verify' lists "
    "its lost files."
)
EXAMPLES: Final = (
    ("capsa snapshots", "list all snapshots, oldest first"),
    ("capsa snapshots photos", "list the snapshots that contain a folder"),
    ("capsa --json snapshots | jq -r .time", "print only the times, for a script"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", metavar="PREFIX", help="list only snapshots of this folder")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """List the snapshots that all of the owner's devices made, the oldest first."""
    folder = () if options.prefix is None else spellings(options.prefix.rstrip("/"))
    async with connect_command(options, keys=True) as context:
        shown = await list_snapshots(context, folder)
        there_are_some = shown or (folder and await list_snapshots(context))
        names = {} if screen.json else await names_of_devices(context)
        targets = await ask_targets(context) if any(one.damaged or one.unchecked for one in shown) else ()
        is_incomplete = any(one.lacking and not (one.damaged or one.unchecked) for one in shown)
        outlook = await ask_outlook(context) if is_incomplete else None
    for snapshot in shown:
        screen.document(snapshot_as_json(snapshot))
        screen.result(snapshot_as_text(snapshot, names))
    if outlook is not None:
        reason = outlook.advise_without_members() or advise("`capsa status` says why.")
        screen.note(f"An incomplete snapshot has too few copies. {reason}")
    if unchecked := [line for line in targets if any(line.name in one.unchecked for one in shown)]:
        where = join([line.name for line in unchecked])
        screen.note(one_line(f"Some data is on no computer, and may be on {where}. {advise_check(unchecked)}"))
    elif advice := advise_other_disk(targets):
        screen.note(one_line(str(advice)))
    if not shown and not context.link.gaps.since():
        what = f"No snapshot contains {options.prefix}." if there_are_some else "There are no snapshots yet."
        screen.note(f"{what} 'capsa backup' or 'capsa snapshot' makes one.")


async def names_of_devices(context: CommandContext) -> dict[str, str]:
    """Return the names of the owner's computers, revoked ones too, by their ids."""
    roster, owner = await context.roster(), context.home.owner
    names = {node: roster.device_name(node) for node in roster.revoked_devices(owner)}
    names |= {node: roster.device_name(node) for node, of in roster.nodes.items() if of == owner}
    names |= {NodeId(line.node): line.name for line in await ask_peers(context.link) if line.owner == owner}
    return disambiguate_names({format_id(node): name for node, name in names.items()})


def disambiguate_names(names: Mapping[str, str]) -> dict[str, str]:
    """Make node names unique, by appending the start of the node id to each name that several nodes share."""
    counts = Counter(names.values())
    return {node: name if counts[name] == 1 else f"{name} {node[:ID_SHOWN]}" for node, name in names.items()}


def snapshot_as_json(snapshot: Snapshot) -> Json:
    """Convert a snapshot to the JSON object that `--json` prints."""
    return {
        "id": snapshot.id[: selector.ID_SHOWN],
        "name": snapshot.name,
        "time": snapshot.created,
        "prefix": snapshot.prefix,
        "files": snapshot.files,
        "bytes": snapshot.size,
        "device": snapshot.device,
        "complete": snapshot.complete,
        "partial": snapshot.partial,
        "damaged": snapshot.damaged,
        "pinned": snapshot.pinned,
        "folder": snapshot.folder or None,
        "unread": list(snapshot.unread),
        "changing": list(snapshot.changing),
        "imported": snapshot.imported,
        **({"unchecked": list(snapshot.unchecked)} if snapshot.unchecked else {}),
    }


def snapshot_as_text(snapshot: Snapshot, names: Mapping[str, str]) -> str:
    """Format a snapshot as one line of a listing. `names` maps device ids to the names of the computers."""
    columns = (
        snapshot.id[: selector.ID_SHOWN],
        f"{show_moment(snapshot.created.timestamp()):>{MOMENT_WIDTH}}",
        f"{count_of(snapshot.files, 'file'):>13}",
        f"{show_size(snapshot.size):>8}",
        one_line(names.get(snapshot.device) or snapshot.device[:ID_SHOWN]),
        "(its catalog cannot be read)" if snapshot.unreadable else one_line(snapshot.prefix or "everything"),
        *([repr(snapshot.name)] if snapshot.name else []),
        *(["imported"] if snapshot.imported else []),
        *(["partial"] if snapshot.partial else []),
        *(["with older files"] if snapshot.unread and not snapshot.partial else []),
        *(["with changing files"] if snapshot.changing else []),
        *(["damaged"] if snapshot.damaged else ["incomplete"] if snapshot.lacking and not snapshot.unchecked else []),
        *(["could not be checked"] if snapshot.unchecked else []),
    )
    return "  ".join(columns)
