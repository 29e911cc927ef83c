"""`capsa info`: show a stored file's metadata, and which nodes hold its copies.

JSON: the fields of `ls`, and these fields:

- `copies{least}`: The number of copies that were proven just now.
- `holders`: Maps each node to the number of the file's blocks that it holds.
- `unchecked`: The computers that did not answer, so that their copies could not be checked.
- `offloaded`: Whether the local copy was dropped.
- `targets[]`: The targets that [count for the file](targets.md#what-a-target-counts-for). It is left out if there are
  none.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import asdict

from capsa.api.copies.holders import prove_file
from capsa.api.results import copies_of
from capsa.core.files.names import spellings
from capsa.core.files.pages import Kind
from capsa.core.ids import format_id
from capsa.core.text.quantities import count_of, join, show_size
from capsa.frontends.cli.commands.snapshots import names_of_devices
from capsa.frontends.cli.conflicts import warn_of_conflicts
from capsa.frontends.cli.options import add_stored_path
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.point_in_time import add_at, view_at
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.versions import (
    file_as_json,
    show_mtime,
    show_retention,
    show_size_of,
    show_target,
    show_version_copies,
)

EXPLANATION: Final = (
    "The command asks every node to prove now that it holds its blocks of the file. Copies on nodes that do not "
    "answer are shown as offline."
)
EXAMPLES: Final = (
    ("capsa info photos/2024/sea.jpg", "show the file's size and time, and how many of its blocks each node holds"),
    ("capsa info report.txt --at 'last tuesday'", "show the version that was current on that day"),
    ("capsa --json info sea.jpg", "print the details as JSON, for a script"),
)


def add_options(parser: ArgumentParser) -> None:
    add_stored_path(parser)
    add_at(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Print a stored file's metadata, and how many of its blocks each node holds."""
    path = spellings(options.key)
    async with connect_command(options, keys=True, members=True) as context:
        proof = await prove_file(await view_at(options.at, context, path, screen), path)
        copies, version = proof.copies, proof.copies.version
        target = await show_target(context, version)
        names = {} if screen.json or version.dot.device == context.home.node else await names_of_devices(context)
    warn_of_conflicts(screen, version.key, copies.is_in_conflict)
    fields = file_as_json(version, copies)
    del fields["copies"]
    screen.document(
        {
            **fields,
            "blocks": proof.blocks,
            "copies": {"least": proof.least, **asdict(copies_of(copies))},
            "holders": {holder.node: holder.blocks for holder in proof.proven},
            "offloaded": copies.offloaded,
            **({"unchecked": proof.unchecked} if proof.unchecked else {}),
            **({"targets": proof.targets} if proof.targets else {}),
        }
    )
    what = f"{version.media_type}, {show_size(version.size)}" if version.kind is Kind.FILE else show_size_of(version)
    screen.result(f"{version.key}{target}\n  {what}, {show_mtime(version)}")
    if name := names.get(format_id(version.dot.device)):
        screen.result(f"  stored from {one_line(name)}")
    if version.retain_until:
        screen.result(f"  retained until {show_retention(version)}")
    if fields["movable"]:
        screen.report("  movable: repacking may invalidate its cap, unless the cap came from 'capsa share'")
    blocks, counted = count_of(proof.blocks, "block"), f", {show_version_copies(copies)}"
    screen.result(f"  {blocks}{'' if copies.is_safe_on_targets else counted}")
    if proof.only_on_targets:
        screen.result(f"  no local copy of {count_of(proof.only_on_targets, 'block')}: reading needs a target")
    if copies.offloaded:
        later = "" if copies.durable else ", once those that have it are back"
        screen.result(f"  offloaded: this computer fetches it from the others{later}")
    for holder in sorted(proof.proven, key=lambda one: -(one.blocks or 0)):
        screen.result(
            f"  {holder.blocks:6} on {holder.node[:12]} {holder.name}{' (this computer)' if holder.here else ''}"
        )
    for name in proof.targets:
        screen.result(f"  {'':6} on the target {one_line(name)}, as of its last update")
    if proof.unchecked:
        screen.result(f"  {one_line(join(proof.unchecked))} did not answer, so not all copies could be checked")
