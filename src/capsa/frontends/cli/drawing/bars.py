"""Formatting of a transfer's progress as lines of text with progress bars."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from capsa.core.text.quantities import count_of, show_seconds, show_size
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

NODES_MAX: Final = 8
"""The maximum number of nodes that get a progress bar of their own."""
_BAR_MIN: Final = 8
_NAME_MIN: Final = len("100 %")
_NAME_MAX: Final = 16


class NodeShare(Struct, frozen=True):
    """One node's part of a transfer, as shown in its progress bar."""

    name: str
    size: int
    """The bytes that the node has received or sent."""
    rate: float = 0.0
    """The current transfer rate, in bytes per second."""
    blocks: int | None = None
    """The number of blocks to display instead of the size, or None to display the size."""
    home: bool = False
    """Whether this is the local node."""


class Transfer(Struct, frozen=True):
    """The progress of an upload or download. Sizes are in bytes, rates in bytes per second, and None means unknown."""

    label: str
    done: int
    total: int | None
    rate: float = 0.0
    current: str = ""
    """The name of the file that is being transferred."""
    files: int = 0
    """The number of files that are finished."""
    copies: tuple[float, int] | None = None
    """The remote copies of each block so far, on average, and how many are wanted."""
    nodes: Sequence[NodeShare] = ()


def transfer_lines(transfer: Transfer, width: int, style: Style) -> list[str]:
    """Return a title, a bar for the whole transfer and one for each node; no line is wider than `width` cells."""
    nodes = transfer.nodes if len(transfer.nodes) <= NODES_MAX else transfer.nodes[: NODES_MAX - 1]
    done, total = transfer.done, transfer.total
    share = done / total if total else None
    whole = total or max((node.size for node in nodes), default=0)
    amounts = [f"{show_size(done)} of {show_size(total)}" if total else show_size(done), *map(_amount, nodes)]
    columns = [
        Column(amounts, dropped=3, width_min=len("1,000 blocks") if nodes else 0),
        Column(
            list(map(show_rate, [transfer.rate, *(node.rate for node in nodes)])), dropped=1, width_min=len("999 MB/s")
        ),
        Column([_remaining(transfer), *[""] * len(nodes)], dropped=2, width_min=len("59 s left") if total else 0),
    ]
    bars = [
        ("total" if share is None else f"{100 * share:3.0f} %", share, Paint.ACCENT),
        *(
            (node.name, node.size / whole if whole else None, Paint.GOOD if node.home else Paint.ACCENT)
            for node in nodes
        ),
    ]
    lines = [_title(transfer, width, style), *bar_lines(bars, columns, width, style)]
    if len(nodes) < len(transfer.nodes):
        lines.append(style.paint(left(f" and {len(transfer.nodes) - len(nodes)} more", width), Paint.FAINT))
    return lines


def bar_lines(
    bars: Sequence[tuple[str, float | None, Paint]], columns: Sequence[Column], width: int, style: Style
) -> list[str]:
    """Format progress bars, each given as a label, a filled fraction and a colour, with as many columns as fit."""
    name_width = min(max(cells(name) for name, _, _ in bars), _NAME_MAX, max(_NAME_MIN, width // 3))
    before = 1 + name_width + 1
    columns = columns_that_fit(columns, width - before - _BAR_MIN)
    bar_width = max(0, width - before - width_of(columns))
    return [
        (
            cut(f" {left(name, name_width)} ", width) + style.bar(share, bar_width, paint) + format_row(columns, row)
        ).rstrip()
        for row, (name, share, paint) in enumerate(bars)
    ]


def show_rate(rate: float | None) -> str:
    """Format bytes per second, such as "12 MB/s". Returns an empty string for None or a rate below 1."""
    return f"{show_size(rate)}/s" if rate is not None and rate >= 1 else ""


def _title(transfer: Transfer, width: int, style: Style) -> str:
    counts = []
    if transfer.files > 1:
        counts.append(f"{count_of(transfer.files, 'file')} done")
    if transfer.copies is not None:
        counts.append(f"{transfer.copies[0]:.1f} of {count_of(transfer.copies[1], 'remote copy', 'remote copies')}")
    title, behind = title_and_details(f"{transfer.label}  {transfer.current}".rstrip(), counts, width)
    return style.paint(title, Paint.BOLD) + behind


def _amount(node: NodeShare) -> str:
    return show_size(node.size) if node.blocks is None else count_of(node.blocks, "block")


def _remaining(transfer: Transfer) -> str:
    if not transfer.total:
        return ""
    if transfer.done >= transfer.total:
        return "finishing"
    return f"{show_seconds((transfer.total - transfer.done) / transfer.rate)} left" if transfer.rate >= 1 else ""
