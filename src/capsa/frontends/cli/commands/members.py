"""`capsa members`: list the network's members and their devices, as a tree of who invited whom.

JSON: `as_of, members[{owner, name, inviter, since, revoked, leads, left, devices[{node, name, since, seen, state,
successor}]}]`. The founder's `inviter` is null. `leads` is true for the leader, who can revoke any other member.
`left` is the time at which the member's last computer left the network, or null.
`state` is `alive`, `suspect`, `gone`, `unknown` or `revoked`.
"""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import asdict

from capsa.api.members.roster import Member, MemberDevice, ask_members
from capsa.core.ids import format_id
from capsa.core.members.names import ID_SHOWN
from capsa.core.text.times import rfc3339, show_day
from capsa.frontends.cli.commands.peers import show_seen
from capsa.frontends.cli.drawing.cells import cells, left
from capsa.frontends.cli.drawing.terminal import columns_of
from capsa.frontends.cli.output import Json, Screen, safe_line
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "Each member is listed, with their devices, below the member who invited them. 'Last seen' is the last time that "
    "the device's node answered this node or, for your own devices, the last time that the device stored something."
)
EXAMPLES: Final = (
    ("capsa members", "show all members, their devices, and who invited whom"),
    ("capsa members --all", "include revoked members and devices"),
)
_OTHER_COLUMNS: Final = 50


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--all", action="store_true", help="include revoked members and devices")


async def main(options: Namespace, screen: Screen) -> None:
    """List the members, each below its inviter."""
    async with connect_command(options, members=True) as context:
        members = await ask_members(context, revoked=options.all)
        now, here = context.clock.now(), format_id(context.home.node)
    screen.document({"members": [member_as_json(one) for one in members], "as_of": rfc3339(now)})
    screen.result("\n".join(member_lines(members, here, now, columns_of(sys.stdout))))


def member_as_json(member: Member) -> Json:
    """Convert a member of the network to the JSON object that `--json` prints."""
    fields = asdict(member)
    # This moves the devices to the end of the JSON object.
    fields["devices"] = fields.pop("devices")
    return fields


def member_lines(members: Sequence[Member], here: str, now: float, width: int) -> list[str]:
    """Format the members and their devices as a tree, in which each member is indented below the inviter.

    `here` is the node id of this computer, and `width` is the terminal's width.
    """
    rows = list(_rows(members, here, now))
    names = min(max((cells(name) for name, *_ in rows), default=0), max(20, width - _OTHER_COLUMNS))
    return [f"{left(name, names)}  {identifier[:ID_SHOWN]}  {rest}".rstrip() for name, identifier, rest in rows]


def _rows(members: Sequence[Member], here: str, now: float) -> Iterator[tuple[str, str, str]]:
    depths: dict[str | None, int] = {}
    for member in members:
        depths[member.owner] = depth = depths.get(member.inviter, -1) + 1
        remark = "revoked" if member.revoked else ""
        if member.left is not None:
            remark = f"left on {show_day(member.left.timestamp())}; no computer"
        if not depth and member.inviter is not None:
            remark = remark or "inviter revoked"
        since = show_day(member.since.timestamp())
        yield "  " * depth + (safe_line(member.name) or "-"), member.owner, f"since {since}  {remark}"
        for device in member.devices:
            name = f"{'  ' * depth}  - {safe_line(device.name) or '-'}{' (here)' if device.node == here else ''}"
            yield name, device.node, f"since {show_day(device.since.timestamp())}  {_seen(device, now)}"


def _seen(device: MemberDevice, now: float) -> str:
    if device.state == "revoked":
        return f"revoked, replaced by {device.successor[:ID_SHOWN]}" if device.successor else "revoked"
    if device.seen is None:
        return "not seen yet"
    return "online" if device.state == "alive" else show_seen(device.seen, now)
