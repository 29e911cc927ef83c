"""`find`: files by name, type, date and size, over all of time."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.search.find import FindArguments, FoundFile, find_files
from capsa.core.text.quantities import show_size
from capsa.core.text.times import rfc3339
from capsa.faces.cli.line_buffer import gathering
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Json, Screen
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "PATTERN is a word of the name, or a pattern in quotes: '*.jpg' for names, 'photos/**/sea.jpg' for whole keys, as "
    "in .gitignore. Accents do not matter, nor do capitals unless PATTERN has some. Removed files are found, too. "
    "Dates are like 2026-12-15 or yesterday, ages like 7d. The first search reads the whole catalog, later ones what "
    "is new."
)
EXAMPLES: Final = (
    ("capsa find holiday", "find names with this word, in whatever folder"),
    ("capsa find '*.jpg' --newer 7d --larger 5MB", "find large pictures of the last week"),
    ("capsa find --deleted --prefix letters/", "list what was removed from a folder"),
    ("capsa find sea --prefix @", "find what members publish; --prefix @Ann: what Ann does"),
    ("capsa find report.txt --all", "find every version"),
)
_STATES: Final = {
    "current": "",
    "older": "  (older version)",
    "snapshot": "  (in a snapshot)",
    "bin": "  (removed, in the bin)",
    "gone": "  (removed for good)",
}
_TIME_WIDTH: Final = 20


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("pattern", nargs="?", default="", metavar="PATTERN", help="a word, or a pattern in quotes")
    parser.add_argument(
        "--type", default="", metavar="T", help="file, link, folder, or a media type: image, pdf, image/jpeg"
    )
    parser.add_argument("--newer", metavar="WHEN", help="modified since that day or time, or within that time")
    parser.add_argument("--older", metavar="WHEN", help="modified before")
    parser.add_argument("--larger", metavar="SIZE", help="with more bytes, such as 10MB")
    parser.add_argument("--smaller", metavar="SIZE", help="with fewer bytes")
    parser.add_argument("--prefix", default="", metavar="P", help="the beginning of the keys")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--deleted", action="store_true", help="only what is not there any more")
    which.add_argument("--all", action="store_true", help="all versions, not only the newest of each file")
    which.add_argument(
        "--at", default="", metavar="WHEN", help="only what a snapshot shows: its name, or a day or time"
    )
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Find files by name, type, date and size, among all that were ever stored."""
    asked = FindArguments(
        type=options.type, prefix=options.prefix, deleted=options.deleted, all_versions=options.all, at=options.at
    )
    for name in ("newer", "older", "larger", "smaller"):
        if (given := getattr(options, name)) is not None:
            asked[name] = given
    any_found = False
    async with at_home(options, keys=True) as context, gathering(screen):
        async for found in find_files(context, options.pattern, asked, details=screen.json, of_gone=True):
            any_found = True
            if screen.json:
                screen.document(_as_json(found))
            else:
                screen.result(_as_text(found))
    if not any_found:
        screen.note("Nothing was found.")


def _as_text(found: FoundFile) -> str:
    size = show_size(found.size) if found.kind == "file" else found.kind
    modified = "" if found.mtime is None else rfc3339(found.mtime.timestamp())
    state = _STATES[found.state]
    if found.snapshot is not None:
        state = f"  (removed, in snapshot {found.snapshot!r})"
    elif found.until is not None:
        state = f"  (removed, in the bin until {found.until.date()})"
    return f"{size:>9}  {modified:{_TIME_WIDTH}}  {found.key}{state}"


def _as_json(found: FoundFile) -> Json:
    fields = {"key": found.key, "kind": found.kind, "size": found.size, "media_type": found.media_type}
    for name in ("mtime", "cap", "retain_until", "version", "copies"):
        fields[name] = getattr(found.file, name, None)
    return {**fields, "state": found.state, "until": found.until, "snapshot": found.snapshot}
