"""`history`: all versions of one file."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.catalog.lookup import find_view
from capsa.client.catalog.versions import Numbered, number_versions, version_id
from capsa.client.copies.counts import VersionCopies
from capsa.client.copies.proofs import find_copies
from capsa.core.files.caps import format_cap
from capsa.core.files.names import spellings
from capsa.core.ids import format_id
from capsa.core.text.quantities import show_size
from capsa.faces.cli.options import add_key
from capsa.faces.cli.output import Json, Screen
from capsa.faces.cli.start import at_home
from capsa.faces.cli.versions import ID_SHOWN, copies_as_json, show_mtime, show_offline, show_retention

EXPLANATION: Final = (
    "Other commands take a version by its number (1 is the oldest) or by its id, of which ten characters are "
    "enough. Numbers can change when another of your devices comes back online; ids never do."
)
EXAMPLES: Final = (
    ("capsa history report.txt", "list all versions of a file, newest first"),
    ("capsa --json history report.txt | jq -r .id", "print only the ids"),
)


def add_options(parser: ArgumentParser) -> None:
    add_key(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """List the versions of a key, newest first."""
    key = spellings(options.key)
    async with at_home(options, keys=True, members=True) as context:
        view = await find_view(await context.contents(), key)
        found = await find_copies(context.link, view.versions, home=context.home.node)
    for numbered, copies in zip(number_versions(view), found, strict=True):
        current = numbered.version == view.current
        screen.document(_as_json(numbered, copies, current))
        screen.result(_as_text(numbered, copies, current))


def _as_json(numbered: Numbered, copies: VersionCopies, current: bool) -> Json:
    version = numbered.version
    return {
        "key": version.key,
        "version": numbered.number,
        "id": version_id(version),
        "current": current,
        "size": version.size,
        "media_type": version.media_type,
        "mtime": show_mtime(version),
        "cap": format_cap(version.cap),
        "blocks": version.blocks,
        "copies": copies_as_json(copies),
        "retain_until": show_retention(version) or None,
        "device": format_id(version.dot.device),
    }


def _as_text(numbered: Numbered, copies: VersionCopies, current: bool) -> str:
    version = numbered.version
    columns = (
        f"{numbered.number:4}",
        version_id(version)[:ID_SHOWN],
        f"{show_size(version.size):>9}",
        show_mtime(version),
        f"{copies.durable} of {copies.wanted} copies{show_offline(copies)}",
    )
    retained = f"  retained until {show_retention(version)}" if version.retain_until else ""
    return "  ".join(columns) + ("  current" if current else "") + retained
