"""`find`: files by name, type, date and size, over all of time."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.search.find import FindArguments, find
from capsa.client.catalog.versions import version_id
from capsa.client.search.resolver import Fate, FoundLine
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import Kind
from capsa.core.text.quantities import show_size
from capsa.core.text.times import rfc3339
from capsa.faces.cli.line_buffer import gathering
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Json, Screen
from capsa.faces.cli.start import at_home
from capsa.faces.cli.versions import copies_as_json, version_as_json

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
_WORDS: Final = {
    Fate.CURRENT: "",
    Fate.OLDER: "  (older version)",
    Fate.SNAPSHOT: "  (in a snapshot)",
    Fate.BIN: "  (removed, in the bin)",
    Fate.GONE: "  (removed for good)",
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
        async for found in find(context, options.pattern, asked, details=screen.json):
            any_found = True
            if screen.json:
                screen.document(_as_json(found))
            else:
                screen.result(_as_text(found))
    if not any_found:
        screen.note("Nothing was found.")


def _as_text(found: FoundLine) -> str:
    hit = found.hit
    size = show_size(hit.size) if hit.kind == Kind.FILE else Kind(hit.kind).name.lower()
    modified = "" if hit.key.endswith(SEPARATOR) else rfc3339(hit.mtime_ns / 1e9)
    standing = _WORDS[found.standing]
    if found.snapshot is not None:
        standing = f"  (removed, in snapshot {found.snapshot!r})"
    elif found.until is not None:
        standing = f"  (removed, in the bin until {rfc3339(found.until)[:10]})"
    return f"{size:>9}  {modified:{_TIME_WIDTH}}  {hit.key}{standing}"


def _as_json(found: FoundLine) -> Json:
    hit, version, copies = found.hit, found.version, found.copies
    if version is not None:
        told = {**version_as_json(version), "version": version_id(version)}
    else:
        told = {"key": hit.key, "kind": Kind(hit.kind).name.lower(), "size": hit.size, "media_type": hit.media_type}
        told |= {"mtime": None, "cap": None, "retain_until": None, "version": None}
    return {
        **told,
        "copies": copies_as_json(copies) if copies is not None and copies.wanted else None,
        "state": found.standing.value,
        "until": None if found.until is None else rfc3339(found.until),
        "snapshot": found.snapshot,
    }
