"""`capsa cp`: copy stored files without uploading them again. `capsa mv` reuses the options and the output code.

The exit status is 2 if you copy a file onto itself or a folder into itself, 7 if a file or folder already exists at the
destination, and 4 if copies are missing.

JSON: a line for each file, with `source, key, cap, size, versions, unchanged, copies`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import asdict

from capsa.api.copies.outlook import CopyOutlook, ask_outlook
from capsa.api.files.moves import CopiedDetails, copy_or_move
from capsa.core.files.names import SEPARATOR, as_stored_path
from capsa.core.text.quantities import count_of, show_size
from capsa.core.text.times import show_deadline
from capsa.errors import IntegrityError, NotFoundError, RefusedError, UsageError
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.line_buffer import buffered_output
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.reports import Report
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.versions import show_copies

TARGETS: Final = (
    "The last argument is the new path. If it ends with a slash, it is the destination folder, and '.' is the top "
    "level. If any file of a folder conflicts with an existing file, the whole folder is left unchanged. After an "
    "interruption, repeat the command with --merge."
)
EXPLANATION: Final = (
    "The new file shares its data with the source, so copying takes almost no time or space. Removing the source does "
    "not affect the new file. It has the source's privacy setting, number of copies, modification time and "
    "permissions, but not its older versions or its retention period.\n\n"
    f"{TARGETS}"
)
EXAMPLES: Final = (
    ("capsa cp report.txt report-2026.txt", "copy a file"),
    ("capsa cp photos/2019 archive/", "copy a folder, to archive/2019"),
    ("capsa cp report.txt first.txt --version 1", "copy one version, by its number in 'capsa history'"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("sources", nargs="+", metavar="STORED_PATH", help="stored files or folders")
    parser.add_argument("target", metavar="PREFIX", help="the new path, or FOLDER/ for a destination folder")
    parser.add_argument(
        "--recursive", "-r", action="store_true", help="has no effect: folders are always included whole"
    )
    parser.add_argument("--merge", action="store_true", help="merge a folder into an existing folder")
    parser.add_argument("--new-version", action="store_true", help="merge, and add a version where content differs")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Copy files and folders; a source that fails does not stop the rest."""
    return await copy_or_move_all(options, screen, move=False)


async def copy_or_move_all(options: Namespace, screen: Screen, *, move: bool) -> Exit:
    """Copy or move each source, and report each file."""
    sources, target = list(dict.fromkeys(options.sources)), options.target
    version = None if move else options.version
    if len(sources) > 1 and not target.endswith(SEPARATOR) and as_stored_path(target):
        raise UsageError("With several sources, the destination must be a folder.", "End the last path with a slash.")
    if len(sources) > 1 and version is not None:
        raise UsageError("--version is for one file.", "Copy versions one file at a time.")
    async with connect_command(options, keys=True, members=True) as connection, buffered_output(screen):
        report = _MoveReport(screen, "moved" if move else "copied", await ask_outlook(connection))
        for source in sources:
            try:
                async for file in copy_or_move(
                    connection,
                    source,
                    target,
                    move=move,
                    new_version=options.new_version,
                    merge=options.merge,
                    version=version,
                ):
                    report.add(file)
            except (IntegrityError, NotFoundError, RefusedError) as error:
                report.fail(source, error)
    report.print_summary()
    return report.exit


class _MoveReport(Report):
    """Prints each file that is copied or moved."""

    def __init__(self, screen: Screen, done: str, outlook: CopyOutlook) -> None:
        super().__init__(screen)
        self._done = done
        self._outlook = outlook

    def add(self, file: CopiedDetails) -> None:
        """Print one copied or moved file, and add it to the totals."""
        self._files[self._done] += 1
        self._size += file.size
        self._short = self._short or not file.copies.complete
        self._screen.document(
            {
                "source": file.source,
                "key": file.key,
                "cap": file.cap,
                "size": file.size,
                "versions": file.versions,
                "unchanged": file.unchanged,
                "copies": asdict(file.copies),
            }
        )
        what = "is already at" if file.unchanged else f"{self._done} to"
        versions = "" if file.versions == 1 else f", {count_of(file.versions, 'version')}"
        copies = f", {show_copies(file.copies, file.away)}" if self._outlook.others else ""
        retained = f", retained until {show_deadline(file.retain_until.timestamp())}" if file.retain_until else ""
        self._screen.say(f"{one_line(file.source)}: {what} {one_line(file.key)}{versions}{copies}{retained}")

    def print_summary(self) -> None:
        """Print the totals if there were several files, and a note if remote copies are missing."""
        if self._files[self._done] > 1:
            self._screen.say(f"{count_of(self._files[self._done], 'file')} {self._done}; {show_size(self._size)}")
        if self._short:
            advice = self._outlook.advise_without_members()
            self._screen.note(advice.text or "The node makes the missing copies when more members are online.")
