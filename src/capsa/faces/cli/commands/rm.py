"""`rm`: files leave the catalog, and their space is freed."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import AsyncIterator, Sequence
from typing import Final

from msgspec import Struct

from capsa.api.catalog.lookup import find_keys
from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.shown import ShownKeys, find_showing, ranges_for, take_out
from capsa.client.catalog.removal import Removed
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import Spellings, nothing_under, spellings
from capsa.core.files.restore_paths import Selection
from capsa.core.snapshots.moments import show_moment
from capsa.core.snapshots.record import SHARED
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import IntegrityError, NotFoundError, UnreachableError, UsageError
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.line_buffer import gathering
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen, one_line
from capsa.faces.cli.reports import Report
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "Removed files no longer appear in 'capsa ls' and cannot be fetched. For seven days 'capsa bin restore' can "
    "bring them back, unless the bin is emptied. Nodes that hold copies are told to delete them, which begins as "
    "soon as one other member is online. The same content under other keys stays.\n\n"
    "Files that were stored with --retain are refused until their time is up; with -r or several keys, the others "
    "are removed. With -r, '.' stands for everything."
)
EXAMPLES: Final = (
    ("capsa rm sea.jpg", "remove a file with all its versions"),
    ("capsa rm report.txt --version 1", "remove one version, as numbered by 'capsa history'"),
    ("capsa rm -r photos/2019", "remove a folder"),
    ("capsa rm -r --dry-run photos", "show what would be removed"),
    ("capsa rm --from-snapshots diary.txt", "remove a file from all snapshots, too"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("keys", nargs="+", metavar="KEY", help="files to remove; with -r prefixes")
    parser.add_argument("--recursive", "-r", action="store_true", help="remove everything under a prefix")
    parser.add_argument("--from-snapshots", action="store_true", help="remove them from snapshots, too, for good")
    parser.add_argument("--dry-run", action="store_true", help="show what would be removed, and remove nothing")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Remove files, one version of one, or all that lies under a prefix; one that fails does not stop the rest."""
    asked = _Asked.of(options)
    report = _RemovalReport(screen, asked)
    async with at_home(options, keys=True, members=True) as context, gathering(screen):
        ranges = ranges_for(await find_keys(context, asked.keys), await find_keys(context, asked.prefixes))
        shown = await _look_at_snapshots(context, asked, ranges, screen)
        async for removed in asked.carry_out(context):
            if not (isinstance(removed.error, NotFoundError) and asked.from_snapshots and shown.own):
                report.tell(removed)
        if asked.from_snapshots and not asked.dry_run and shown.own and report.exit is Exit.DONE:
            await take_out(context, ranges)
    report.sum_up()
    _tell_of_snapshots(screen, asked, shown, done=report.exit is Exit.DONE)
    return report.exit


class _Asked(Struct, frozen=True):
    """What is to be removed: keys, or what lies under prefixes."""

    keys: Sequence[Spellings]
    prefixes: Sequence[Spellings]
    version: str | None
    dry_run: bool
    from_snapshots: bool

    @classmethod
    def of(cls, options: Namespace) -> _Asked:
        """Read the options; raise `UsageError` if they make no sense together."""
        typed, version = options.keys, options.version
        for key in typed:
            Selection.check_named(key)
        if any(looks_like_cap(key) for key in typed):  # a secret: it is not repeated
            raise UsageError("This is a cap, but a key is needed.", "See 'capsa ls' for the keys.")
        if version is not None and (options.recursive or len(set(typed)) > 1):
            raise UsageError("--version is for one file.", "Remove versions one file at a time.")
        if version is not None and options.from_snapshots:
            raise UsageError("--from-snapshots removes all versions.", "Leave out --version.")
        flags = options.dry_run, options.from_snapshots
        if options.recursive:
            return cls((), [Selection.spellings(prefix) for prefix in dict.fromkeys(typed)], None, *flags)
        return cls([spellings(key) for key in typed], (), version, *flags)

    async def carry_out(self, context: HomeConnection) -> AsyncIterator[Removed]:
        """Remove the keys, or preview it, and yield each; a prefix without files yields one that failed."""
        remover = context.files().remover
        for selection in map(Selection, await find_keys(context, self.prefixes)):
            found = False
            work = remover.preview_under if self.dry_run else remover.remove_under
            async for removed in work(selection):
                found = True
                yield removed
            if not found:
                yield Removed(selection.key, error=nothing_under(selection.key))
        if keys := await find_keys(context, self.keys):
            act = remover.preview if self.dry_run else remover.remove
            async for removed in act(keys, self.version):
                yield removed


async def _look_at_snapshots(
    context: HomeConnection, asked: _Asked, ranges: Sequence[KeyRange], screen: Screen
) -> ShownKeys:
    """Find the snapshots that show what is to be removed.

    Unless it is to be removed there, too, one that cannot be read stops nothing.
    """
    try:
        return await find_showing(context, ranges)
    except (IntegrityError, NotFoundError, UnreachableError) as error:
        if asked.from_snapshots:
            raise
        screen.note(f"Snapshots may still show it, but one cannot be read: {error.message}")
        return ShownKeys([], [])


def _tell_of_snapshots(screen: Screen, asked: _Asked, shown: ShownKeys, *, done: bool) -> None:
    """Say which snapshots show what was removed, or showed it; unless all was `done`, they still do."""
    for some, where in ((shown.own, ""), (shown.others, " made by another computer")):
        if not some:
            continue
        name = f" {one_line(some[-1].name)!r}" if some[-1].name else ""
        last = f"{count_of(len(some), 'snapshot')}{where}, the last{name} of {show_moment(some[-1].created)}"
        if asked.from_snapshots and done and not where:
            screen.note(f"{'Would be removed' if asked.dry_run else 'Removed'} from {last}.")
            if not asked.dry_run and any(one.name == SHARED for one in some):
                screen.note("Others can read folders that you shared with it for seven days more: share these again.")
        else:
            hint = "there" if where else "with --from-snapshots"
            screen.note(f"Still shown by {last}: 'capsa forget' ends that, or 'capsa rm' {hint}.")


class _RemovalReport(Report):
    """Tells of each key that is removed, or would be."""

    def __init__(self, screen: Screen, asked: _Asked) -> None:
        super().__init__(screen)
        self._asked = asked
        self._what = "would be removed" if asked.dry_run else "removed"
        self._size = 0
        self._withheld = False

    def tell(self, removed: Removed) -> None:
        """Tell of one key."""
        if removed.error is not None:
            self.fail(removed.key, removed.error)
            return
        self._files["removed"] += 1
        self._size += removed.size
        self._withheld = self._withheld or removed.withheld
        released = 0 if self._asked.dry_run else removed.versions
        line = {"key": removed.key, "released": released, "versions": removed.versions, "size": removed.size}
        self._screen.document(line)
        versions = "" if removed.versions == 1 else f", {count_of(removed.versions, 'version')}"
        self._screen.say(f"{one_line(removed.key)}: {self._what}{versions}, {show_size(removed.size)}")

    def sum_up(self) -> None:
        """Tell what is to be said of all of them."""
        if self._asked.prefixes:
            kept = f", {self._files['failed']:,} not" if self._files["failed"] else ""
            self._screen.say(f"{count_of(self._files['removed'], 'file')} {self._what}{kept}; {show_size(self._size)}")
        if self._withheld:
            self._screen.note("No other member has the new list of files: the copies are deleted only when one has it.")
