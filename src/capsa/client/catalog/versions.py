"""The versions of one stored file: their numbers and ids, and how a user selects a version."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.advice import Advice, at_terminal
from capsa.core.catalog.conflicts import conflicting_versions
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import labels_of
from capsa.core.catalog.view import PathView
from capsa.core.encoding import encode
from capsa.core.files.names import nothing_under
from capsa.core.ids import format_id
from capsa.errors import NotFoundError, UsageError

ID_LENGTH_MIN: Final = 10
"""The minimum length of an abbreviated version id. A shorter prefix could be a version number, or be ambiguous."""
_NUMBER_LENGTH_MAX: Final = 9
_SEE_BIN: Final = at_terminal("See `capsa bin list` for what was removed.")

Expected: TypeAlias = Callable[[str | None], bool]
"""The precondition of a conditional write. It gets the id of the path's current version, or None if there is none."""


class NumberedVersion(Struct, frozen=True):
    """A version that can be fetched, with its number."""

    number: int
    version: VersionEntry


def version_id(version: VersionEntry) -> str:
    """Return the permanent name of a version, 26 characters: the id of its first claim."""
    return format_id(version.id)


def number_versions(view: PathView) -> list[NumberedVersion]:
    """Return the versions of a path that are not removed, newest first, with their version numbers.

    The oldest known version is 1. Removed ones count, so that a removal renumbers none. But if a version that another
    device added long ago becomes known only now, later ones get new numbers.
    """
    return _numbered(view, view.versions)


def number_removed(view: PathView) -> list[NumberedVersion]:
    """Return the removed versions of a path with their numbers, newest first, except versions that were moved away."""
    return _numbered(view, _binned(view))


def _binned(view: PathView) -> list[VersionEntry]:
    return [version for version in view.removed if not view.has_moved(version)]


def _numbered(view: PathView, versions: Iterable[VersionEntry]) -> list[NumberedVersion]:
    order = _numbers(view)
    return [NumberedVersion(order[version], version) for version in versions]


def pick(view: PathView, wanted: str | None) -> VersionEntry:
    """Select a version of a file by its number, id or id prefix; the current version if `wanted` is None.

    Raises `NotFoundError` if it does not exist, or was removed, and `UsageError` if `wanted` is neither number nor id.
    """
    if wanted is None:
        if view.current is None:
            raise _hidden(view) if view.versions else nothing_under(view.path)
        return view.current
    named = _named(view, wanted, _see_history(view))
    present = [entry for entry in named if entry in view.versions]
    if not present:
        what = "was removed" if named else "does not exist"
        raise NotFoundError(f"Version {wanted} of {view.path} {what}.", _see_history(view))
    return _only(present, view, wanted)


def pick_removed(view: PathView, wanted: str | None) -> VersionEntry:
    """Select a removed version of a file by its number, id or id prefix.

    If `wanted` is None, this is the version behind a delete marker, or else the newest removed version. Raises
    `NotFoundError` if the version does not exist or was not removed, and `UsageError` if `wanted` is neither a number
    nor an id.
    """
    if view.hidden and (wanted is None or view.hidden in _named(view, wanted, _SEE_BIN)):
        return view.hidden
    if not view.removed:
        what = "is stored, and not in the bin" if view.versions else "was never stored, or is unknown to this computer"
        older = at_terminal(
            "`capsa history {path}` lists its versions, and `capsa get {path} --version N` fetches one.", path=view.path
        )
        raise NotFoundError(f"{view.path} {what}.", older if len(view.versions) > 1 else _SEE_BIN)
    binned = _binned(view)
    if not binned:
        raise NotFoundError(
            f"{view.path} was moved, and is not in the bin.", at_terminal("`capsa find` finds files by name.")
        )
    if wanted is None:
        return binned[0]
    named = _named(view, wanted, _SEE_BIN)
    removed = [entry for entry in named if entry in binned]
    if not removed:
        what = "was not removed" if named else "does not exist"
        raise NotFoundError(f"Version {wanted} of {view.path} {what}.", _SEE_BIN)
    return removed[-1] if _is_number(wanted) else _only(removed, view, wanted)


def _named(view: PathView, wanted: str, listing: Advice) -> list[VersionEntry]:
    if not _is_number(wanted) and len(wanted) < ID_LENGTH_MIN:
        raise UsageError(
            f"{wanted!r} is not a version.",
            f"Give a number, or at least {ID_LENGTH_MIN} characters of an id." + listing,
        )
    return [entry for entry, place in _numbers(view).items() if _is_named(entry, place, wanted)]


def _only(found: list[VersionEntry], view: PathView, wanted: str) -> VersionEntry:
    # Entries with the same id are not ambiguous: two computers may each have compacted the same version.
    if len({one.id for one in found}) > 1:
        raise UsageError(f"{wanted!r} matches several versions of {view.path}.", "Give more characters of the id.")
    return found[0]


def _numbers(view: PathView) -> dict[VersionEntry, int]:
    """Number a file's versions from 1, oldest first. A version restored to its old position keeps its number."""
    numbers, places, equal = dict[VersionEntry, int](), dict[object, int](), Counter[object]()
    for one in _oldest_first(view):
        # The root page cannot identify a version, because it changes when the version moves to another pack.
        file = one.digest, one.mtime_ns
        # One commit may add several equal versions, as a move does. They are counted to get distinct numbers.
        added = one.dot.device, one.dot.sequence, file
        equal[added] += 1
        numbers[one] = places.setdefault((one.lamport, file, equal[added]), len(places) + 1)
    return numbers


def _oldest_first(view: PathView) -> list[VersionEntry]:
    """Return a file's present and removed versions, oldest first, without the intermediate saves on a mounted drive."""
    removed = (one for one in view.removed if not (labels_of(one).filing and view.has_moved(one)))
    return sorted((*view.versions, *removed), key=lambda entry: (entry.lamport, entry.dot, encode(entry)))


def _is_number(wanted: str) -> bool:
    return wanted.isascii() and wanted.isdecimal() and len(wanted) <= _NUMBER_LENGTH_MAX


def _is_named(entry: VersionEntry, place: int, wanted: str) -> bool:
    if _is_number(wanted):
        return int(wanted) == place
    return version_id(entry).startswith(wanted.lower())


def _see_history(view: PathView) -> Advice:
    return at_terminal("`capsa history {path}` lists the versions.", path=view.path)


def _hidden(view: PathView) -> NotFoundError:
    hint = at_terminal(
        "`capsa bin restore {path}` restores it, and `capsa history {path}` lists its versions.", path=view.path
    )
    conflict = ", without knowing of a version that another computer stored" if conflicting_versions(view) else ""
    return NotFoundError(f"A program has deleted {view.path}{conflict}.", hint)
