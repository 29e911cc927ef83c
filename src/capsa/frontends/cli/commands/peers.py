"""`capsa peers`: list the network's nodes, with their state, free space and addresses.

JSON: `nodes[{node, owner, zone, state, addresses, free, capacity, seen, away_until}]`. `away_until` is null unless the
node has announced an absence.
"""

from __future__ import annotations

import sys
from argparse import Namespace
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import Final

from capsa.advice import advise
from capsa.api.members.network import ask_peers
from capsa.api.results import Peer
from capsa.core.ids import format_id
from capsa.core.text.quantities import show_age, show_size
from capsa.core.text.times import rfc3339, show_return_day
from capsa.errors import CapsaError
from capsa.frontends.cli.drawing.cells import cells, cut, left
from capsa.frontends.cli.drawing.terminal import columns_of
from capsa.frontends.cli.output import Screen, and_more, safe_line
from capsa.frontends.cli.start import connect_command
from capsa.suppression import suppress_and_log

EXPLANATION: Final = (
    "A node that stops answering is shown as 'suspect', and after 15 seconds as 'gone'. Such a node often comes back, "
    "because personal computers are often switched off."
)
EXAMPLES: Final = (
    ("capsa peers", "list each node with its owner, its free space, and when it last answered"),
    ("capsa --json peers | jq '.nodes[].name'", "print only the names"),
)


async def main(options: Namespace, screen: Screen) -> None:
    """List all known nodes. The local node comes first if it is listening for connections."""
    async with connect_command(options, members=True) as context:
        now, serving = context.clock.now(), context.facts.serving
        peers = await ask_peers(context)
    screen.document({"nodes": peers, "as_of": rfc3339(now)})
    screen.result("\n".join(peer_lines(peers, format_id(context.home.node), now, columns_of(sys.stdout))))
    if not serving:
        note_stopped_node(context.home.root, screen)


def peer_lines(peers: Sequence[Peer], here: str, now: float, width: int) -> list[str]:
    """Format two lines for each node: its name, state and free space, and then its id, zone and addresses.

    The free space is left out on a narrow terminal. `here` is the node id of this computer.
    """
    names = [(safe_line(peer.name) or "-") + (" (here)" if peer.node == here else "") for peer in peers]
    name_width = min(max(map(cells, names), default=0), width // 3)
    seen_width = max((cells(_seen(peer, now)) for peer in peers), default=0)
    lines = []
    for name, peer in zip(names, peers, strict=True):
        known = f"{left(name, name_width)}  {peer.state:7}  {left(_seen(peer, now), seen_width)}"
        free = f"{show_size(peer.free)} of {show_size(peer.capacity)} free"
        room = f"  {free if peer.capacity else 'keeps nothing for others'}"
        lines.append(cut(known + room if cells(known + room) <= width else known.rstrip(), width))
        zone = f"  zone {safe_line(peer.zone)}" if peer.zone else ""
        where = f"  {peer.node[:12]}{zone}  "
        lines.append(cut(where + _addresses(peer.addresses, width - cells(where)), width))
    return lines


def _seen(peer: Peer, now: float) -> str:
    if peer.away_until:
        return f"away until {show_return_day(peer.away_until.timestamp())}"
    return show_seen(peer.seen, now)


def show_seen(seen: datetime | None, now: float) -> str:
    """Format the time since a node last answered, as "seen … ago" or "never seen"."""
    if seen is None:
        return "never seen"
    age = show_age(max(0, int(now) - seen.timestamp()))
    return f"seen {age}{'' if age == 'now' else ' ago'}"


def _addresses(addresses: Sequence[str], width: int) -> str:
    """Join as many of a node's addresses as fit into the width, followed by the number of omitted addresses."""
    if not addresses:
        return "does not listen"
    for shown in range(len(addresses), 1, -1):
        text = ", ".join(map(safe_line, addresses[:shown])) + and_more(len(addresses) - shown)
        if cells(text) <= width:
            return text
    more = and_more(len(addresses) - 1)
    return cut(safe_line(addresses[0]), width - cells(more)) + more


def note_stopped_node(root: Path, screen: Screen) -> None:
    """Say that the node of a data directory is not running, and how to start it."""
    # Imported lazily, because it is only needed if the node is stopped.
    from capsa.frontends.service.homes import installed_service

    advice = advise("Start it with `capsa up`.")
    with suppress_and_log(
        CapsaError,
        OSError,
        RuntimeError,
        reason="The advice assumes no service, as for a user without a home directory.",
    ):
        if installed_service(root):
            advice = advise("Start it with `capsa service start`.")
    screen.note(f"The node is not running. {advice}")
