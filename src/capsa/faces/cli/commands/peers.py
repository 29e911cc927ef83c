"""`peers`: the nodes of the network."""

from __future__ import annotations

import sys
from argparse import Namespace
from collections.abc import Sequence
from typing import Final

from capsa.api.home.node_status import PeerLine, ask_peers
from capsa.core.ids import format_id
from capsa.core.text.quantities import show_age, show_size
from capsa.core.text.times import rfc3339
from capsa.faces.cli.drawing.cells import cells, cut, left
from capsa.faces.cli.drawing.terminal import columns_of
from capsa.faces.cli.output import Screen, safe_line
from capsa.faces.cli.start import at_home

NO_NODE: Final = "No node runs in this home: start it with 'capsa up'."

EXPLANATION: Final = (
    "A node that stops answering is suspect, and after 15 seconds gone. It may come back: computers at home are often "
    "off."
)
EXAMPLES: Final = (
    ("capsa peers", "list every node: its owner, free space, and when it last answered"),
    ("capsa --json peers | jq '.nodes[].name'", "print only the names"),
)


async def main(options: Namespace, screen: Screen) -> None:
    """List every node that this one knows, itself first if it listens."""
    async with at_home(options, members=True) as context:
        lines = await ask_peers(context.link)
        now, serving = context.clock.now(), context.facts.serving
    nodes = [
        {
            "node": format_id(line.node),
            "owner": format_id(line.owner),
            "name": line.name,
            "zone": line.zone,
            "state": line.state,
            "addresses": list(line.addresses),
            "free": line.free,
            "capacity": line.capacity,
            "seen": rfc3339(now - line.seen_seconds_ago) if line.seen_seconds_ago >= 0 else None,
            "away_until": rfc3339(line.away_until) if line.away_until else None,
        }
        for line in lines
    ]
    screen.document({"nodes": nodes, "as_of": rfc3339(now)})
    screen.result("\n".join(peer_lines(lines, context.home.node, columns_of(sys.stdout))))
    if not serving:
        screen.note(NO_NODE)


def peer_lines(peers: Sequence[PeerLine], here: bytes, width: int) -> list[str]:
    """Format two lines for each node: how it is, and where. Its space is left out on a narrow terminal."""
    names = [(safe_line(line.name) or "-") + (" (here)" if line.node == here else "") for line in peers]
    name_width = min(max(map(cells, names), default=0), width // 3)
    seen_width = max((cells(_seen(line)) for line in peers), default=0)
    lines = []
    for name, line in zip(names, peers, strict=True):
        known = f"{left(name, name_width)}  {line.state:7}  {left(_seen(line), seen_width)}"
        free = f"{show_size(line.free)} of {show_size(line.capacity)} free"
        room = f"  {free if line.capacity else 'keeps nothing for others'}"
        lines.append(cut(known + room if cells(known + room) <= width else known.rstrip(), width))
        zone = f"  zone {safe_line(line.zone)}" if line.zone else ""
        where = f"  {format_id(line.node)[:12]}{zone}  "
        lines.append(cut(where + _addresses(line.addresses, width - cells(where)), width))
    return lines


def _seen(line: PeerLine) -> str:
    if line.away_until:
        return f"away until {rfc3339(line.away_until)[:10]}"
    age = show_age(line.seen_seconds_ago)
    return f"{age} seen" if age == "never" else f"seen {age}{'' if age == 'now' else ' ago'}"


def _addresses(addresses: Sequence[str], width: int) -> str:
    """List as many as fit, and say how many more there are."""
    if not addresses:
        return "does not listen"
    for shown in range(len(addresses), 1, -1):
        text = ", ".join(map(safe_line, addresses[:shown])) + and_more(len(addresses) - shown)
        if cells(text) <= width:
            return text
    more = and_more(len(addresses) - 1)
    return cut(safe_line(addresses[0]), width - cells(more)) + more


def and_more(number: int) -> str:
    """Return ` and 2 more`; nothing for none."""
    return f" and {number} more" if number else ""
