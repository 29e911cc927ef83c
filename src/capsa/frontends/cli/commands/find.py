"""`capsa find`: search current, older and removed files by name, type, date and size.

`--at` searches the listing of a snapshot instead of the index of names, so it also finds imported files, and moved
files under the paths that they had then.

JSON: a line for each version, or for a folder that contains files (its `key` ends with `/`). A line has the fields of
`ls`, and these:

- `version`: The version's number.
- `state`: `current`, `older`, `snapshot` (only in a snapshot), `bin`, `gone`, or `unknown` if a computer that may have
  the file did not answer.
- `until`: When the version will be deleted from the bin, or null.
- `snapshot`: For a removed or imported file, the newest snapshot that contains it (its name, or else its time);
  otherwise null.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.search.find import FindArguments, FoundFile, find_files
from capsa.core.text.quantities import show_size
from capsa.core.text.times import MOMENT_WIDTH, show_day, show_moment
from capsa.frontends.cli.line_buffer import buffered_output
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Json, Screen
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "PATTERN is a word in the file name, or a quoted pattern as in .gitignore: '*.jpg' matches names, and "
    "'photos/**/sea.jpg' matches whole paths. The search ignores accents, and it ignores case unless PATTERN contains "
    "a capital letter. Removed files are found too. Write dates as 2026-12-15 or yesterday, and ages as 7d. The first "
    "search reads the whole catalog; later searches read only its changes."
)
EXAMPLES: Final = (
    ("capsa find holiday", "find files with this word in their name, in any folder"),
    ("capsa find '*.jpg' --newer 7d --larger 5MB", "find large pictures from the last week"),
    ("capsa find --deleted --prefix letters/", "list the files that were removed from a folder"),
    ("capsa find sea --prefix @", "search all published folders; --prefix @Ann searches only Ann's"),
    ("capsa find report.txt --all", "find every version of a file"),
)
_STATES: Final = {
    "current": "",
    "older": "  (older version)",
    "snapshot": "  (in a snapshot)",
    "bin": "  (removed, in the bin)",
    "gone": "  (removed permanently)",
    "unknown": "  (removed; a computer that may have it did not answer)",
}


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("pattern", nargs="?", default="", metavar="PATTERN", help="a word, or a pattern in quotes")
    parser.add_argument(
        "--type", default="", metavar="TYPE", help="file, link, folder, or a media type: image, pdf, image/jpeg"
    )
    parser.add_argument("--newer", metavar="WHEN", help="only files modified since this day or time, or this recently")
    parser.add_argument("--older", metavar="WHEN", help="only files modified before this day, time or age")
    parser.add_argument("--larger", metavar="SIZE", help="only files larger than this, such as 10MB")
    parser.add_argument("--smaller", metavar="SIZE", help="only files smaller than this")
    parser.add_argument("--prefix", default="", metavar="PREFIX", help="only paths with this prefix")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--deleted", action="store_true", help="only removed files")
    which.add_argument("--all", action="store_true", help="list all versions, not only the newest of each file")
    which.add_argument("--at", default="", metavar="WHEN", help="search a snapshot, given by its name, a day or a time")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Find files by name, type, date and size, among all that were ever stored."""
    asked = FindArguments(
        type=options.type, prefix=options.prefix, deleted=options.deleted, all_versions=options.all, at=options.at
    )
    for name in ("newer", "older", "larger", "smaller"):
        if (given := getattr(options, name)) is not None:
            asked[name] = given
    any_found = False
    async with connect_command(options, keys=True) as context, buffered_output(screen):
        async for found in find_files(context, options.pattern, asked, details=screen.json, of_gone=True):
            any_found = True
            if screen.json:
                screen.document(_as_json(found))
            else:
                screen.result(_as_text(found, in_snapshot=bool(options.at)))
    if not any_found:
        screen.note("Nothing was found.")


def _as_text(found: FoundFile, *, in_snapshot: bool) -> str:
    size = show_size(found.size) if found.kind == "file" else found.kind
    modified = "" if found.mtime is None else show_moment(found.mtime.timestamp())
    state = _STATES[found.state]
    # With --at, the file is not called removed: if its snapshot was imported, it was never a current file.
    if found.snapshot is not None and in_snapshot:
        state = f"  (in snapshot {found.snapshot!r})"
    elif found.snapshot is not None:
        state = f"  (removed, in snapshot {found.snapshot!r})"
    elif found.until is not None:
        state = f"  (removed, in the bin until {show_day(found.until.timestamp())})"
    return f"{size:>9}  {modified:>{MOMENT_WIDTH}}  {found.key}{state}"


def _as_json(found: FoundFile) -> Json:
    fields = {"key": found.key, "kind": found.kind, "size": found.size, "media_type": found.media_type}
    for name in ("mtime", "cap", "retain_until", "version", "copies"):
        fields[name] = getattr(found.file, name, None)
    return {**fields, "state": found.state, "until": found.until, "snapshot": found.snapshot}
