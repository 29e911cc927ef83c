"""`capsa history`: list all versions of one stored file.

JSON: a line for each version, with `version, id, current, movable, copies, blocks, device`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.catalog.listing import list_versions
from capsa.api.results import Version, VersionCopies, copies_of
from capsa.core.files.names import spellings
from capsa.core.ids import format_id
from capsa.core.text.quantities import show_size
from capsa.core.text.times import MOMENT_WIDTH
from capsa.frontends.cli.commands.snapshots import names_of_devices
from capsa.frontends.cli.options import add_stored_path
from capsa.frontends.cli.output import Json, Screen, one_line
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.versions import ID_SHOWN, show_mtime, show_retention, show_version_copies

EXPLANATION: Final = (
    "Other commands accept a version by its number (1 is the oldest) or by its id. The first ten characters of an id "
    "are enough. Numbers can change when another of your computers comes back online, but ids never change."
)
EXAMPLES: Final = (
    ("capsa history report.txt", "list all versions of a file, newest first"),
    ("capsa --json history report.txt | jq -r .id", "print only the ids"),
)


def add_options(parser: ArgumentParser) -> None:
    add_stored_path(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """List the versions of a stored file, newest first."""
    path = spellings(options.key)
    async with connect_command(options, keys=True, members=True) as context:
        versions = await list_versions(context, path)
        makers = [format_id(copies.version.dot.device) for _, copies in versions]
        names = {} if screen.json or {*makers} == {format_id(context.home.node)} else await names_of_devices(context)
    for (version, copies), maker in zip(versions, makers, strict=True):
        screen.document(_as_json(version, copies))
        screen.result(_as_text(version, copies) + (f"  from {one_line(names[maker])}" if names.get(maker) else ""))


def _as_json(version: Version, copies: VersionCopies) -> Json:
    file = version.file
    return {
        "key": file.key,
        "version": version.number,
        "id": version.id,
        "current": version.current,
        "size": file.size,
        "media_type": file.media_type,
        "mtime": file.mtime,
        "cap": file.cap,
        "movable": file.movable,
        "blocks": copies.version.blocks,
        "copies": copies_of(copies),
        "retain_until": file.retain_until,
        "device": format_id(copies.version.dot.device),
        **({"conflict": True} if file.conflict else {}),
    }


def _as_text(version: Version, copies: VersionCopies) -> str:
    columns = (
        f"{version.number:4}",
        version.id[:ID_SHOWN],
        f"{show_size(version.file.size):>9}",
        show_mtime(copies.version).rjust(MOMENT_WIDTH),
        show_version_copies(copies),
    )
    retained = f"  retained until {show_retention(copies.version)}" if version.file.retain_until else ""
    conflict = "  conflict" if version.file.conflict else ""
    return "  ".join(columns) + ("  current" if version.current else "") + conflict + retained
