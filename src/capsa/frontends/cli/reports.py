"""Print the result for each file and a summary of all, and give the exit code that follows."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import asdict

from capsa.advice import advise
from capsa.api.results import (
    Copies,
    DroppedAttributesError,
    FailedFile,
    RemovedFile,
    SkippedFile,
    StoredFile,
    remote_copies,
)
from capsa.core.members.choices import CopyRule
from capsa.core.text.quantities import count_of, show_size
from capsa.core.text.times import rfc3339, show_deadline
from capsa.errors import CapsaError, RefusedError
from capsa.frontends.cli.exits import Exit, exit_of
from capsa.frontends.cli.output import Screen, about, and_more, describe, one_line
from capsa.frontends.cli.versions import show_copies

if TYPE_CHECKING:
    from capsa.api.copies.outlook import CopyOutlook
    from capsa.api.files.put_run import PlannedFile, PutResult, StoredDetails
    from capsa.api.home.node_status import AwayLine
    from capsa.api.snapshots.listing import Snapshot

_SKIPPED: Final[Mapping[str, str]] = {
    "home": "a capsa data directory",
    "target": "a target of capsa",
    "part": "left by an unfinished get",
    "kernel": "virtual files of the kernel",
    "stored": "a mount of capsa",
    "mount": "another file system",
    "cache": "a cache, by its CACHEDIR.TAG",
    "tagged": "by --exclude-if-present",
    "large": "by --exclude-larger-than",
    "placeholder": "only in the cloud",
    "junction": "a junction; to back up the folder that it leads to, name that folder",
    "system": "a system file",
}
"""The explanation to print for each reason why a file was skipped. Other reasons are printed by their names."""

_STAYING: Final[Mapping[str, str]] = {
    "unrestored": "from the computer that this one replaces, and never restored to this place. Fetch such files with "
    "'capsa get -r', or remove them with 'capsa rm'.",
    "another computer's": "stored by another computer of yours. If that is lost, run 'capsa recover --replaces NAME'; "
    "else remove such files with 'capsa rm'.",
}
"""The explanation for each reason why `put --mirror` keeps a stored file that the local folder no longer has."""

_UNCHANGED: Final = ("unchanged", "unchanged except for its time or permissions (--new-version stores them)")


class Report:
    """The base class for printing a command's result for each file.

    It keeps only totals, which give the exit status.
    """

    def __init__(self, screen: Screen) -> None:
        self._screen = screen
        self._files: Counter[str] = Counter()
        """The number of files for each outcome, such as "new" or "failed"."""
        self._failure = Exit.DONE
        self._size = 0
        """Bytes of the files that the summary counts."""
        self._short = False
        """Whether a file lacks copies."""

    @property
    def count(self) -> int:
        """Return how many files were reported."""
        return self._files.total()

    @property
    def exit(self) -> Exit:
        """Return the command's exit status.

        A failure takes precedence over missing copies. If the only file failed, the status is that of its error.
        """
        if not self._files["failed"]:
            return Exit.FEWER_COPIES if self._short else Exit.DONE
        return self._failure if self.count == 1 else Exit.FAILED

    def fail(self, path: str, error: CapsaError) -> None:
        """Print the error of one file, and count the file as failed."""
        self._files["failed"] += 1
        self._failure = exit_of(error)
        self._print_error(path, error)

    def _print_error(self, path: str, error: CapsaError) -> None:
        self._screen.complain(error, about=about(path, error))
        self._screen.document({"key": path, "error": describe(error)})


class PutReport(Report):
    """Prints the result for each file that is stored, or restored from the bin."""

    def __init__(
        self,
        screen: Screen,
        outlook: CopyOutlook,
        *,
        many: bool,
        wait: bool = True,
        retain_until: int = 0,
        dry_run: bool = False,
    ) -> None:
        """Start the report. `wait`, `retain_until` and `dry_run` repeat the command's options.

        `many` says that whole folders are stored. Unchanged files are then only counted, and only the total time is
        printed, because the files are uploaded together.
        """
        super().__init__(screen)
        self._outlook = outlook
        self._wait = wait
        self._many = many
        self._moved = "would be moved to the bin" if dry_run else "moved to the bin"
        self._retain_until = retain_until
        self._retained_longer = 0
        self._began = time.monotonic()
        self._other_metadata = 0
        self._without_attributes = 0
        self._skipped = 0
        self._binned = 0
        self._staying: dict[str, tuple[str, int]] = {}
        """For each reason why `--mirror` keeps files: the first such path, and the number of further paths."""
        self._copies: Copies | None = None
        """The worst case over all files: the fewest existing remote copies, the most wanted, and the most offline."""
        self._away: dict[bytes, AwayLine] = {}

    @property
    def exit(self) -> Exit:
        return Exit.FAILED if self._without_attributes else super().exit

    @property
    def has_news(self) -> bool:
        """Whether any reported file was stored or has failed, as opposed to being unchanged."""
        return self.count > self._files["unchanged"]

    def add(self, result: PutResult) -> None:
        """Print and count the outcome for one file: stored, failed, skipped, removed, or planned in a dry run."""
        match result:
            case StoredFile():
                self._add_stored(result)
            case FailedFile():
                self.fail(result.key, result.error)
            case SkippedFile(key, what):
                self._screen.document({"key": key, "skipped": what})
                self._screen.note(f"{one_line(key)}: skipped, {_SKIPPED.get(what, f'a {what}')}")
                self._skipped += 1
            case RemovedFile(key, versions):
                self._screen.document({"key": key, "binned": versions})
                self._screen.note(
                    f"{one_line(key)}: {self._moved}, because a file became a folder or a folder became a file"
                )
                self._binned += 1
            case _:
                self._add_planned(result)

    def _add_stored(self, stored: StoredDetails) -> None:
        copies = stored.copies
        until = stored.retain_until.timestamp() if stored.retain_until else 0
        if self._screen.json:
            facts = {"growing": stored.growing, "metadata_changed": stored.metadata_changed}
            self._screen.document(
                {
                    "key": stored.key,
                    "cap": stored.cap,
                    "size": stored.size,
                    "blocks": stored.blocks,
                    "new_bytes": stored.new_bytes,
                    "unchanged": stored.unchanged,
                    "copies": asdict(copies),
                    "retain_until": rfc3339(until) if until else None,
                    "seconds": stored.seconds,
                    **{name: True for name, is_so in facts.items() if is_so},
                }
            )
        self._files["unchanged" if stored.unchanged else "new"] += 1
        self._size += 0 if stored.unchanged else stored.size
        self._other_metadata += stored.unchanged and stored.metadata_changed
        self._short = self._short or not copies.complete
        # If there are no other nodes, a copy on a target takes the place of the local copy.
        copies = remote_copies(copies, local=stored.local or not self._outlook.others)
        worst = self._copies or copies
        self._copies = Copies(
            min(worst.durable, copies.durable), max(worst.wanted, copies.wanted), max(worst.offline, copies.offline)
        )
        self._away |= {line.node: line for line in stored.away}
        self._retained_longer += 0 < self._retain_until < until
        if not (stored.unchanged and self._many):
            what = _UNCHANGED[stored.metadata_changed] if stored.unchanged else show_size(stored.size)
            if not (stored.unchanged or self._many):
                what += f" in {stored.seconds:.1f} s"
            what += ", still growing" if stored.growing else ""
            shown = self._count_copies(copies) if self._many else self._show_copies(copies, stored.away)
            retained = f", retained until {show_deadline(until)}" if until else ""
            self._screen.say(f"{one_line(stored.key)}: {what}, {shown}{retained}")
        if stored.redated:
            self._screen.note(f"{one_line(stored.key)}: its time cannot be stored; the nearest possible time is used.")

    def _add_planned(self, planned: PlannedFile) -> None:
        line = {"key": planned.path, "size": planned.size, "what": planned.what}
        self._screen.document({**line, "metadata_changed": True} if planned.metadata_changed else line)
        self._files[planned.what] += 1
        self._other_metadata += planned.what == "unchanged" and planned.metadata_changed
        if not (planned.what == "unchanged" and self._many):
            self._screen.say(f"{one_line(planned.path)}: {planned.what}, {show_size(planned.size)}")

    def add_afterwards(self, result: Snapshot | RemovedFile | FailedFile | SkippedFile) -> None:
        """Print a result of the last phase of `put`: a new snapshot, or a file that `--mirror` has removed or kept."""
        match result:
            case FailedFile(key, RefusedError() as error):
                self._screen.document({"key": key, "retained": True, "gone": True})
                self._screen.note(error.message)
            case FailedFile(key, DroppedAttributesError() as error):
                # The file has been counted already, when its content was stored.
                self._without_attributes += 1
                self._print_error(key, error)
            case FailedFile():
                self.fail(result.key, result.error)
            case SkippedFile(key, what):
                self._screen.document({"key": key, "skipped": what, "gone": True})
                first, more = self._staying.get(what, (key, -1))
                self._staying[what] = first, more + 1
            case RemovedFile(key, versions):
                self._screen.document({"key": key, "binned": versions, "gone": True})
                self._screen.say(f"{one_line(key)}: {self._moved}, no longer in the local folder")
                self._binned += 1
            case _:
                # Imported lazily, because only --snapshot needs it.
                from capsa.frontends.cli.commands.snapshots import snapshot_as_json

                self._screen.document({"snapshot": (facts := snapshot_as_json(result))})
                lacking = ", incomplete until all copies are made" if result.lacking else ""
                where = f" of {one_line(result.prefix)}" if result.prefix else ""
                size = f"{count_of(result.files, 'file')}, {show_size(result.size)}{', partial' * result.partial}"
                self._screen.say(f"snapshot{where}: {size}{lacking} ({facts['id']})")

    def print_summary(self) -> None:
        """Print the closing notes about kept and already retained files, and for folders a line with the totals."""
        for what, (first, more) in self._staying.items():
            self._screen.note(
                f"Not in the folder, but still listed: {one_line(first)}{and_more(more)}, {_STAYING[what]}"
            )
        if self._retained_longer:
            longer = count_of(self._retained_longer, "file is", "files are")
            self._screen.note(f"{longer} already retained for longer than you asked; this is not changed.")
        if not self._many:
            return
        counts = [
            *((self._files[what], what) for what in ("new", "changed", "failed", "unchanged")),
            (self._other_metadata, "of these with changed time or permissions"),
            (self._without_attributes, "without some attributes"),
            (self._skipped, "skipped"),
            (self._binned, "moved to the bin"),
        ]
        listed = ", ".join(f"{number:,} {what}" for number, what in counts if number)
        new = f"{show_size(self._size)} in {time.monotonic() - self._began:.1f} s, " if self._files["new"] else ""
        copies = ""
        if self._copies is not None:
            away = sorted(self._away.values(), key=lambda line: -line.seconds)
            copies = f"; {new}{self._show_copies(self._copies, away)}"
        self._screen.say(f"{count_of(self.count, 'file')}{': ' if listed else ''}{listed}{copies}")

    def _count_copies(self, copies: Copies, away: Sequence[AwayLine] = ()) -> str:
        """Describe the number of remote copies, unless targets take the place of other computers."""
        if self._outlook.has_targets and not self._outlook.others and not copies.complete:
            return "not on a target yet"
        return show_copies(copies, away, local=False)

    def _show_copies(self, copies: Copies, away: Sequence[AwayLine]) -> str:
        """Describe the number of remote copies and, if some are missing, how they will be made."""
        shown, outlook = self._count_copies(copies, away), self._outlook
        if copies.complete:
            return shown
        can_wait = outlook.is_serving and outlook.online >= copies.wanted and not self._wait
        return f"{shown}; {outlook.explain(copies.wanted)}" + ", and 'capsa wait' waits for them" * can_wait


def warn_if_lowered(asked: int | None, rule: CopyRule, screen: Screen) -> None:
    """Warn if `--copies` asks for a number of copies that the owner has since lowered with `capsa copies`.

    New claims with that number cannot be distinguished from the older claims, so the lower number applies to them too.
    """
    if asked in rule.lowered:
        remedy = advise("Run `capsa copies {number}` to require {number} again.", number=asked)
        screen.warn(
            f"You have lowered the number of copies from {asked} to {rule.usual}. The nodes try to make {asked}, but "
            f"stored files count as complete with {rule.usual}. {remedy}"
        )
