"""`get`: one file, by key or by cap, or a range of it, to where it is wanted. Folders: see `get_folder`."""

from __future__ import annotations

import time
from argparse import ArgumentParser, Namespace
from collections.abc import Coroutine
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.catalog.lookup import find_keys, find_version
from capsa.api.home.connection import HomeConnection
from capsa.client.catalog.contents import Contents
from capsa.client.files.disk_paths import text_of
from capsa.client.files.media import own_name
from capsa.client.gets.reader import FileReader
from capsa.client.puts.jobs import Progress as Advance
from capsa.core.files.caps import Cap, looks_like_cap, parse_cap
from capsa.core.files.names import Spellings, spellings
from capsa.core.files.pages import MEDIA_TYPE_SNAPSHOT, Kind, Root
from capsa.core.files.restore_paths import Selection
from capsa.core.text.armour import SCHEME_CARD, SCHEME_INVITE, has_scheme
from capsa.core.text.quantities import show_size
from capsa.core.text.ranges import ByteRange, parse_range
from capsa.errors import NotFoundError, RefusedError, UsageError
from capsa.faces.cli.commands.get_folder import get_folder
from capsa.faces.cli.drawing.progress import Progress
from capsa.faces.cli.inputs import STDIN, read_text
from capsa.faces.cli.keys.paste import read_or_paste
from capsa.faces.cli.options import add_keys, expanded
from capsa.faces.cli.outlets import Outlet, is_stdout, open_outlet, open_stdout
from capsa.faces.cli.output import Screen, one_line
from capsa.faces.cli.point_in_time import add_at, contents_of
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "Existing files are not overwritten without --force. A file appears under its name only when it is complete "
    "and checked. Run an interrupted get again: it continues where it stopped.\n\n"
    "--range takes A-B (both included), A- (from A to the end) or -N (the last N bytes). With -r, links are "
    "restored only if they stay within the folder; for a folder that you stored yourself, --all-links restores the "
    "others, too. One bad file does not stop the rest."
)
EXAMPLES: Final = (
    ("capsa get sea.jpg", "fetch a file into the current folder, under its own name"),
    ("capsa get -r photos -o restored", "fetch a folder, to restored/photos/…"),
    ("capsa get -r photos --at 'last tuesday'", "fetch a folder as it was then, by its snapshots"),
    ("capsa get --cap-file cap.txt -o sea.jpg", "fetch a file that was shared with you"),
    ("capsa get film.mkv --range 0-1048575 -o -", "write the first MiB to stdout"),
    ("capsa get report.txt --version 1 -o old.txt", "fetch an earlier version, as numbered by 'capsa history'"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "what", nargs="?", metavar="KEY|CAP", help="a key, or a cap that you were given ('-': stdin); with -r a prefix"
    )
    parser.add_argument("--cap-file", type=expanded, metavar="F", help="a file with the cap")
    parser.add_argument(
        "--output", "-o", type=expanded, metavar="PATH", help="write to this file or folder, or '-' for stdout"
    )
    parser.add_argument("--recursive", "-r", action="store_true", help="fetch everything under PREFIX into a folder")
    parser.add_argument("--all-links", action="store_true", help="with -r, also links that lead out of the folder")
    parser.add_argument("--range", metavar="A-B", help="only these bytes, both included; or A-, or -N for the last N")
    add_at(parser)
    parser.add_argument("--force", action="store_true", help="overwrite existing files")
    add_keys(parser)


def main(options: Namespace, screen: Screen) -> Coroutine[None, None, int | None]:
    """Fetch one file, or with -r a folder. What comes on stdin is read before the event loop runs."""
    if options.output == "":
        raise UsageError("The path after -o is empty.", "Write . for the current folder, or leave out -o.")
    if _goes_to_stdout(options) and screen.json:
        raise UsageError(f"--json and -o {options.output} both write to stdout.", "Leave out one of them.")
    if options.all_links and not options.recursive:
        raise UsageError("--all-links is for folders.", "Add -r.")
    if options.at is not None and options.version is not None:
        raise UsageError("--at and --version both choose a version.", "Leave out one of them.")
    if options.recursive:
        return get_folder(options, _folder_of(options), screen)
    return _get(options, _Wanted.of(options), screen)


class _Wanted(Struct, frozen=True):
    """What is to be fetched: a cap, or one's own key, maybe an older version of it; all of it, or a range."""

    cap: Cap | None
    key: Spellings | None
    version: str | None = None
    bytes: ByteRange | None = None

    @classmethod
    def of(cls, options: Namespace) -> _Wanted:
        cap = _cap_of(options)
        bytes_ = None if options.range is None else parse_range(options.range)
        for name in ("version", "at"):
            if cap is not None and getattr(options, name) is not None:
                raise UsageError("A cap already stands for one version.", f"Leave out --{name}.")
        if cap is None:
            return cls(None, spellings(options.what), options.version, bytes_)
        return cls(cap, None, None, bytes_)

    async def spelt(self, context: HomeConnection, contents: Contents | None) -> _Wanted:
        """Return the same, with the key as it is stored; in the catalog as it is if `contents` is None."""
        if self.key is None:
            return self
        if contents is not None:
            return replace(self, key=(await contents.spelling(self.key),))
        return replace(self, key=tuple(await find_keys(context, [self.key])))

    async def find(self, context: HomeConnection, contents: Contents | None) -> Cap:
        """Return the cap; `NotFoundError` if the key is not in the contents."""
        if self.cap is not None:
            return self.cap
        assert self.key is not None
        return (await find_version(context, self.key, self.version, contents)).cap

    def within(self, root: Root) -> tuple[int, int]:
        """Return where in the file to start and to stop; `UsageError` if it has none of the range."""
        return (0, root.size) if self.bytes is None else self.bytes.within(root.size)


def _cap_of(options: Namespace) -> Cap | None:
    """Return the cap that was given, in whatever way; None if it was a key."""
    if options.cap_file is not None:
        if options.what is not None:
            raise UsageError("Two files were given.", "Give only one of KEY, CAP and --cap-file.")
        return parse_cap(read_text(options.cap_file))
    if options.what is None:
        raise UsageError("No file was given.", "Give a key, a cap, or --cap-file.")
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
        raise UsageError("No folder was given.", "Give a folder's key, or . for everything.")
    if _goes_to_stdout(options):
        raise UsageError("A folder cannot be written to stdout.", "Name a folder with -o.")
    if (cap := _cap_of(options)) is None:
        return Selection.spellings(options.what)
    if options.at is not None:
        raise UsageError("A cap already stands for one moment.", "Leave out --at.")
    return cap


async def _get(options: Namespace, wanted: _Wanted, screen: Screen) -> None:
    began = time.monotonic()
    async with at_home(options, keys=wanted.key is not None, members=True) as context:
        reader = context.reader(listed=wanted.key is not None)
        then = None if options.at is None else await contents_of(options, context, wanted.key or (), screen)
        wanted = await wanted.spelt(context, then)
        cap = await wanted.find(context, then)
        root = await reader.open(cap)
        if wanted.cap is not None and root.media_type == MEDIA_TYPE_SNAPSHOT:
            raise UsageError("This is the cap of a folder.", "Add -r.")
        start, stop = wanted.within(root)
        with Progress(screen, "get", stop - start, time.monotonic) as progress:
            progress.begin(wanted.key[0] if wanted.key else root.name)
            async with progress.watching(context.link, context.home.node):
                if (outlet := _outlet(options.output)) is not None:
                    await _pour(reader, root, start, stop, outlet, progress)
                    if _goes_to_stdout(options):
                        return  # a word more, and it would be part of the file
                    target = Path(options.output)
                else:
                    target = _target(options.output, root, wanted.key[0] if wanted.key else "")
                    fetch = partial(reader.fetch_to, cap, root, target)
                    if wanted.bytes is not None:
                        fetch = partial(reader.fetch_range_to, cap, root, target, start, stop)
                    await fetch(overwrite=options.force, progress=progress)
    seconds = round(time.monotonic() - began, 3)
    screen.document(
        {
            "key": wanted.key[0] if wanted.key else None,
            "path": text_of(target.absolute()),
            "size": stop - start,
            "media_type": root.media_type,
            "seconds": seconds,
        }
    )
    screen.say(f"{one_line(text_of(target))}: {show_size(stop - start)} in {seconds:.1f} s")


def _target(output: str | None, root: Root, key: str) -> Path:
    """Return the path as given; in a folder, or without a path, the file keeps its own name."""
    if output is None:
        return Path(own_name(root, key))
    path = Path(output)
    if path.is_dir():
        return path / own_name(root, key)
    if output.endswith("/"):
        raise NotFoundError(f"There is no folder {output}.", "Create it first, or leave out the final slash.")
    return path


def _outlet(output: str | None) -> Outlet | None:
    """Open stdout, a pipe or a device, if the output is one."""
    if output is None:
        return None
    return open_stdout() if is_stdout(output) else open_outlet(output)


async def _pour(reader: FileReader, root: Root, start: int, stop: int, outlet: Outlet, progress: Advance) -> None:
    try:
        if root.kind is not Kind.FILE:
            raise RefusedError(
                f"{root.name} is a {root.kind.name.lower()}, not a file.", "Fetch it by its key with 'capsa get -r'."
            )
        await reader.read(root, outlet, start=start, stop=stop, progress=progress)
    finally:
        outlet.close()
