"""`du`: how much is stored, and what it costs."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import asdict

from capsa.api.search.usage import DiskUsage, measure
from capsa.core.text.quantities import count_of, parse_count, show_size
from capsa.core.text.times import show_day
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen, safe_line
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "The command lists the folders in PREFIX, largest first. For each folder it shows the number of files, their "
    "size, the size of older versions, and the size of removed files that remain only in snapshots. Identical files "
    "are deduplicated, but each one is counted in its own folder. Without PREFIX, the command also shows the space "
    "that is actually used, including snapshots and the bin, as 'capsa balance' reports it."
)
EXAMPLES: Final = (
    ("capsa du", "show which folders take the most space"),
    ("capsa du photos --depth 2", "show two levels of subfolders"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", default="", metavar="PREFIX", help="a stored folder (default: everything)")
    parser.add_argument(
        "--depth", type=parse_count, default=1, metavar="N", help="levels of subfolders to show (default: 1)"
    )
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Show how much is stored in each folder, what that costs on this computer and others, and what could be freed."""
    async with at_home(options, keys=True, members=not options.prefix) as context:
        usage = await measure(context, options.prefix, options.depth)
    costs = {
        name: getattr(usage, name)
        for name in ("here", "elsewhere", "missing", "binned", "removed", "removed_until", "bin_days", "compactable")
    }
    screen.document(
        {
            **asdict(usage.total),
            **costs,
            "folders": usage.folders,
            "kept_by": usage.kept_by,
            "estimated": usage.estimated,
            **({"targets": usage.targets} if usage.targets else {}),
        }
    )
    screen.result("\n".join(_as_lines(usage)))


def _as_lines(usage: DiskUsage) -> list[str]:
    lines = [f"{'files':>9}  {'size':>8}  {'older':>8}  {'snapshots':>9}"]
    for folder in (*usage.folders, usage.total):
        sizes = f"{show_size(folder.size):>8}  {show_size(folder.older):>8}  {show_size(folder.snapshots):>9}"
        lines.append(f"{folder.files:>9,}  {sizes}  {folder.key if folder is not usage.total else 'in all'}")
    here, about = show_size(usage.here), "about " * usage.estimated
    if usage.kept_by is None:
        lines.append(f"This should take about {here} on this computer, and {show_size(usage.elsewhere)} on others.")
    else:
        lines.append(
            f"This computer has {here} of it; others keep {about}{show_size(usage.kept_by)} for you, in all copies."
        )
        if own := usage.elsewhere - usage.kept_by:
            lines.append(f"Your other computers have {show_size(own)}.")
    lines += [f"The target {safe_line(name)} has {show_size(size)} in all." for name, size in usage.targets.items()]
    if usage.missing:
        lines.append(f"{show_size(usage.missing)} of copies are still to be sent.")
    if usage.total.snapshots:
        lines.append(f"Forgetting all snapshots would free {show_size(usage.total.snapshots)}, and the copies of that.")
    if usage.removed_until:
        lines.append(
            f"Removed files take {show_size(usage.removed)} here until {show_day(usage.removed_until.timestamp())}."
        )
    if usage.bin_days and usage.kept_by:
        lines.append(
            f"On other computers, the space of removed files is freed after {count_of(usage.bin_days, 'day')} or more."
        )
    if usage.compactable:
        lines.append(f"'capsa compact' would free {show_size(usage.compactable)}, and the copies of that.")
    if usage.binned:
        whose = " The bin is shared by all members." if usage.binned > usage.removed else ""
        lines.append(f"'capsa bin empty' would free {show_size(usage.binned)} on this computer.{whose}")
    return lines
