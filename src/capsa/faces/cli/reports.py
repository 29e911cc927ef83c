"""What commands tell of each file and of all of them, and the exit code that follows."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Final

from capsa.core.files.caps import format_cap
from capsa.core.text.quantities import count_of, show_size
from capsa.core.text.times import rfc3339
from capsa.errors import CapsaError, RefusedError
from capsa.faces.cli.exits import Exit, exit_of
from capsa.faces.cli.output import Json, Screen, about, describe, is_terminal, one_line
from capsa.faces.cli.versions import copies_as_json, show_copies

if TYPE_CHECKING:
    from capsa.api.home.node_status import AwayLine
    from capsa.api.snapshots.operations import Snapshot
    from capsa.client.catalog.removal import Removed
    from capsa.client.puts.jobs import Preview, Stored
    from capsa.client.puts.walk import Skipped

_SKIPPED: Final[Mapping[str, str]] = {
    "home": "a capsa home",
    "part": "left by an unfinished get",
    "kernel": "virtual files of the kernel",
    "mount": "another file system",
}
"""What is skipped, for people, where its name does not say it."""

_UNCHANGED: Final = ("unchanged", "unchanged except for its time or permissions (--new-version stores them)")


class Report:
    """Tells of files one by one and counts them; keeps none."""

    def __init__(self, screen: Screen, make_room: Callable[[], None] = lambda: None) -> None:
        """Begin; `make_room` is called before each line that a terminal shows."""
        self._screen = screen
        self._make_room = make_room
        self._files: Counter[str] = Counter()
        """By what became of them."""
        self._failure = Exit.DONE

    @property
    def count(self) -> int:
        """Return how many files were reported."""
        return self._files.total()

    @property
    def exit(self) -> Exit:
        """Return the exit code: a single file fails with its own code."""
        if not self._files["failed"]:
            return Exit.DONE
        return self._failure if self.count == 1 else Exit.FAILED

    def fail(self, key: str, error: CapsaError) -> None:
        """Tell of a file that failed."""
        self._files["failed"] += 1
        self._failure = exit_of(error)
        self._make_room()
        self._screen.complain(error, about=about(key, error))
        self._screen.document({"key": key, "error": describe(error)})


class PutReport(Report):
    """Tells of files that are put, or restored from the bin."""

    def __init__(
        self,
        screen: Screen,
        later: str,
        *,
        many: bool,
        make_room: Callable[[], None],
        clock: Callable[[], float],
        retain_until: int = 0,
    ) -> None:
        """Begin; `later` says who makes the missing copies, and `clock` counts seconds.

        Of `many` files, the unchanged ones are only counted, and how long it took is told of all: they were on their
        way together. `retain_until` was asked for.
        """
        super().__init__(screen, make_room)
        self._shown = is_terminal(sys.stdout)
        self._later = later
        self._many = many
        self._retain_until = retain_until
        self._retained_longer = 0
        self._clock = clock
        self._began = clock()
        self._new_size = 0
        self._other_metadata = 0
        self._skipped = 0
        self._binned = 0
        self._short = 0
        self._durable: int | None = None
        self._wanted = 0
        self._offline = 0
        self._away: dict[bytes, AwayLine] = {}

    @property
    def exit(self) -> Exit:
        """Return the exit code: a failure beats missing copies."""
        return super().exit or (Exit.FEWER_COPIES if self._short else Exit.DONE)

    @property
    def has_news(self) -> bool:
        """Whether something was stored, or failed."""
        return self.count > self._files["unchanged"]

    def tell(self, stored: Stored, seconds: float) -> None:
        """Tell what became of a file, `seconds` after it was begun."""
        if stored.error is not None:
            self.fail(stored.key, stored.error)
            return
        assert stored.cap is not None
        if self._screen.json:
            facts = {"growing": stored.growing, "metadata_changed": stored.metadata_changed}
            self._document(
                {
                    "key": stored.key,
                    "cap": format_cap(stored.cap),
                    "size": stored.size,
                    "blocks": stored.blocks,
                    "new_bytes": stored.new_bytes,
                    "unchanged": stored.unchanged,
                    "copies": copies_as_json(stored),
                    "retain_until": rfc3339(stored.retain_until) if stored.retain_until else None,
                    "seconds": seconds,
                    **{name: True for name, is_so in facts.items() if is_so},
                }
            )
        self._files["unchanged" if stored.unchanged else "new"] += 1
        self._new_size += 0 if stored.unchanged else stored.size
        self._other_metadata += stored.unchanged and stored.metadata_changed
        self._short += stored.durable < stored.wanted
        self._durable = stored.durable if self._durable is None else min(self._durable, stored.durable)
        self._wanted = max(self._wanted, stored.wanted)
        self._offline = max(self._offline, stored.offline)
        self._away |= {line.node: line for line in stored.away}
        self._retained_longer += bool(self._retain_until) and stored.retain_until > self._retain_until
        if not (stored.unchanged and self._many):
            what = _UNCHANGED[stored.metadata_changed] if stored.unchanged else show_size(stored.size)
            if not (stored.unchanged or self._many):
                what += f" in {seconds:.1f} s"
            what += ", still growing" if stored.growing else ""
            copies = show_copies(stored.durable, stored.wanted, stored.offline, () if self._many else stored.away)
            copies += self._completed(stored.durable, stored.wanted) if not self._many else ""
            retained = f", retained until {rfc3339(stored.retain_until)}" if stored.retain_until else ""
            self._say(f"{one_line(stored.key)}: {what}, {copies}{retained}")
        if stored.redated:
            self._note(f"{one_line(stored.key)}: its time cannot be stored; the nearest possible time is used.")

    def foretell(self, preview: Preview) -> None:
        """Tell what would become of a file."""
        if preview.error is not None:
            self.fail(preview.key, preview.error)
            return
        assert preview.what is not None
        line = {"key": preview.key, "size": preview.size, "what": preview.what}
        self._document({**line, "metadata_changed": True} if preview.metadata_changed else line)
        self._files[preview.what] += 1
        self._other_metadata += preview.what == "unchanged" and preview.metadata_changed
        if not (preview.what == "unchanged" and self._many):
            self._say(f"{one_line(preview.key)}: {preview.what}, {show_size(preview.size)}")

    def skip(self, skipped: Skipped) -> None:
        """Tell of something that is passed over."""
        self._document({"key": skipped.key, "skipped": skipped.what})
        self._note(f"{one_line(skipped.key)}: skipped, {_SKIPPED.get(skipped.what, f'a {skipped.what}')}")
        self._skipped += 1

    def bin(self, removed: Removed) -> None:
        """Tell of a file that went into the bin, or would, since what is stored now could not lie beside it."""
        self._document({"key": removed.key, "binned": removed.versions})
        self._note(
            f"{one_line(removed.key)}: moved to the bin, because a file became a folder or a folder became a file"
        )
        self._binned += 1

    def drop(self, removed: Removed, *, dry_run: bool = False) -> None:
        """Tell of a file that is no longer at home, and was, or would be, taken out of the view."""
        if isinstance(removed.error, RefusedError):
            self._document({"key": removed.key, "retained": True, "gone": True})
            self._note(removed.error.message)
        elif removed.error is not None:
            self.fail(removed.key, removed.error)
        else:
            self._document({"key": removed.key, "binned": removed.versions, "gone": True})
            self._say(f"{one_line(removed.key)}: {'would be ' if dry_run else ''}moved to the bin, no longer at home")
            self._binned += 1

    def show(self, snapshot: Snapshot) -> None:
        """Tell of a snapshot that was made."""
        from capsa.faces.cli.commands.snapshots import snapshot_as_json  # here, since few puts make one

        self._document({"snapshot": snapshot_as_json(snapshot)})
        lacking = ", incomplete until all copies are made" if snapshot.lacking else ""
        where = f" of {one_line(snapshot.prefix)}" if snapshot.prefix else ""
        self._say(f"snapshot{where}: {count_of(snapshot.files, 'file')}, {show_size(snapshot.size)}{lacking}")

    def sum_up(self) -> None:
        """Tell of many files in one line, and of what was asked for in vain."""
        if self._retained_longer:
            longer = count_of(self._retained_longer, "file is", "files are")
            self._screen.note(f"{longer} already retained for longer than you asked; this is not changed.")
        if not self._many:
            return
        counts = [
            *((self._files[what], what) for what in ("new", "changed", "failed", "unchanged")),
            (self._other_metadata, "of these with changed time or permissions"),
            (self._skipped, "skipped"),
            (self._binned, "moved to the bin"),
        ]
        told = ", ".join(f"{number:,} {what}" for number, what in counts if number)
        new = f"{show_size(self._new_size)} in {self._clock() - self._began:.1f} s, " if self._files["new"] else ""
        copies = ""
        if self._durable is not None:
            away = sorted(self._away.values(), key=lambda line: -line.seconds)
            copies = f"; {new}{show_copies(self._durable, self._wanted, self._offline, away)}"
            copies += self._completed(self._durable, self._wanted)
        self._say(f"{count_of(self.count, 'file')}{': ' if told else ''}{told}{copies}")

    def _completed(self, durable: int, wanted: int) -> str:
        """Say who makes the missing copies, if any are."""
        return f"; {self._later}" if durable < wanted and self._later else ""

    def _note(self, text: str) -> None:
        self._make_room()
        self._screen.note(text)

    def _document(self, value: Json) -> None:
        if self._shown:
            self._make_room()
        self._screen.document(value)

    def _say(self, text: str) -> None:
        if self._shown:
            self._make_room()
        self._screen.say(text)
