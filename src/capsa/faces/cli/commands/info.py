"""`info`: one file, and where its copies are."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.catalog.lookup import find_version
from capsa.api.home.node_status import ask_peers
from capsa.client.copies.counts import ask_copies
from capsa.client.copies.proofs import count_holdings, find_holdings
from capsa.core.files.names import spellings
from capsa.core.files.pages import Kind
from capsa.core.ids import format_id
from capsa.core.text.quantities import count_of, show_size
from capsa.faces.cli.options import add_key
from capsa.faces.cli.output import Screen
from capsa.faces.cli.point_in_time import add_at, contents_of
from capsa.faces.cli.start import at_home
from capsa.faces.cli.versions import (
    copies_as_json,
    show_mtime,
    show_offline,
    show_retention,
    show_size_of,
    show_target,
    version_as_json,
)

EXPLANATION: Final = "Asks every member for proof now. Members that do not answer are not counted."
EXAMPLES: Final = (
    ("capsa info photos/2024/sea.jpg", "show its size and time, and how many blocks each node has"),
    ("capsa info report.txt --at 'last tuesday'", "show the version of that day"),
    ("capsa --json info sea.jpg", "the same for a script"),
)


def add_options(parser: ArgumentParser) -> None:
    add_key(parser)
    add_at(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Show what a file is, and how many of its blocks each node has."""
    key = spellings(options.key)
    async with at_home(options, keys=True, members=True) as context:
        version = await find_version(context, key, contents=await contents_of(options, context, key, screen))
        holdings = await find_holdings(context.link, version.cap)
        copies = count_holdings(version, holdings, home=context.home.node)
        if version.dot.device == context.home.node:
            [copies] = await ask_copies(context.link, [version], home=context.home.node)
        target = await show_target(context, version)
        names = {line.node: line.name for line in await ask_peers(context.link)}
    screen.document(
        {
            **version_as_json(version),
            "blocks": holdings.blocks,
            "copies": {"least": holdings.least, **copies_as_json(copies)},
            "holders": {format_id(node): count for node, count in holdings.holders.items()},
            "offloaded": copies.offloaded,
        }
    )
    what = f"{version.media_type}, {show_size(version.size)}" if version.kind is Kind.FILE else show_size_of(version)
    screen.result(f"{version.key}{target}\n  {what}, {show_mtime(version)}")
    if version.retain_until:
        screen.result(f"  retained until {show_retention(version)}")
    blocks, durable = count_of(holdings.blocks, "block"), count_of(copies.durable, "copy", "copies")
    each = "each " if holdings.blocks > 1 else ""
    screen.result(f"  {blocks}, {each}in {durable} or more; {copies.wanted} wanted{show_offline(copies, '; ')}")
    if copies.offloaded:
        later = "" if copies.durable else ", once those that have it are back"
        screen.result(f"  offloaded: this computer fetches it from the others{later}")
    for node, count in sorted(holdings.holders.items(), key=lambda item: -item[1]):
        here = " (this home)" if node == context.home.node else ""
        screen.result(f"  {count:6} on {format_id(node)[:12]} {names.get(node, '')}{here}")
