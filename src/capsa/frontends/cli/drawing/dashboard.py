"""Formatting of the node's statistics for `capsa top`, as a text dashboard or as JSON."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict

from capsa.api.health.figures import Sample, Traffic
from capsa.api.home.node_status import PeerLine
from capsa.core.health.files import Safety
from capsa.core.health.status import HealthStatus
from capsa.core.ids import format_id
from capsa.core.text.quantities import count_of, show_age, show_size
from capsa.core.text.times import rfc3339
from capsa.frontends.cli.drawing.bars import show_rate
from capsa.frontends.cli.drawing.cells import cells, cut, left
from capsa.frontends.cli.drawing.style import (
    Column,
    Paint,
    Style,
    columns_that_fit,
    format_row,
    title_and_details,
    width_of,
)
from capsa.frontends.cli.output import Json, safe_line
from capsa.frontends.cli.versions import away_as_json, show_away

_NAME_MAX: Final = 24
_NAME_MIN: Final = 12
_HEALTH_LINES_MAX: Final = 3
_SAFETIES: Final = {Safety.SAFE: Paint.GOOD, Safety.EMPTY: Paint.FAINT, Safety.WORKING: Paint.WARNING}
_STATES: Final = {"alive": Paint.GOOD, "suspect": Paint.WARNING}


class Window(Struct, frozen=True):
    """The size of the dashboard in terminal cells and lines, and its display options."""

    width: int
    height: int | None = None
    by_traffic: bool = False
    """Whether the nodes are sorted by their traffic, the busiest first."""
    keys: bool = False
    """Whether to show a line that explains the keyboard shortcuts."""


def dashboard(sample: Sample, window: Window, style: Style, *, lost: bool = False) -> list[str]:
    """Render the dashboard of `capsa top` as lines.

    `lost` means that the node has stopped answering since the sample.
    """
    head = _header(sample, window.width, style, lost=lost)
    foot = _footer(sample, window, style)
    nodes: Sequence[PeerLine] = sample.peers
    if window.by_traffic:
        nodes = sorted(nodes, key=lambda line: _rank(sample.of(line.node)))
    room = len(nodes) if window.height is None else max(1, window.height - len(head) - len(foot) - 1)
    shown = nodes if len(nodes) <= room else nodes[: max(0, room - 1)]
    lines = [*head, *_table(sample, shown, window.width, style)]
    if len(shown) < len(nodes):
        more = f"and {count_of(len(nodes) - len(shown), 'more node')}"
        lines.append(style.paint(cut(more, window.width), Paint.FAINT))
    return [*lines, *foot][: window.height]


def _rank(traffic: Traffic) -> tuple[float, int]:
    """Return a sort key that puts the busiest node first: by current transfer rate, then by total bytes."""
    return -((traffic.receiving or 0.0) + (traffic.sending or 0.0)), -(traffic.received + traffic.sent)


def _header(sample: Sample, width: int, style: Style, *, lost: bool) -> list[str]:
    mine = next((line.name for line in sample.peers if line.node == sample.node), "")
    title, node = title_and_details(
        f"capsa top  {safe_line(mine)}".rstrip(), [f"node {format_id(sample.node)[:12]}"], width
    )
    status = sample.status
    states = [f"{status.alive} alive", f"{status.suspect} suspect", f"{status.gone} gone"]
    facts = [
        f"{count_of(status.blocks, 'block')}, {show_size(status.size_bytes)}",
        f"disk {show_size(sample.disk_free)} of {show_size(sample.disk_size)} free",
        f"peers {', '.join(states)}",
    ]
    health_status = sample.health_status
    told, paint = (
        f"{health_status.health}: {health_status.sentence} {health_status.advice}",
        _SAFETIES.get(health_status.safety, Paint.BAD),
    )
    if lost:
        told, paint = "the node does not answer; trying again", Paint.BAD
    lines = textwrap.wrap(safe_line(told), max(width, 1), max_lines=_HEALTH_LINES_MAX, placeholder="…")
    return [
        style.paint(title, Paint.BOLD) + node,
        *(style.paint(cut(line, width), paint) for line in lines),
        *_pack_into_lines(facts, width),
        "",
    ]


def _pack_into_lines(facts: Sequence[str], width: int) -> list[str]:
    """Pack short texts side by side into lines of at most `width` cells."""
    lines: list[str] = []
    for fact in facts:
        if lines and cells(lines[-1]) + 3 + cells(fact) <= width:
            lines[-1] += f"   {fact}"
        else:
            lines.append(cut(fact, width))
    return lines


def _table(sample: Sample, nodes: Sequence[PeerLine], width: int, style: Style) -> list[str]:
    names = ["NODE", *(_name(sample, line) for line in nodes)]
    name_width = min(max(map(cells, names)), _NAME_MAX)
    traffic = [sample.of(line.node) for line in nodes]
    zones = [safe_line(line.zone) for line in nodes]
    columns = columns_that_fit(
        [
            Column(["STATE", *(line.state for line in nodes)], dropped=0, width_min=len("suspect")),
            Column(["SEEN", *(show_age(line.seen_seconds_ago) for line in nodes)], dropped=3, width_min=len("59 s")),
            Column(["FREE", *(_space(line, line.free) for line in nodes)], dropped=4, width_min=len("999 MB")),
            Column(["OF", *(_space(line, line.capacity) for line in nodes)], dropped=5, width_min=len("999 MB")),
            Column(["IN", *(show_rate(one.receiving) for one in traffic)], dropped=2, width_min=len("99.9 MB/s")),
            Column(["OUT", *(show_rate(one.sending) for one in traffic)], dropped=1, width_min=len("99.9 MB/s")),
            Column(["SENDING", *(str(one.under_way or "") for one in traffic)], dropped=6),
            Column(["ALL IN", *(_total(one.received) for one in traffic)], dropped=8, width_min=len("999 MB")),
            Column(["ALL OUT", *(_total(one.sent) for one in traffic)], dropped=7, width_min=len("999 MB")),
            Column(["ZONE", *zones] if any(zones) else [], dropped=9),
        ],
        width - min(name_width, _NAME_MIN),
    )
    name_width = min(name_width, max(width - width_of(columns), 1))
    lines = [style.paint((left(names[0], name_width) + format_row(columns, 0)).rstrip(), Paint.FAINT)]
    for row, line in enumerate(nodes, 1):
        # The state is always the first column, because a narrow terminal drops it last.
        state = style.paint(format_row(columns[:1], row), _STATES.get(line.state, Paint.BAD))
        lines.append((left(names[row], name_width) + state + format_row(columns[1:], row)).rstrip())
    return lines


def _name(sample: Sample, line: PeerLine) -> str:
    return safe_line(line.name or format_id(line.node)[:12]) + (" (here)" if line.node == sample.node else "")


def _footer(sample: Sample, window: Window, style: Style) -> list[str]:
    lines = [
        f"{count_of(line.claims, 'group')} of blocks with "
        f"{count_of(line.wanted - line.durable, 'copy', 'copies')} missing"
        for line in sample.short[:4]
    ]
    if len(sample.short) > len(lines):
        lines.append(
            f"{count_of(sum(line.claims for line in sample.short[4:]), 'group')} of blocks with too few copies"
        )
    if sample.refilling:
        lines.append("fetching data that this node lost from other nodes")
    if away := sample.status.away:
        lines.append(f"copies on {count_of(len(away), 'node')} offline{show_away(away)}")
    if not lines and sample.health_status.safety is Safety.SAFE:
        lines.append("all copies exist")
    keys = "q quits, s sorts as listed" if window.by_traffic else "q quits, s sorts by traffic"
    shown = [cut(line, window.width) for line in lines]
    if window.keys:
        return ["", *shown, "", style.paint(cut(keys, window.width), Paint.FAINT)]
    return ["", *shown]


def _space(line: PeerLine, size: int) -> str:
    return show_size(size) if line.capacity else "-"


def _total(size: int) -> str:
    return show_size(size) if size else ""


def sample_as_json(sample: Sample) -> Json:
    """Convert a sample of the node's statistics to the JSON object that `top --json` prints."""
    status = sample.status
    return {
        "as_of": rfc3339(sample.at),
        "running": True,
        "node": format_id(sample.node),
        "health": sample.health_status.health,
        "reasons": sample.health_status.reasons,
        "blocks": status.blocks,
        "bytes": status.size_bytes,
        "disk": {"free": sample.disk_free, "size": sample.disk_size},
        "underreplicated": status.underreplicated,
        "offline": [away_as_json(line, sample.at) for line in status.away],
        "short": [asdict(line) for line in sample.short],
        "refilling": sample.refilling,
        "nodes": [_node_as_json(sample, line) for line in sample.peers],
        "files": health_status_as_json(sample.health_status),
    }


def health_status_as_json(health_status: HealthStatus) -> Json:
    """Convert the health status to the JSON object that `top` and `doctor` print in their field `files`."""
    return {"safety": health_status.safety, "sentence": health_status.sentence, "advice": health_status.advice}


def _node_as_json(sample: Sample, line: PeerLine) -> Json:
    traffic = sample.of(line.node)
    return {
        "node": format_id(line.node),
        "name": line.name,
        "zone": line.zone,
        "state": line.state,
        "seen": rfc3339(sample.at - line.seen_seconds_ago) if line.seen_seconds_ago >= 0 else None,
        "free": line.free,
        "capacity": line.capacity,
        "received": traffic.received,
        "sent": traffic.sent,
        "receiving_per_second": None if traffic.receiving is None else round(traffic.receiving),
        "sending_per_second": None if traffic.sending is None else round(traffic.sending),
        "copies": traffic.copies,
        "under_way": traffic.under_way,
    }
