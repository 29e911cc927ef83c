"""Find the snapshot that a person means by its id, its name, a day or a time."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import tzinfo
from itertools import pairwise
from typing import Final, Protocol

from capsa.advice import Hint, advise, at_terminal
from capsa.core.snapshots.moments import EXAMPLES, parse_moment, parse_period
from capsa.core.text.times import show_moment
from capsa.errors import NotFoundError, UsageError

_LATEST: Final = ("latest", "newest", "now")
OUTSIDE_BACKUP: Final = "outside-backup"
"""The name of the snapshot in which a recovery keeps the files that the last complete backup does not have."""
ID_SHOWN: Final = 8
"""The number of characters of a snapshot's id that are shown, and that are enough to select it."""
_DAY: Final = 86400
_SHOWN: Final = 5
_MOUNTED_TIME: Final = re.compile("^[0-9-]{10}t[0-9:]{8}-(?=[0-9a-f]{8}$)")
"""The time that a mount puts before a snapshot's id, in the name of its folder, if two were made in one second."""


class SnapshotLike(Protocol):
    """The interface of a snapshot for selection and retention.

    - `created` is its Unix time, and `prefix` is the folder that it covers, or empty for all files.
    - `number` orders a device's snapshots of one folder, regardless of the clock.
    - `displaces` says that it has a whole folder as it was on the disk, so that keep rules may drop others in its
      favour.
    """

    @property
    def id(self) -> str: ...

    @property
    def displaces(self) -> bool: ...

    @property
    def name(self) -> str: ...
    @property
    def created(self) -> float: ...
    @property
    def prefix(self) -> str: ...
    @property
    def device(self) -> bytes: ...
    @property
    def number(self) -> int: ...


def means_now(text: str) -> bool:
    """Whether a text means the catalog as it is, rather than a snapshot."""
    return text.strip().lower() == "now"


def means_latest(text: str) -> bool:
    """Whether a text is a word for the newest snapshot."""
    return text.strip().lower() in _LATEST


def means_snapshot(text: str, snapshots: Sequence[SnapshotLike]) -> bool:
    """Whether a text is the id of a snapshot, or a word for the newest."""
    return text in _LATEST or bool(with_id(text, snapshots))


def check_snapshot_name(name: str) -> None:
    """Raise `UsageError` if a snapshot's name is a reserved word, such as `latest` or `yesterday`."""
    if " ".join(name.split()).lower() in (*_LATEST, "today", "yesterday"):
        raise UsageError(f"{name!r} is reserved: it always refers to the newest snapshot.", "Choose another name.")


def select_snapshots[S: SnapshotLike](
    text: str, snapshots: Sequence[S], asked: str, now: float, zone: tzinfo | None = None
) -> list[S]:
    """Resolve a snapshot id, name or time to the snapshots that together cover the path `asked`, oldest first.

    A date means the last snapshot up to the end of that day, a time the last up to then: the one that shows all that is
    asked for, and newer ones of folders in it. A name means the newest snapshot that is called so; an exact match wins.
    If nothing is `asked` for, a name means all that its snapshot shows. Raises `NotFoundError` if there is none,
    `UsageError` if the text may mean two days, or is the beginning of several ids.
    """
    if not snapshots:
        raise NotFoundError("There are no snapshots yet.", at_terminal("`capsa backup` or `capsa snapshot` makes one."))
    name = " ".join(text.split())
    # A word such as `latest` means the newest snapshot, even if an older one has that name.
    latest = means_latest(name)
    names = text, name
    _check_one(text, list({one.id: one for one in with_id(name, snapshots)}.values()), zone)
    named = with_id(name, snapshots) or [one for one in snapshots if name and not latest and one.name in names]
    until = None if named or latest else parse_moment(text, now, zone)
    if not named and until is None and not latest:
        named = [one for one in snapshots if one.name and " ".join(one.name.split()).lower() == name.lower()]
    if not named and until is None and not latest:
        raise NotFoundError(
            f"No snapshot is called {text!r}, and that is not a day or a time.", _near(name, snapshots, EXAMPLES)
        )
    if named:
        if showing := [one for one in named if shows(one, asked) or not asked]:
            return [_newest(showing)]
        raise _not_shown(text, named, asked)
    showing = [one for one in snapshots if shows(one, asked) or f"{one.prefix}/".startswith(asked)]
    if not showing:
        raise _not_shown("", snapshots, asked)
    # Snapshots that are dated over a day ahead come from a wrong clock, so `latest` prefers all others.
    if until is None:
        return _newest_of_each([one for one in showing if one.created < now + _DAY] or showing)
    if not (old := [one for one in showing if one.created < until]):
        first = min(showing, key=lambda one: one.created)
        made = show_moment(first.created, zone) + (f": {first.name!r}" if first.name else "")
        raise NotFoundError(
            f"No snapshot of {asked or 'all files'} is as old as {text!r}.", f"The oldest is from {made}."
        )
    return _newest_of_each(old)


def _newest_of_each[S: SnapshotLike](snapshots: Sequence[S]) -> list[S]:
    """Return the newest snapshot of each folder, except those that a newer one of a folder above covers."""
    by_prefix = {one.prefix: one for one in sorted(snapshots, key=_age)}
    newest = sorted(by_prefix.values(), key=_age)
    return [one for at, one in enumerate(newest, 1) if not any(shows(later, one.prefix) for later in newest[at:])]


def find_exactly[S: SnapshotLike](text: str, snapshots: Sequence[S], now: float, zone: tzinfo | None = None) -> S:
    """Return the only snapshot with this id, name, minute or second. The match is strict, as it is for deletion.

    Raises `NotFoundError` if there is none, `UsageError` if there are several.
    """
    names = text, " ".join(text.split())
    found = with_id(text, snapshots) or [one for one in snapshots if one.name and one.name in names]
    if not found and (period := parse_period(text, now, zone)) is not None:
        if not period.precision_s:
            raise UsageError(
                f"{text!r} is a day, not a snapshot.", advise("Write a name or time: `capsa snapshots` lists them.")
            )
        found = [one for one in snapshots if period.is_time_of(one.created)]
    if not found:
        raise NotFoundError(f"No snapshot is called {text!r}, or was made at that time.", _near(text, snapshots))
    _check_one(text, found, zone)
    return found[0]


def _check_one(text: str, found: Sequence[SnapshotLike], zone: tzinfo | None) -> None:
    if len(found) > 1:
        ids = ", ".join(
            f"{one.id[:ID_SHOWN]} ({show_moment(one.created, zone, with_seconds=True)})" for one in found[:_SHOWN]
        )
        raise UsageError(
            f"{text!r} means {len(found)} snapshots.", at_terminal("Add --prefix, or write the id: {ids}.", ids=ids)
        )


def shows(snapshot: SnapshotLike, asked: str) -> bool:
    """Whether a snapshot covers a path and everything below it."""
    prefix = snapshot.prefix.rstrip("/")
    return not prefix or f"{asked.rstrip('/')}/".startswith(f"{prefix}/")


def with_id[S: SnapshotLike](text: str, snapshots: Sequence[S]) -> list[S]:
    """Return the snapshots whose ids begin with a text, which must have at least `ID_SHOWN` characters."""
    begin = _MOUNTED_TIME.sub("", text.strip().lower())
    return [one for one in snapshots if one.id.startswith(begin)] if len(begin) >= ID_SHOWN else []


def _newest[S: SnapshotLike](snapshots: Sequence[S]) -> S:
    return max(snapshots, key=_age)


def _age(snapshot: SnapshotLike) -> tuple[float, int]:
    return snapshot.created, snapshot.number


def _near(name: str, snapshots: Sequence[SnapshotLike], days: str = "") -> Hint:
    alike = {one.name: _likeness(one.name, name) for one in snapshots if one.name}
    near = " or ".join(map(repr, sorted((one for one in alike if alike[one] > 0.5), key=alike.__getitem__)[-3:][::-1]))
    return (
        f"Did you mean {near}?"
        if near
        else at_terminal("`capsa snapshots` lists them.") + (f"Write days like {days}." if days else "")
    )


def _likeness(*names: str) -> float:
    """Return which part of the pairs of letters two names share (Dice's coefficient)."""
    one, other = ({f"{a}{b}" for a, b in pairwise(f" {name[:100].lower()} ")} for name in names)
    return 2 * len(one & other) / (len(one) + len(other))


def _not_shown(name: str, snapshots: Sequence[SnapshotLike], asked: str) -> NotFoundError:
    prefixes = sorted({one.prefix.rstrip("/") for one in snapshots})
    shown = ", ".join(prefixes[:_SHOWN]) + (", …" if len(prefixes) > _SHOWN else "")
    if name:
        return NotFoundError(f"The snapshot {name!r} does not contain {asked or 'all files'}.", f"It contains {shown}.")
    if asked:
        return NotFoundError(f"No snapshot contains {asked}.", f"There are snapshots of {shown}.")
    return NotFoundError("No snapshot contains all files.", f"Name a folder: there are snapshots of {shown}.")
