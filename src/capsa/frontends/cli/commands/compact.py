"""`capsa compact`: rewrite mostly unused packs, to free the space of removed files.

`compact` rewrites only as many packs as the nodes have space for. Snapshots that contain a moved file have to be
rewritten too, so it does nothing if the new snapshots would take more space than it frees, unless it can erase a
removed file that was shared. If the new packs would have fewer copies than the old packs, or if a catalog cannot be
read, the old packs are kept and the exit status is 6.

JSON:

- `packs`, `size`, `alive`: The number of packs, their size, and the bytes in use, all before the compaction.
- `rewritten`, `moved`: The number of packs that were rewritten, and the bytes that were moved.
- `freed`: The bytes that are freed in each copy, once the bins are emptied.
- `pinned`: Unused bytes that cannot be freed, because their packs contain files that [must not be
  moved](files.md#compaction).
- `invalid_caps[]`: Shared files whose caps no longer work. Share them again.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.copies.compaction import Compaction, compact, preview_compaction
from capsa.api.copies.reconciliation import INVALID_CAP
from capsa.core.text.quantities import count_of, show_size
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "Small files and chunks of large files are stored together in packs, and a pack is kept as long as any part of it "
    "is needed. This command repacks the needed data of packs that are less than half in use, and moves the old packs "
    "to the bin. It also repacks the packs that contain a removed file whose cap was shared. Backups do this "
    "automatically once a week.\n\n"
    "A cap contains the file's position in a pack, so repacking invalidates it. For that reason, only files that "
    "'capsa backup' stored are repacked, unless you give --all. Shared, published and retained files are never "
    "repacked."
)
EXAMPLES: Final = (
    ("capsa compact --dry-run", "show how much space would be freed"),
    ("capsa compact", "repack now"),
    ("capsa compact --all", "also repack files that 'capsa put' stored, which invalidates their caps"),
)
_PINNED_REPORT_DIVISOR: Final = 20
"""Unused bytes that cannot be freed are reported if they exceed the total size of the packs divided by this number."""


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--all", action="store_true", help="also repack files that 'capsa put' stored, which invalidates their caps"
    )
    parser.add_argument("--dry-run", action="store_true", help="show what would be freed, without changing anything")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Rewrite the packs that are mostly unused."""
    if options.all:
        screen.note("Repacked files get new caps. Their old caps become invalid, unless they came from 'capsa share'.")
    async with connect_command(options, keys=True, members=True) as context:
        if options.dry_run:
            done = await preview_compaction(context, puts=options.all)
        else:
            with Progress(screen, "compact") as progress:
                done = await compact(context, puts=options.all, progress=progress)
    screen.document(done)
    screen.report(_describe(done, dry_run=options.dry_run))
    for path in done.invalid_caps:
        screen.note(INVALID_CAP % path)
    if _PINNED_REPORT_DIVISOR * done.pinned > done.size:
        puts = "" if options.all else ", stored by 'put' (see --all)"
        screen.note(
            f"{show_size(done.pinned)} are unused, but share packs with files that cannot be repacked: those files "
            f"are shared, published, retained, only on nodes that are offline or too few{puts}, or from another of "
            "your computers (run 'capsa compact' there)."
        )


def _describe(done: Compaction, *, dry_run: bool) -> str:
    used = f"{show_size(done.alive)} of {show_size(done.size)} in {count_of(done.packs, 'pack')}"
    if not done.rewritten:
        return f"Nothing to free: {used} are in use." if done.packs else "Nothing to free: there are no packs."
    packs, moved, freed = count_of(done.rewritten, "pack"), show_size(done.moved), show_size(done.freed)
    if dry_run:
        return f"{used} are in use. Moving {moved} out of {packs} would free {freed} in each copy."
    return f"Moved {moved} out of {packs}. That frees {freed} in each copy, when its bin is emptied."
