"""`capsa get`: download a file, a byte range or a folder, by its stored path or its cap.

The exit status is 5 if blocks are lost, and 6 if the nodes that hold them cannot be reached.

- If `-o` names an existing folder, the file is written into that folder. If it names a pipe or a device, the content is
  written to it.
- If `-o` refers to stdout, by `-` or by any path such as `/dev/stdout`, capsa writes nothing but the content there.
- A byte range includes both of its ends. A range that extends beyond the end of the file is shortened.

JSON: `key, path, size` (the bytes written), `media_type, seconds`. With `-r`, there is a line for each file, which also
has `kind` (`file`, `link` or `folder`), `unchanged` if the file was already there, and `lacking[]` if some
[attributes](folders.md#attributes) could not be restored. A line has `"renamed": true` if [Windows cannot hold the
name](systems.md#names-that-windows-cannot-hold).
"""

from __future__ import annotations

import time
from argparse import ArgumentParser, Namespace
from collections.abc import Coroutine
from contextlib import aclosing, closing
from pathlib import Path
from typing import Final

from capsa.api.files.disk_names import is_renamed
from capsa.api.files.get import FetchedDetails, find_file, get_folder
from capsa.api.home.connection import CommandContext
from capsa.api.results import FailedFile
from capsa.core.files.caps import Cap, looks_like_cap, parse_cap
from capsa.core.files.names import Spellings, spellings
from capsa.core.files.pages import MEDIA_TYPE_SNAPSHOT
from capsa.core.files.restore_paths import Selection
from capsa.core.files.windows_names import describe_renamed
from capsa.core.text.armour import SCHEME_CARD, SCHEME_INVITE, has_scheme
from capsa.core.text.quantities import show_size
from capsa.core.text.ranges import ByteRange, parse_range
from capsa.core.text.unrestored import describe_unrestored
from capsa.errors import UsageError
from capsa.frontends.cli.conflicts import report_conflicts
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.inputs import STDIN, read_text
from capsa.frontends.cli.keys.prompts import read_or_paste
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.outlets import Outlet, is_stdout, open_outlet, open_stdout
from capsa.frontends.cli.output import Screen, and_more, one_line, path_as_text
from capsa.frontends.cli.point_in_time import add_at, pointing_to_imports, view_at
from capsa.frontends.cli.reports import Report
from capsa.frontends.cli.start import connect_command, wait_out_outages

EXPLANATION: Final = (
    "Existing files are overwritten only with --force. A file gets its final name only when it is complete and "
    "verified. If the command is interrupted, run it again, and it continues where it stopped.\n\n"
    "--range takes A-B (both included), A- (from A to the end) or -N (the last N bytes).\n\n"
    "With -r, symbolic links are restored only if they point inside the folder. For a folder that you stored "
    "yourself, --all-links restores the other links too. Your own files are restored with their owners, extended "
    "attributes, hard links and sparse regions. A file that fails does not stop the others. Extra files in an "
    "existing folder are left in place; 'capsa restore --delete' deletes them."
)
EXAMPLES: Final = (
    ("capsa get sea.jpg", "fetch a file into the current folder, under its own name"),
    ("capsa get -r photos -o restored", "fetch a folder, to restored/photos/…"),
    ("capsa get -r photos --at 'last tuesday'", "fetch a folder as it was on that day, from its snapshots"),
    ("capsa get --cap-file cap.txt -o sea.jpg", "fetch a file that was shared with you"),
    ("capsa get film.mkv --range 0-1048575 -o -", "write the first MiB to stdout"),
    ("capsa get report.txt --version 1 -o old.txt", "fetch an earlier version, by its number in 'capsa history'"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "what",
        nargs="?",
        metavar="STORED_PATH|CAP",
        help="a stored file or a cap ('-' reads it from stdin); with -r, a prefix",
    )
    parser.add_argument("--cap-file", type=expanded, metavar="FILE", help="read the cap from this file")
    parser.add_argument(
        "--output", "-o", type=expanded, metavar="PATH", help="write to this file or folder, or '-' for stdout"
    )
    parser.add_argument("--recursive", "-r", action="store_true", help="fetch everything under a prefix into a folder")
    parser.add_argument(
        "--all-links", action="store_true", help="with -r: also restore links that point outside the folder"
    )
    parser.add_argument("--range", metavar="A-B", help="fetch only this byte range: A-B, A- or -N")
    add_at(parser)
    parser.add_argument("--force", action="store_true", help="overwrite existing files")
    add_attribute_options(parser)
    add_passphrase_options(parser)


def add_attribute_options(parser: ArgumentParser) -> None:
    """Add the options that control how the owners and privileged attributes of files are restored."""
    parser.add_argument("--numeric-ids", action="store_true", help="set owners and groups by number, not by name")
    parser.add_argument(
        "--privileged",
        action="store_true",
        help="also restore setuid and setgid bits, devices, and security.* and trusted.* attributes",
    )


def main(options: Namespace, screen: Screen) -> Coroutine[None, None, int | None]:
    """Validate the options, and return a coroutine that downloads the file, or with `-r` the folder.

    A cap on stdin is read here, before the event loop starts.
    """
    if options.output == "":
        raise UsageError("The path after -o is empty.", "Write . for the current folder, or leave out -o.")
    if _goes_to_stdout(options) and screen.json:
        raise UsageError(f"--json and -o {options.output} both write to stdout.", "Leave out one of them.")
    for name in ("all_links", "numeric_ids", "privileged"):
        if getattr(options, name) and not options.recursive:
            raise UsageError(f"--{name.replace('_', '-')} is for folders.", "Add -r.")
    if options.at is not None and options.version is not None:
        raise UsageError("--at and --version both choose a version.", "Leave out one of them.")
    if options.recursive:
        return _get_folder(options, _folder_of(options), screen)
    cap = _cap_of(options)
    byte_range = None if options.range is None else parse_range(options.range)
    for name in ("version", "at"):
        if cap is not None and getattr(options, name) is not None:
            raise UsageError("A cap already selects one version.", f"Leave out --{name}.")
    return _get_file(options, spellings(options.what) if cap is None else cap, byte_range, screen)


def _cap_of(options: Namespace) -> Cap | None:
    """Return the cap (read capability) from the argument, stdin or `--cap-file`; None if a stored path was given."""
    if options.cap_file is not None:
        if options.what is not None:
            raise UsageError("Two files were given.", "Give only one of STORED_PATH, CAP and --cap-file.")
        return parse_cap(read_text(options.cap_file))
    if options.what is None:
        raise UsageError("No file was given.", "Give the path of a stored file, a cap, or --cap-file.")
    if options.what == STDIN:
        return parse_cap(read_or_paste(STDIN, "the cap"))
    if looks_like_cap(options.what):
        return parse_cap(options.what)
    if any(has_scheme(scheme, options.what) for scheme in (SCHEME_CARD, SCHEME_INVITE)):
        raise UsageError(
            "This is an invite or a contact card, not a cap.",
            "Use an invite with 'capsa join', and a card with 'capsa recover'.",
        )
    return None


def _goes_to_stdout(options: Namespace) -> bool:
    return options.output is not None and is_stdout(options.output)


def _folder_of(options: Namespace) -> Spellings | Cap:
    for name in ("range", "version"):
        if getattr(options, name) is not None:
            raise UsageError(f"--{name} is for one file, and -r for a folder.", "Leave out one.")
    if options.what is None and options.cap_file is None:
        raise UsageError("No folder was given.", "Give the path of a stored folder, or . for everything.")
    if _goes_to_stdout(options):
        raise UsageError("A folder cannot be written to stdout.", "Name a folder with -o.")
    if (cap := _cap_of(options)) is None:
        return Selection.spellings(options.what)
    if options.at is not None:
        raise UsageError("A cap already selects one point in time.", "Leave out --at.")
    return cap


async def _get_file(options: Namespace, asked: Spellings | Cap, byte_range: ByteRange | None, screen: Screen) -> None:
    began = time.monotonic()
    async with (
        connect_command(options, keys=not isinstance(asked, Cap), members=True) as connection,
        pointing_to_imports(options.at, connection, asked),
    ):
        shown = await _context_for_reading(options, connection, asked, screen)
        file = await find_file(shown, asked, options.version)
        if file.path is not None and options.version is None:
            await report_conflicts(screen, shown, (file.path,))
        if file.path is None and file.root.media_type == MEDIA_TYPE_SNAPSHOT:
            raise UsageError("This is the cap of a folder.", "Add -r.")
        span = None if byte_range is None else byte_range.within(file.root.size)
        start, stop = span or (0, file.root.size)
        with Progress(screen, "get", stop - start) as progress:
            progress.begin(file.path or file.root.name)
            wait_out_outages(connection, screen)
            async with progress.watching(connection):
                if (outlet := _outlet(options.output)) is None:
                    target = await file.save(options.output, span, overwrite=options.force, progress=progress)
                else:
                    with closing(outlet):
                        await file.stream(outlet, (start, stop), progress)
                    if _goes_to_stdout(options):
                        # Any further output would become part of the downloaded file.
                        return
                    target = Path(options.output)
    seconds = round(time.monotonic() - began, 3)
    screen.document(
        {
            "key": file.path,
            "path": path_as_text(target.absolute()),
            "size": stop - start,
            "media_type": file.root.media_type,
            "seconds": seconds,
            **({"renamed": True} if is_renamed(target.name) else {}),
        }
    )
    if is_renamed(target.name):
        screen.warn(describe_renamed(1))
    screen.say(f"{one_line(path_as_text(target))}: {show_size(stop - start)} in {seconds:.1f} s")


def _outlet(output: str | None) -> Outlet | None:
    """Open the output for streaming if it is stdout, a pipe or a device; otherwise return None."""
    if output is None:
        return None
    return open_stdout() if is_stdout(output) else open_outlet(output)


async def _context_for_reading(
    options: Namespace, connection: CommandContext, asked: Spellings | Cap, screen: Screen
) -> CommandContext:
    """Return the context from which to read the requested path.

    The context shows the files at the time of `--at`, or another member's published folder. For a cap, the given
    context is returned unchanged.
    """
    return connection if isinstance(asked, Cap) else await view_at(options.at, connection, asked, screen)


async def _get_folder(options: Namespace, asked: Spellings | Cap, screen: Screen) -> Exit:
    began, target = time.monotonic(), Path(options.output or ".")
    async with (
        connect_command(options, keys=not isinstance(asked, Cap), members=True) as connection,
        pointing_to_imports(options.at, connection, asked),
    ):
        shown = await _context_for_reading(options, connection, asked, screen)
        with Progress(screen, "get") as progress:
            report = FolderReport(screen)
            results = get_folder(
                shown,
                asked,
                target,
                overwrite=options.force,
                all_links=options.all_links,
                numeric_ids=options.numeric_ids,
                privileged=options.privileged,
                progress=progress,
                begin=progress.begin,
            )
            wait_out_outages(connection, screen)
            async with progress.watching(connection), aclosing(results):
                async for result in results:
                    progress.end()
                    report.add(result)
        if not isinstance(asked, Cap):
            await report_conflicts(screen, shown, asked)
    report.print_summary(target, time.monotonic() - began)
    return report.exit


class FolderReport(Report):
    """Prints the results of downloading a folder.

    If `each` is false, the text output lists only the files that failed.
    """

    def __init__(self, screen: Screen, *, each: bool = True) -> None:
        super().__init__(screen)
        self._each = each
        self._lacking: dict[str, tuple[str, int]] = {}
        """For each attribute that could not be restored: the first affected path, and the number of further paths."""
        self._renamed, self._first_renamed = 0, ""

    def add(self, file: FetchedDetails | FailedFile) -> None:
        """Print one downloaded or failed file, and add it to the totals."""
        if isinstance(file, FailedFile):
            self.fail(file.key, file.error)
            return
        for what in file.lacking:
            first, more = self._lacking.get(what, (file.key or "", -1))
            self._lacking[what] = first, more + 1
        if not file.is_counted and (self._each or not file.lacking):
            return
        self._files["unchanged" if file.unchanged else "new"] += 1
        self._size += file.size
        if file.renamed:
            self._renamed, self._first_renamed = self._renamed + 1, self._first_renamed or file.key or ""
        if not (self._screen.json or self._each):
            return
        line = {
            "key": file.key,
            "path": path_as_text(file.path),
            "kind": file.kind,
            "size": file.size,
            "media_type": file.media_type,
            "seconds": file.seconds,
            **({"lacking": list(file.lacking)} if file.lacking else {}),
            **({"renamed": True} if file.renamed else {}),
        }
        self._screen.document({**line, "unchanged": True} if file.unchanged else line)
        if self._each and not file.unchanged:
            size = show_size(file.size) if file.kind == "file" else file.kind
            self._screen.say(f"{one_line(path_as_text(file.place))}: {size}")

    def warn_of_unrestored(self) -> None:
        """Warn about file attributes that could not be restored, and about files that had to be renamed."""
        affected = {what: f"{first}{and_more(more)}" for what, (first, more) in self._lacking.items()}
        for warning in describe_unrestored(affected):
            self._screen.warn(warning)
        if any(more for _, more in self._lacking.values()) and not (self._each or self._screen.json):
            self._screen.note("With --json, each of these files is named.")
        if self._renamed:
            self._screen.warn(f"{describe_renamed(self._renamed)} The first is {self._first_renamed}.")

    def print_summary(self, target: Path, seconds: float) -> None:
        """Print the warnings about attributes, and a summary line for all downloaded files."""
        self.warn_of_unrestored()
        counts = ", ".join(f"{count:,} {what}" for what, count in self._files.items())
        self._screen.say(f"{target}: {counts}; {show_size(self._size)} in {seconds:.1f} s")
