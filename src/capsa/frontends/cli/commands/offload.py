"""`capsa offload`: drop the local copy of stored files, and keep them only on other nodes.

If too few nodes can prove a copy, nothing is deleted, and the exit status is 6 (or 1 if you named several files).

A file can be offloaded only if this computer stored it or took it over from a revoked computer, and only if the file or
its pack is larger than 128 KiB.

JSON: a line for each file, with `key, size` (the bytes that were dropped or fetched; 0 if nothing changed), `offloaded`
and `stays`. `stays` is the reason why the local copy is kept: `small`, `device` (another computer stored the file), or
null.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import asdict

from capsa.api.copies.offload import offload
from capsa.api.results import FailedFile, OffloadedFile
from capsa.core.text.quantities import count_of, show_size
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.reports import Report
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The command deletes the local copy of stored files to free space on this computer. First, one more node receives "
    "a copy, so that the total number of copies stays the same. The local copy is deleted once the remote copies are "
    "verified. If there are too few other nodes, nothing is deleted. Files of up to 128 KiB always keep their local "
    "copy.\n\n"
    "Offloaded files are still listed by 'capsa ls'. Reading one fetches it from other nodes without storing it here "
    "again. Your original files are not touched, so delete them yourself if you no longer need them."
)
EXAMPLES: Final = (
    ("capsa offload films/sea.mkv", "drop the local copy of one file"),
    ("capsa offload -r films", "drop the local copies of a whole folder"),
    ("capsa offload -r films --dry-run", "show which files of a folder still have a local copy"),
    ("capsa offload --undo films/sea.mkv", "fetch the file, and keep a local copy again"),
)
_STAYS: Final = {
    "small": "stays here: it is small",
    "device": "stored by another device, which keeps its own copy",
}


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("keys", nargs="+", metavar="STORED_PATH", help="files to offload; with -r, prefixes")
    parser.add_argument("--recursive", "-r", action="store_true", help="offload everything under a prefix")
    parser.add_argument("--undo", action="store_true", help="fetch the files, and keep local copies again")
    parser.add_argument("--dry-run", action="store_true", help="show what would be done, without changing anything")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Drop the local copies of files, or with `--undo` fetch them again. A failed file does not stop the others."""
    with Progress(screen, "fetch" if options.undo else "offload") as progress:
        report = _OffloadReport(screen, undo=options.undo, dry_run=options.dry_run)
        async with connect_command(options, keys=True, members=True) as context:
            async for outcome in offload(
                context,
                options.keys,
                recursive=options.recursive,
                undo=options.undo,
                dry_run=options.dry_run,
                progress=progress,
            ):
                report.add(outcome)
    if options.recursive or len(options.keys) > 1:
        report.print_summary()
    return report.exit


class _OffloadReport(Report):
    """Prints each file whose local copy is dropped or fetched again, or would be in a dry run."""

    def __init__(self, screen: Screen, *, undo: bool, dry_run: bool) -> None:
        super().__init__(screen)
        self._already = "already here" if undo else "already offloaded"
        self._what = ("would be " if dry_run else "") + ("fetched back" if undo else "offloaded")
        self._size = 0

    def add(self, outcome: OffloadedFile | FailedFile) -> None:
        """Print the outcome for one file, and add it to the totals."""
        if isinstance(outcome, FailedFile):
            self.fail(outcome.key, outcome.error)
            return
        self._files["stays" if outcome.stays else "done" if outcome.size else "already"] += 1
        self._size += outcome.size
        self._screen.document({**asdict(outcome), "stays": outcome.stays or None})
        what = f"{self._what}, {show_size(outcome.size)}"
        if not outcome.size:
            what = _STAYS.get(outcome.stays, self._already)
        self._screen.say(f"{one_line(outcome.key)}: {what}")

    def print_summary(self) -> None:
        """Print a summary line with the numbers of files and their total size."""
        names = {"already": self._already, "stays": "left", "failed": "failed"}
        rest = "".join(f", {self._files[what]:,} {name}" for what, name in names.items() if self._files[what])
        self._screen.say(f"{count_of(self._files['done'], 'file')} {self._what}{rest}; {show_size(self._size)}")
