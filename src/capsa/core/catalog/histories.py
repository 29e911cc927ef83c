"""Decide what a put, or a program's write or deletion, does to the history of a key."""

from __future__ import annotations

from collections.abc import Collection, Container
from enum import Enum, auto
from typing import TypeAlias

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import Versioning, labels_of
from capsa.core.catalog.markers import Marker
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind
from capsa.core.ids import ClaimId
from capsa.core.text.times import show_deadline
from capsa.errors import RefusedError

Layer: TypeAlias = VersionEntry | Marker
"""One item in the history of a key."""


class RetainedError(RefusedError):
    """A version cannot be removed yet."""

    def __init__(self, key: str, until: int) -> None:
        super().__init__(f"{key} is retained until {show_deadline(until)}.", "Remove it after that time.")


class Keeping(Enum):
    """What stays of a key when it is written or deleted."""

    ALL = auto()
    UNREPLACEABLE = auto()
    NOTHING = auto()
    """As `UNREPLACEABLE`, but a deletion removes all versions: none may come to light."""

    @classmethod
    def of(cls, versioning: Versioning, *, may_destroy: bool) -> Keeping:
        """Return what a program keeps in a folder with this setting."""
        if not may_destroy or versioning is Versioning.ENABLED:
            return cls.ALL
        return cls.UNREPLACEABLE if versioning is Versioning.SUSPENDED else cls.NOTHING


class Edit(Struct, frozen=True):
    """What happens to a key besides a new version: some layers are `ended`, and a `marker` may be added.

    A new version that `renews` one takes its place in the history, even if that is retained. Versions that go
    `unlisted` were only steps on the way to the new one: no bin shows them. A version that is `superseded` has the
    same bytes as the new one, and its claim ends when the new one has its copies. If the key `has_already` what the new
    version would add, nothing changes.
    """

    ended: tuple[Layer, ...] = ()
    marker: Marker | None = None
    renews: VersionEntry | None = None
    unlisted: bool = False
    superseded: VersionEntry | None = None
    has_already: VersionEntry | None = None


def history_of(view: PathView) -> list[Layer]:
    """Return the versions and markers of a key, the newest first."""
    layers: list[Layer] = [*view.versions, *view.markers]
    return sorted(layers, key=lambda one: (one.lamport, one.dot), reverse=True) if view.markers else layers


def is_replaceable(layer: Layer) -> bool:
    """Whether it was made without versioning."""
    return layer.replaceable if isinstance(layer, Marker) else labels_of(layer).replaceable


def check_unretained(key: str, layers: tuple[Layer, ...], now: float) -> None:
    """Raise `RetainedError` if one of these cannot be removed at Unix time `now`."""
    if (until := max(map(_retained_until, layers), default=0)) > now:
        raise RetainedError(key, until)


def put(
    view: PathView,
    new: VersionEntry,
    *,
    further: bool,
    new_metadata: bool,
    given_up: Container[ClaimId] = (),
    out_of_reach: Container[ClaimId] = (),
) -> Edit:
    """Return what a put does to a key; `RefusedError` if that has other bytes, unless `further` versions may be added.

    With `new_metadata`, another time or other permissions count as other bytes. The same bytes are stored again if they
    get more copies or a longer retention, or if their claim was `given_up`; an offline node may still have those that
    are `out_of_reach`. The metadata of a folder has no history: the new one supersedes the old one.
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
    """Whether a version that replaced another with the same bytes would end a cap that may have been handed out.

    Packs do not converge: the same file may get another cap.
    """
    is_packed, is_movable = bool(old.packing or new.packing), old.packing is not None and old.packing.movable
    return old.kind is Kind.FILE and is_packed and not is_movable and old.cap != new.cap


def exists_already(key: str) -> RefusedError:
    """Return the error for a key that holds other bytes."""
    return RefusedError(
        f"{key} is already stored with different content.",
        at_terminal("--new-version adds a version; --as stores it under another path."),
    )


def overwrite(view: PathView, keeping: Keeping, now: float, *, folder: bool = False) -> Edit:
    """Return what a new file or `folder` takes the place of: nothing retained, and nothing that a command stored."""
    if keeping is Keeping.ALL:
        return Edit()
    return Edit(tuple(one for one in _removable(view, now, folder=folder) if is_replaceable(one)))


def delete(view: PathView, keeping: Keeping, marker: Marker, now: float) -> Edit:
    """Return what deleting a key does. Whatever stays is hidden by the `marker`."""
    if keeping is not Keeping.NOTHING:
        return Edit(overwrite(view, keeping, now, folder=marker.on_folder).ended, marker)
    if view.current is None:  # what is hidden already was kept on purpose
        return Edit()
    ended = tuple(_removable(view, now, folder=marker.on_folder))
    return Edit(ended, marker if current_without(view, ended) else None)


def current_without(view: PathView, ended: Collection[Layer]) -> VersionEntry | None:
    """Return the version that a reader of a key gets once these layers are removed."""
    gone = {one.dot for one in ended}
    top = next((one for one in history_of(view) if one.dot not in gone), None)
    return None if isinstance(top, Marker) else top


def place_of_renewal(view: PathView, version: VersionEntry, lamport: int) -> int:
    """Return the Lamport time at which a version with a new dot keeps its place, in a head of this time.

    The versions that one move carried have one time, and only their dots tell their order: `RefusedError`.
    """
    if sum(one.lamport == version.lamport for one in history_of(view)) == 1:
        return version.lamport
    if version != view.current:
        raise RefusedError(f"This older version of {view.key} was moved here. Copy it, and retain the copy.")
    return lamport


def _removable(view: PathView, now: float, *, folder: bool) -> list[Layer]:
    """Return the layers of a key as a file, or as a folder, that are not retained."""
    layers = (one for one in history_of(view) if _retained_until(one) <= now)
    return [one for one in layers if (one.on_folder if isinstance(one, Marker) else one.kind is Kind.FOLDER) == folder]


def _retained_until(layer: Layer) -> int:
    return 0 if isinstance(layer, Marker) else layer.retain_until
