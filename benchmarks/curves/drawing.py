"""Curves as SVG, by matplotlib, which nothing else of capsa needs. The same numbers make the same file."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from matplotlib import rc_context
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, NullLocator

from benchmarks.curves.axes import Axis
from benchmarks.curves.points import Numbers

INK: Final = "#7a7f87"
PUT: Final = "#2f81d6"
GET: Final = "#cf6a1d"
"""Each has a contrast of 3.5 or more to white and to nearly black: a page may be light or dark, and nothing is painted
behind the curves."""
STYLE: Final = {
    "svg.fonttype": "none",  # text stays text
    "svg.hashsalt": "capsa",
    "font.family": "sans-serif",
    "font.size": 11,
    "text.color": INK,
    "axes.labelcolor": INK,
    "axes.edgecolor": INK,
    "xtick.color": INK,
    "ytick.color": INK,
    "xtick.labelsize": 10,
    "ytick.labelsize": 10,
    "axes.spines.top": False,
    "axes.spines.right": False,
}


def draw(numbers: Numbers, axis: Axis, path: Path) -> None:
    """Draw the rates of puts and gets over what is on the axis."""
    places = [point.at for point in numbers.points]
    with rc_context(STYLE):
        figure = Figure(figsize=(7.5, 3.8), layout="constrained")
        plot = figure.add_subplot()
        plot.set_xscale("log")
        if axis.spans_decades:
            plot.set_yscale("log")
        rates = {"put": [point.put for point in numbers.points], "get": [point.get for point in numbers.points]}
        upper = max(rates, key=lambda name: rates[name][-1])
        for name, colour in (("put", PUT), ("get", GET)):
            plot.plot(places, rates[name], color=colour, marker="o", markersize=5, linewidth=2)
            end = (places[-1], rates[name][-1])
            aside = (9, 5 if name == upper else -5)  # so that neither name covers the other where the rates are close
            plot.annotate(name, end, xytext=aside, textcoords="offset points", va="center", color=colour)
        plot.margins(x=0.08, y=0.1)
        if not axis.spans_decades:
            plot.set_ylim(bottom=0)
        plot.set_xticks(places, [axis.label(place) for place in places])
        plot.xaxis.set_minor_locator(NullLocator())
        plot.yaxis.set_minor_locator(NullLocator())
        plot.yaxis.set_major_formatter(FuncFormatter(lambda rate, _: f"{rate:g}"))
        plot.grid(axis="y", color=INK, alpha=0.25)
        plot.set_xlabel(axis.title)
        plot.set_ylabel("MB/s")
        figure.savefig(
            path, format="svg", transparent=True, metadata={"Date": None, "Title": f"MB/s over {axis.title}"}
        )
