"""The picture for benchmarks/README.md: how fast nodes learn, and what it costs them, over the size of the network."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from matplotlib import rc_context
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, NullLocator

from benchmarks.curves.drawing import GET, INK, PUT, STYLE
from benchmarks.scale.measuring import Row

_THIRD = "#2a9461"


def draw(rows: Sequence[Row], path: Path) -> None:
    """Draw the last node's times, and the bytes that a node sends."""
    times = {
        "a death": (PUT, [row.died[1] for row in rows]),
        "a healed partition": (GET, [row.healed[1] for row in rows]),
        "a new member": (_THIRD, [row.joined[1] for row in rows]),
    }
    with rc_context(STYLE):
        figure = Figure(figsize=(7.5, 3.6), layout="constrained")
        left, right = figure.subplots(1, 2, width_ratios=(3, 2))
        for name, (colour, seconds) in times.items():
            _line(left, rows, seconds, colour)
            left.plot([], [], color=colour, linewidth=2, label=name)
        left.set_title("seconds until the last node knows of", fontsize=11, loc="left")
        left.legend(frameon=False, loc="upper left", fontsize=10)
        left.set_ylim(0, 1.45 * max(max(seconds) for _, seconds in times.values()))
        _line(right, rows, [row.bytes for row in rows], PUT)
        right.set_title("bytes sent by an idle node a second", fontsize=11, loc="left")
        right.set_ylim(0, 1.2 * max(row.bytes for row in rows))
        figure.supxlabel("nodes", fontsize=11, color=INK)
        title = "How fast nodes learn, and what they send, over the number of nodes"
        figure.savefig(path, format="svg", transparent=True, metadata={"Date": None, "Title": title})


def _line(plot: Axes, rows: Sequence[Row], values: Sequence[float], colour: str) -> None:
    nodes = [row.nodes for row in rows]
    plot.set_xscale("log")
    plot.plot(nodes, values, color=colour, marker="o", markersize=5, linewidth=2)
    plot.set_xticks(nodes, [f"{count:,}" for count in nodes])
    plot.xaxis.set_minor_locator(NullLocator())
    plot.yaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:,g}"))
    plot.grid(axis="y", color=INK, alpha=0.25)
