"""`capsa rm`: move stored files to the bin, from which they are deleted later.

The command removes all versions of a file, unless you give `--version`, and names the snapshots that still contain the
file. A file with a retained version is not removed. The exit status is then 7 if it was the only file, and otherwise 1.

JSON: a line for each file, with `key, released` (the number of removed versions; 0 with `--dry-run`), `versions, size`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.files.bin import keeps_removed_files
from capsa.api.files.remove import Removal
from capsa.api.results import FailedFile, RemovedFile
from capsa.api.snapshots.forget import ContainingSnapshots
from capsa.core.snapshots.record import SHARED
from capsa.core.text.quantities import count_of, show_size
from capsa.core.text.times import show_moment
from capsa.errors import CapsaError
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.line_buffer import buffered_output
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.reports import Report
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "Removed files are moved to the bin. They no longer appear in 'capsa ls' and cannot be fetched, but 'capsa bin "
    "restore' can restore them for 30 days (the setting 'bin_days'), unless the bin is emptied. Their space is freed "
    "after that time. The "
    "nodes that hold copies learn of the removal as soon as one other member is online. Identical content under other "
    "paths is not affected.\n\n"
    "Files that were stored with --retain cannot be removed until their retention period ends. With -r or several "
    "paths, the other files are still removed. With -r, '.' means all files."
)
EXAMPLES: Final = (
    ("capsa rm sea.jpg", "remove a file with all its versions"),
    ("capsa rm report.txt --version 1", "remove one version, by its number in 'capsa history'"),
    ("capsa rm -r photos/2019", "remove a folder"),
    ("capsa rm -r --dry-run photos", "show what would be removed"),
    ("capsa rm -r --hidden backups", "remove the files that a program without the delete permission has hidden"),
    ("capsa rm --from-snapshots diary.txt", "remove a file, and also remove it from all snapshots"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("keys", nargs="+", metavar="STORED_PATH", help="files to remove; with -r, prefixes")
    parser.add_argument("--recursive", "-r", action="store_true", help="remove everything under a prefix")
    parser.add_argument(
        "--from-snapshots",
        action="store_true",
        help="also remove the files from snapshots, which changes the snapshots' ids",
    )
    parser.add_argument("--hidden", action="store_true", help="with -r: remove only files that programs have deleted")
    parser.add_argument("--dry-run", action="store_true", help="show what would be removed, without removing anything")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Remove files, one version of a file, or all files under a prefix. A failed file does not stop the others."""
    removal = Removal(
        options.keys,
        version=options.version,
        recursive=options.recursive,
        dry_run=options.dry_run,
        from_snapshots=options.from_snapshots,
        only_hidden=options.hidden,
    )
    report = _RemovalReport(screen, dry_run=options.dry_run)

    def note_unreadable(error: CapsaError) -> None:
        screen.note(f"Snapshots may still show it, but one cannot be read: {error.message}")

    async with connect_command(options, keys=True, members=True) as connection, buffered_output(screen):
        async for result in removal.run(connection, on_unreadable=note_unreadable):
            report.add(result)
        has_bin = keeps_removed_files(connection)
    if options.recursive:
        report.print_summary()
    if not has_bin:
        screen.note("bin_days is 0 on this computer, so only other computers and targets can restore removed files.")
    if removal.withheld:
        screen.note("No other member has the new catalog yet. The copies are deleted only after one has it.")
    _note_snapshots(screen, options, removal.shown, done=report.exit is Exit.DONE)
    return report.exit


def _note_snapshots(screen: Screen, options: Namespace, shown: ContainingSnapshots, *, done: bool) -> None:
    """Print which snapshots still contain the removed files, or from which `--from-snapshots` has removed them.

    `done` says whether all removals succeeded. If not, the snapshots still contain the files.
    """
    for some, where in ((shown.own, ""), (shown.others, " made by another computer")):
        if not some:
            continue
        name = f" {one_line(some[-1].name)!r}" if some[-1].name else ""
        last = f"{count_of(len(some), 'snapshot')}{where}, the last{name} of {show_moment(some[-1].created)}"
        if options.from_snapshots and done and not where:
            screen.note(f"{'Would be removed' if options.dry_run else 'Removed'} from {last}.")
            if not options.dry_run and any(one.name == SHARED for one in some):
                screen.note(
                    "Others can read folders that you shared with it until the bins are emptied: share these again."
                )
        else:
            hint = "there" if where else "with --from-snapshots"
            screen.note(f"Still in {last}: remove it from there with 'capsa forget', or with 'capsa rm' {hint}.")


class _RemovalReport(Report):
    """Prints each file that is removed, or would be in a dry run."""

    def __init__(self, screen: Screen, *, dry_run: bool) -> None:
        super().__init__(screen)
        self._dry_run = dry_run
        self._what = "would be removed" if dry_run else "removed"

    def add(self, file: RemovedFile | FailedFile) -> None:
        """Print one removed or failed file, and add it to the totals."""
        if isinstance(file, FailedFile):
            self.fail(file.key, file.error)
            return
        self._files["removed"] += 1
        self._size += file.size
        released = 0 if self._dry_run else file.versions
        self._screen.document({"key": file.key, "released": released, "versions": file.versions, "size": file.size})
        versions = "" if file.versions == 1 else f", {count_of(file.versions, 'version')}"
        self._screen.say(f"{one_line(file.key)}: {self._what}{versions}, {show_size(file.size)}")

    def print_summary(self) -> None:
        """Print a summary line with the number of removed files and their total size."""
        kept = f", {self._files['failed']:,} not" if self._files["failed"] else ""
        self._screen.say(f"{count_of(self._files['removed'], 'file')} {self._what}{kept}; {show_size(self._size)}")
