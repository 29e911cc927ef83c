"""Rank the things that take disk space, and say which command frees each."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, advise, at_terminal
from capsa.core.text.quantities import count_of, join, show_size

SIZE_MIN: Final = 100_000
"""The minimum size in bytes of an item in the disk usage report.

It hides the few kilobytes of outdated metadata that every backup leaves in the bin.
"""
_FREEABLE_MAX: Final = 6
_CURRENT_MAX: Final = 3
"""The maximum number of folders of current files in the disk usage report.

They have their own limit, so that many large folders do not hide the data that can be freed.
"""

SEE_USAGE: Final = at_terminal("`capsa du` shows what takes the space, and how to free it.")
HOW_DATES_ARE_CONFIRMED: Final = (
    "Other members must confirm the date or, without members, most of your servers. A computer that has neither waits "
    "until it has collected garbage on two different days since the retention ended."
)


class Use(StrEnum):
    """Why some data takes space."""

    CURRENT = "current"
    """The current versions of files."""
    EXCLUDED = "excluded"
    """Files that were stored before their backup began to exclude them."""
    DELETED = "deleted"
    """Files that only earlier snapshots have, or that a delete marker hides."""
    OLDER = "older"
    """Earlier versions of current files."""
    PINNED = "pinned"
    """Files and versions that are not current, in a snapshot that is pinned because of a mass change."""
    PROTECTED = "protected"
    """Files and versions that are not current, but are retained, shared, or in a snapshot that must stay as it is."""
    CONCURRENT = "concurrent"
    """Earlier versions that are in conflict, or that a command stored beside the versions of another computer."""
    LOCAL_COPY = "local-copy"
    """The copy in the data directory of a backup that also has another destination."""
    PACKS = "packs"
    """The unused parts of packs."""
    BIN = "bin"
    """The bin of this computer."""
    ENDED_RETENTION = "ended-retention"
    """Removed files on this computer whose retention has ended by a clock that is not confirmed yet."""
    TARGET_BIN = "target-bin"
    """The bin of a target."""
    MEMBER = "member"
    """The copies that this computer holds for another member."""


class PlaceKind(StrEnum):
    """The kinds of places that can run out of space."""

    COMPUTER = "computer"
    TARGET = "target"
    HOLDERS = "holders"


class Place(Struct, frozen=True):
    """A place that stores the owner's data."""

    kind: PlaceKind
    names: tuple[str, ...] = ()
    """The name of the target, or the names of the holders; empty for this computer."""
    short: bool = False
    """Whether the place is short of space."""
    is_own: bool = False
    """Whether the place consists of holders that are all the owner's own computers."""


class SpaceUse(Struct, frozen=True):
    """An amount of stored data in one category of disk usage, such as the deleted files of one folder."""

    use: Use
    size: int
    """The bytes that one copy of the data takes. Files count with their size before compression."""
    name: str = ""
    """The stored folder, the target or the member that the data belongs to."""
    largest: str = ""
    """The stored path of the largest file among the data, if the data consists of files."""
    local_size: int = 0
    """An upper bound of the bytes that the data takes in the data directory."""
    is_backup: bool = False
    """Whether the data belongs to a folder that this computer backs up."""


class SpaceItem(Struct, frozen=True):
    """One line of the disk usage report: what takes space, how much, and how to free it."""

    use: Use
    name: str
    """The stored folder, the target or the member that the data belongs to."""
    size: int
    """An upper bound of the bytes that the data takes in the place that the report is about."""
    description: str
    advice: Advice
    """How to free the space."""


class Ranking(Struct, frozen=True):
    """The largest things that take the space of one place."""

    place: Place
    items: tuple[SpaceItem, ...]
    """The things that take the space, the largest first."""
    advice: Advice
    """General advice on getting more space in this place, besides freeing the listed items."""

    @property
    def heading(self) -> str:
        """The heading of the disk usage report, which says where space is short, or that space can be freed."""
        if not self.place.short:
            return "This space can be freed:"
        lack = "This computer is short of disk space."
        if self.place.kind is not PlaceKind.COMPUTER:
            verb = "has" if len(self.place.names) == 1 else "have"
            lack = f"{join(self.place.names)} {verb} no more space for your files."
        if self.place.is_own and self.items:
            return f"{lack} Besides the removed files in the bin there, these need the most:"
        if not self.items:
            return f"{lack} capsa stores little there, so the space must come from other files."
        return f"{lack} Of capsa's data, these need the most:"


def is_out_of_space(target: str, failure: str) -> bool:
    """Whether the update of a target failed for lack of space there. Nodes record a failure only as its message."""
    return failure in (f"{target} is full.", f"{target} has reached its quota.")


def describe_shortfall(target: str, reserve: int) -> str:
    """Say that a target is too full even after its bin was emptied. `reserve` is the size of its reserve in bytes."""
    return (
        f"{target} is still too full, and was not updated. Besides your backups, it must hold a reserve of about "
        f"{show_size(reserve)}, which capsa needs to delete data from a full target."
    )


def rank(uses: Iterable[SpaceUse], place: Place, bin_days: int) -> Ranking:
    """Build the disk usage report for this computer, a target or holders: the largest items, and how to free them.

    If that place is not short of space, the report has the largest items that can be freed anywhere. `bin_days` is the
    shortest time for which holders keep removed files.
    """
    sized = (replace(one, size=_size_in(one, place)) for one in uses)
    large = sorted((one for one in sized if one.size >= SIZE_MIN), key=lambda one: (-one.size, one.name, one.use))
    items = (
        SpaceItem(one.use, one.name, one.size, _describe(one), _advise_freeing(one, place)) for one in _choose(large)
    )
    return Ranking(place, tuple(items), _advise_on(place, bin_days))


def _choose(uses: Sequence[SpaceUse]) -> list[SpaceUse]:
    """Select the largest entries for the disk usage report, from a list that is sorted by size.

    A folder's current files are left out if its local copy is listed.
    """
    copied = {one.name for one in uses if one.use is Use.LOCAL_COPY}
    current = [one for one in uses if one.use is Use.CURRENT and one.name not in copied][:_CURRENT_MAX]
    freeable = [one for one in uses if one.use is not Use.CURRENT][:_FREEABLE_MAX]
    return [one for one in uses if one in current or one in freeable]


def _size_in(one: SpaceUse, place: Place) -> int:
    if not place.short:
        return 0 if one.use in (Use.CURRENT, Use.MEMBER) else one.size
    if place.kind is PlaceKind.COMPUTER:
        return one.local_size
    if one.use is Use.TARGET_BIN:
        return one.size if place.kind is PlaceKind.TARGET and one.name in place.names else 0
    return 0 if one.use in (Use.LOCAL_COPY, Use.BIN, Use.ENDED_RETENTION, Use.MEMBER) else one.size


_DESCRIPTIONS: Final = {
    Use.CURRENT: "Current files of {name}",
    Use.EXCLUDED: "Excluded files of {name} that are still stored",
    Use.DELETED: "Deleted files in earlier snapshots of {name}",
    Use.OLDER: "Earlier versions in {name}",
    Use.PINNED: "Files of {name} from before a mass change",
    Use.PROTECTED: "Earlier files of {name} that a snapshot, a share or a retention protects",
    Use.CONCURRENT: "Earlier versions in {name} that are in conflict, or that different computers stored",
    Use.LOCAL_COPY: "The local copy of {name} on this computer",
    Use.PACKS: "Unused parts of packs",
    Use.BIN: "The bin of this computer, with removed files and outdated metadata",
    Use.ENDED_RETENTION: "Removed files that were retained, until the end of their retention is confirmed",
    Use.TARGET_BIN: "The bin of {name}, with removed files and outdated metadata",
    Use.MEMBER: "The copies that this computer holds for {name}",
}
_DELETED_BY_PROGRAMS: Final = "Deleted files of {name} that delete markers or earlier snapshots keep"


def _describe(one: SpaceUse) -> str:
    """Name a thing that takes space, and its largest file."""
    is_of_programs = one.use is Use.DELETED and not one.is_backup
    description = (_DELETED_BY_PROGRAMS if is_of_programs else _DESCRIPTIONS[one.use]).format(name=one.name)
    if one.largest in ("", one.name):
        return description
    within = one.largest.removeprefix(f"{one.name}/")
    return f'{description} (largest file: "{within}")'


def _advise_freeing(one: SpaceUse, place: Place) -> Advice:
    """Say how to free the space that a thing takes in a place. No command that this names deletes a current file."""
    target = place.names[0] if place.kind is PlaceKind.TARGET else None
    match one.use:
        case Use.EXCLUDED | Use.DELETED | Use.OLDER if place.kind is PlaceKind.HOLDERS:
            return advise("Run: `capsa free {what} {folder} --keep-bin`", what=one.use, folder=one.name)
        case Use.EXCLUDED | Use.DELETED | Use.OLDER | Use.LOCAL_COPY:
            return advise(
                "Run: `capsa free {what} {folder} --target={target}`", what=one.use, folder=one.name, target=target
            )
        case Use.PACKS if place.short:
            return advise("Repacking needs some space, so free something else first. Then run: `capsa compact`")
        case Use.PACKS:
            return advise("Run `capsa compact`, and then: `capsa bin empty`")
        case Use.BIN | Use.TARGET_BIN:
            return advise("Run: `capsa bin empty --target={target}`", target=one.name or None)
        case Use.MEMBER:
            return advise("To move them to other members that have space, run: `capsa evict {name}`", name=one.name)
        case Use.PINNED:
            return advise("They can be freed once you have acknowledged the change. To see it, run: `capsa status`")
        case Use.CONCURRENT:
            return advise("`capsa history PATH` lists a file's versions, and `capsa rm PATH --version N` removes one.")
        case Use.ENDED_RETENTION:
            return Advice.of(HOW_DATES_ARE_CONFIRMED)
        case Use.PROTECTED if not one.is_backup:
            return advise(
                "`capsa history PATH` shows until when a version is retained. To find snapshots that you can forget, "
                "run: `capsa snapshots {folder}`",
                folder=one.name,
            )
        case Use.PROTECTED:
            return advise("To find snapshots that you can forget, run: `capsa snapshots {folder}`", folder=one.name)
        case Use.CURRENT if one.is_backup:
            return advise("To store less, list files in the folder's .capsaignore, back up, and run: `capsa du`")
        case Use.CURRENT:
            return advise("To find files that you can remove or offload, run: `capsa ls {folder}`", folder=one.name)


def _advise_on(place: Place, bin_days: int) -> Advice:
    if place.kind is not PlaceKind.HOLDERS:
        return Advice()
    if place.is_own:
        return advise(
            "To free the space of removed files, run `capsa bin empty` there. `capsa repair` then sends the missing "
            "copies.",
            web="To free the space of removed files, empty the bin there, under Disk space.",
        )
    when = f"The space returns there after {count_of(bin_days, 'day')}, or when they empty their bin."
    return when + advise(
        "`capsa repair` then sends the missing copies. "
        "You can also ask them for more space ('owner_limit' and 'capacity' in capsa.toml).",
        web="You can also ask them to give you more space under Settings.",
    )
