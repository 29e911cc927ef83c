"""Decide how a put, or a write or deletion through S3 or WebDAV, changes the version history of a path."""

from __future__ import annotations

from collections.abc import Collection, Container
from enum import Enum, auto
from typing import TypeAlias

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import Versioning, default_retention, labels_of
from capsa.core.catalog.removals import Marker, Remains
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind
from capsa.core.ids import ClaimId
from capsa.core.text.times import show_deadline
from capsa.errors import RefusedError

HistoryItem: TypeAlias = VersionEntry | Marker
"""One item in the history of a path: a file version or a delete marker."""


class RetainedError(RefusedError):
    """A version cannot be removed because its retention period (object lock) has not ended."""

    def __init__(self, path: str, until: int, *, is_clock_ahead: bool = False) -> None:
        hint = "Remove it after that time."
        if is_clock_ahead:
            hint = "That time has not come on most other computers. Correct the clock that is wrong."
        super().__init__(f"{path} is retained until {show_deadline(until)}.", hint)


class VersionPolicy(Enum):
    """The policy for which earlier versions of a path are kept when the path is overwritten or deleted."""

    ALL = auto()
    UNREPLACEABLE = auto()
    """Keep all versions except those that a client wrote while versioning was off."""
    NOTHING = auto()
    """Keep no version when a path is deleted, so that no older version reappears.

    Overwriting removes only the versions that a client wrote while versioning was off.
    """

    @classmethod
    def of(cls, versioning: Versioning, *, may_destroy: bool) -> VersionPolicy:
        """Return the policy for a folder's versioning setting.

        A client that may not destroy data keeps all versions.
        """
        if not may_destroy or versioning is Versioning.ENABLED:
            return cls.ALL
        return cls.UNREPLACEABLE if versioning is Versioning.SUSPENDED else cls.NOTHING

    @property
    def leaves_alone(self) -> Remains:
        """The most that a path's history may contain if a change under this policy is to remove nothing from it."""
        if self is VersionPolicy.NOTHING:
            return Remains.NOTHING
        return Remains.VERSIONS if self is VersionPolicy.UNREPLACEABLE else Remains.REPLACEABLE


class Edit(Struct, frozen=True):
    """The changes to a path's existing history that accompany a write or a deletion."""

    ended: tuple[HistoryItem, ...] = ()
    """The versions and delete markers to remove."""
    marker: Marker | None = None
    """The delete marker to add, if any."""
    renews: VersionEntry | None = None
    """An existing version whose position in the history the new version takes, even if the old one is retained."""
    unlisted: bool = False
    """Whether the removed versions are left out of the bin, because they were only intermediate states."""
    superseded: VersionEntry | None = None
    """An existing version with the same content, whose claim is released once the new version has its copies."""
    has_already: VersionEntry | None = None
    """An existing version that makes the write unnecessary. If this is set, nothing changes."""
    relabelled: VersionEntry | None = None
    """An existing version with new labels, such as other tags. Its id, its time and its claim stay the same."""


def history_of(view: PathView) -> list[HistoryItem]:
    """Return the versions and delete markers of a path, newest first."""
    layers: list[HistoryItem] = [*view.versions, *view.markers]
    return sorted(layers, key=lambda one: (one.lamport, one.dot), reverse=True) if view.markers else layers


def is_replaceable(layer: HistoryItem) -> bool:
    """Whether a version or delete marker was written while versioning was off, so that the next write replaces it."""
    return layer.replaceable if isinstance(layer, Marker) else labels_of(layer).replaceable


def check_unretained(path: str, layers: tuple[HistoryItem, ...], now: float) -> None:
    """Raise `RetainedError` if any of the given versions is still protected from removal at the Unix time `now`."""
    if (until := max(map(_retained_until, layers), default=0)) > now:
        raise RetainedError(path, until)


def check_bucket_kept(view: PathView, after: VersionEntry | None) -> None:
    """Raise `RefusedError` if a change to a bucket's own entry would end or shorten its default retention.

    `after` is the version that would be current at the path; None if it would be removed, hidden or moved away.
    """
    if (seconds := default_retention(view.current)) and default_retention(after) < seconds:
        raise RefusedError(
            f"{view.path} is a bucket with a default retention, so it cannot be removed, moved or replaced.",
            "Name the files or folders in it, or first end its default retention through S3.",
        )


def check_default_retention(new: VersionEntry, seconds: int) -> None:
    """Raise `RefusedError` if a new version has no retention, although its bucket has a default of `seconds`.

    The retention is a part of the version's signed claim, so it cannot be added when the version is committed.
    """
    if seconds and not new.retain_until and not new.is_folder_metadata:
        raise RefusedError(
            f"{new.key} was not stored, because its bucket has got a default retention meanwhile.", "Store it again."
        )


def put(
    view: PathView,
    new: VersionEntry,
    *,
    further: bool,
    new_metadata: bool,
    given_up: Container[ClaimId] = (),
    out_of_reach: Container[ClaimId] = (),
) -> Edit:
    """Decide whether storing a file adds a version to its path, supersedes the current version, or changes nothing.

    Raises `RefusedError` if the path has different content, unless `further` allows additional versions. If
    `new_metadata` is true, a different time or different permissions count as different content.

    Identical content is stored again if it gets more copies or a longer retention, or if its data is treated as lost.
    `given_up` has the claims of such data, and `out_of_reach` those whose data an offline node may still have. A
    folder's metadata has no history: the new entry supersedes the old entry.
    """
    old = next(iter(view.metadata), None) if new.is_folder_metadata else view.current
    if old is None:
        return Edit()
    is_same = (old.kind, old.size, old.digest) == (new.kind, new.size, new.digest)
    if not is_same or (new_metadata and old.root_key != new.root_key):
        if not further:
            raise exists_already(new.key)
        if not new.is_folder_metadata:
            return Edit()
    if old.claim in given_up:
        return Edit() if old.claim in out_of_reach and _would_end_cap(old, new) else Edit(superseded=old)
    if new.is_folder_metadata and old.root_key != new.root_key:
        return Edit(superseded=old)
    if new.copies <= old.copies and new.retain_until <= old.retain_until:
        return Edit(has_already=old)
    is_worse_in_one_way = new.copies < old.copies or new.retain_until < old.retain_until
    return Edit() if is_worse_in_one_way or _would_end_cap(old, new) else Edit(superseded=old)


def _would_end_cap(old: VersionEntry, new: VersionEntry) -> bool:
    """Whether replacing a version by one with the same content would invalidate a cap that may have been shared.

    Packing is not deterministic, so the same file may get a different cap.
    """
    is_packed, is_movable = bool(old.packing or new.packing), old.packing is not None and old.packing.movable
    return old.kind is Kind.FILE and is_packed and not is_movable and old.cap != new.cap


def exists_already(path: str) -> RefusedError:
    """Return the error for a path that is already stored with different content."""
    return RefusedError(
        f"{path} is already stored with different content.",
        at_terminal("--new-version adds a version; --as stores it under another path."),
    )


def overwrite(view: PathView, keeping: VersionPolicy, now: float, *, folder: bool = False) -> Edit:
    """Decide which earlier versions are removed when an S3 or WebDAV client overwrites a file or folder.

    Retained versions, and versions that a capsa command stored, are always kept.
    """
    if keeping is VersionPolicy.ALL:
        return Edit()
    return Edit(tuple(one for one in _removable(view, now, folder=folder) if is_replaceable(one)))


def delete(view: PathView, keeping: VersionPolicy, marker: Marker, now: float) -> Edit:
    """Decide which versions the deletion of a path removes, and whether the delete marker is added to hide the rest."""
    if keeping is not VersionPolicy.NOTHING:
        return Edit(overwrite(view, keeping, now, folder=marker.on_folder).ended, marker)
    # The path is already deleted, and any versions behind its delete marker were kept on purpose.
    if view.current is None:
        return Edit()
    ended = tuple(_removable(view, now, folder=marker.on_folder))
    return Edit(ended, marker if current_without(view, ended) else None)


def current_without(view: PathView, ended: Collection[HistoryItem]) -> VersionEntry | None:
    """Return the version that would be current at a path if the given versions and delete markers were removed."""
    gone = {one.dot for one in ended}
    top = next((one for one in history_of(view) if one.dot not in gone), None)
    return None if isinstance(top, Marker) else top


def lamport_for_renewal(view: PathView, version: VersionEntry, lamport: int) -> int:
    """Return the Lamport time that keeps a file version's place in its history when its catalog entry is rewritten.

    `lamport` is the time of the new commit. Versions that were moved together share one time, and only their entry ids
    order them. Raises `RefusedError` for such a version, unless it is the current version.
    """
    if sum(one.lamport == version.lamport for one in history_of(view)) == 1:
        return version.lamport
    if version != view.current:
        raise RefusedError(f"This older version of {view.path} was moved here. Copy it, and retain the copy.")
    return lamport


def _removable(view: PathView, now: float, *, folder: bool) -> list[HistoryItem]:
    """Return a path's unretained versions and delete markers: those of a folder if `folder` is true, else of a file."""
    layers = (one for one in history_of(view) if _retained_until(one) <= now)
    return [one for one in layers if (one.on_folder if isinstance(one, Marker) else one.kind is Kind.FOLDER) == folder]


def _retained_until(layer: HistoryItem) -> int:
    return 0 if isinstance(layer, Marker) else layer.retain_until
