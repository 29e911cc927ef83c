"""Plan the copy or move of stored files path by path, and find the renames and shares in a path's history."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.core.catalog.entries import REMOVES_MAX, Dot, VersionEntry
from capsa.core.catalog.histories import check_bucket_kept
from capsa.core.catalog.lineage import Lineage
from capsa.core.catalog.lookup import PathStatus
from capsa.core.catalog.removals import shared_roots
from capsa.core.catalog.view import PathView
from capsa.core.files.names import SEPARATOR, last_part
from capsa.core.files.pages import Kind
from capsa.core.ids import BlockId
from capsa.core.text.times import show_deadline
from capsa.errors import RefusedError, UsageError

RENAMES_MAX: Final = REMOVES_MAX
"""How often a version can be renamed. Each rename adds a former root page to one catalog note of limited size."""
_OTHER_NAME: Final = "Choose another name."

Identity: TypeAlias = tuple[str, Dot, bytes, bytes]


class Route(Struct, frozen=True):
    """A request to copy or move a stored path, with everything below it, to another path."""

    source: str
    target: str
    move: bool
    new_version: bool = False
    """Whether a file may become the newest version of a destination that has different content."""
    merge: bool = False
    """Whether the destination may be an existing folder."""
    version: VersionEntry | None = None
    """The version to copy, if the source is a single file; None for the current version."""
    needs_holder: bool = False
    """Whether to change nothing unless another node has stored the first catalog commit and its files."""
    replaces: bool = False
    """Whether the first catalog commit also removes everything that is at the destination."""
    name_form: bytes | None = None
    """The Unicode spelling of the destination's name that a WebDAV client sent; None leaves it unchanged."""

    @property
    def done(self) -> str:
        """Return "moved" or "copied", for use in messages."""
        return "moved" if self.move else "copied"

    def target_of(self, path: str) -> str:
        """Return the destination path for a path at or below the source."""
        return self.target + path[len(self.source) :]

    def is_source(self, path: str) -> bool:
        """Whether a path is the source itself or is below the source."""
        return not self.source or path == self.source or path.startswith(self.source + SEPARATOR)

    def check(self) -> None:
        """Raise `UsageError` if the destination is the source or is inside the source.

        As an exception, an older version may be copied onto its own path, to become the newest.
        """
        if self.target == self.source and (self.version is None or not self.new_version):
            raise UsageError(f"{self.source or 'Everything'} cannot be {self.done} onto itself.", _OTHER_NAME)
        if self.target != self.source and self.is_source(self.target):
            raise UsageError(f"{self.source or 'Everything'} cannot be {self.done} into itself.", _OTHER_NAME)


class Step(Struct, frozen=True):
    """The catalog changes that copy or move one path."""

    source: str
    target: str
    carried: tuple[VersionEntry, ...]
    """The versions to add at the destination, oldest first."""
    ended: tuple[VersionEntry, ...]
    """The versions to remove from the source."""
    there: VersionEntry | None = None
    """The destination's current version, if it is equivalent to the source and so makes the copy unnecessary."""
    retention: int = 0
    """For how many seconds the destination's bucket retains the new versions; 0 if it does not."""


def copied_version(route: Route, view: PathView) -> VersionEntry:
    """Return the version to copy from a path: the requested version, or else the newest."""
    return route.version or view.versions[0]


def plan_step(route: Route, view: PathView, target: PathStatus, now: float, *, less_private: bool = False) -> Step:
    """Plan the copy or move of one path, given its history and the status of its destination.

    `less_private` says that the destination's version is less private than the source, and so cannot stand in for the
    copy even if its content is the same. Raises `RefusedError` if the step would remove a retained version or a
    bucket's default retention, hide different content, or turn a file into a folder.
    """
    path = route.target_of(view.path)
    versions = view.versions if route.move else view.versions[:1]
    if route.version is not None:
        versions = (route.version,)
    there = _check(route, versions, path, target, now) if versions else None
    if less_private or (there is not None and target.retention and there.retain_until <= now):
        there = None
    if route.move:
        check_bucket_kept(view, None)
    if versions and there is None:
        check_bucket_kept(target.view, None)
    renamed = route.move and last_part(path) != last_part(view.path)
    if route.move and any(len(former_roots(view, one)) + renamed > RENAMES_MAX for one in versions):
        raise RefusedError(
            f"{view.path} cannot be moved: it was renamed {RENAMES_MAX} times.",
            "Copy it and remove the original, which invalidates the caps that you have shared.",
        )
    # When two folders are merged, the destination keeps its own time and permissions.
    is_free = not target.metadata and target.above is None and _is_folder(target.current)
    metadata = view.metadata[:1] if is_free and route.version is None else ()
    ended = (*view.versions, *(one for one in view.metadata if one.retain_until <= now)) if route.move else ()
    return Step(view.path, path, (*metadata, *(() if there else reversed(versions))), ended, there, target.retention)


def _check(
    route: Route, versions: Sequence[VersionEntry], path: str, target: PathStatus, now: float
) -> VersionEntry | None:
    """Raise `RefusedError` if a path cannot be copied or moved. Return any equivalent version at the destination."""
    newest, current = versions[0], target.current
    cannot = f"{newest.key} cannot be {route.done}"
    until = max(version.retain_until for version in versions)
    if route.move and until > now:
        raise RefusedError(
            f"{cannot}: it is retained until {show_deadline(until)}.", "Copy it, or move it after that time."
        )
    if route.source != route.target and route.is_source(path):
        raise RefusedError(f"{cannot} to {path}, which is {route.done} itself.", "Use a new name first.")
    if (clash := target.clash(newest.kind)) is not None:
        what = f"{cannot} to {path}: {clash} is stored, and a file cannot also be a folder."
        raise RefusedError(what, _OTHER_NAME)
    if current is None:
        return None
    if (current.kind is Kind.FOLDER) != (newest.kind is Kind.FOLDER):
        raise RefusedError(f"{cannot} to {path}: one is a folder, and the other is not.", _OTHER_NAME)
    if (current.kind, current.size, current.digest) == (newest.kind, newest.size, newest.digest):
        return current if not route.move and current.copies >= newest.copies else None
    if not route.new_version:
        raise RefusedError(
            f"{path} is already stored with different content.", at_terminal("--new-version adds a version to it.")
        )
    return None


def _is_folder(current: VersionEntry | None) -> bool:
    return current is None or current.kind is Kind.FOLDER


def former_roots(view: PathView, version: VersionEntry) -> list[BlockId]:
    """Return the ids of the root blocks that a file version had before it was renamed, which its old caps refer to."""
    roots = (root for removal in view.removals for root in removal.cap_roots)
    return sorted({root.block for root in roots if root.belongs_to(version.root)})


def is_shared(view: PathView, version: VersionEntry) -> bool:
    """Whether the owner has shared a file version by giving out its cap (read capability)."""
    return version.root in shared_roots(view.removals)


def displaced_shares(view: PathView) -> dict[VersionEntry, VersionEntry]:
    """Find the file versions whose caps (share tokens) were handed out while another computer was repacking them.

    Each maps to its latest replacement, which is still stored or was moved to another path. Removed files are left out,
    because a removal is supposed to invalidate the cap.
    """
    shared = shared_roots(view.removals)
    if not (candidates := {one.cap: one for one in view.removed if one.root in shared}):
        return {}
    lineage = Lineage((*view.versions, *view.removed), view.removals)
    ended = lineage.ended()
    last = [*view.versions, *(one for one in view.removed if one.dot in ended)]
    # A cap is not displaced if it belongs to a version that is still stored, or stayed valid until its removal.
    for one in last:
        candidates.pop(one.cap, None)
    kept = [one for one in reversed(last) if one.dot not in ended or view.has_moved(one)]
    return {old: new for old in candidates.values() for new in kept if new.dot in lineage.successors([old.dot])}


def can_be_renewed(view: PathView, version: VersionEntry) -> bool:
    """Whether a file version may be repacked, which gives it a new cap (read token) and a new catalog entry id.

    It may not if its cap was shared, or if only its entry id determines its position in the history.
    """
    beside = view.metadata if version.is_folder_metadata else view.versions
    return sum(one.lamport == version.lamport for one in beside) == 1 and not is_shared(view, version)


def identity_of(version: VersionEntry) -> Identity:
    """Return the tuple by which a catalog version is matched with its entries in snapshots.

    The dot alone is not enough, because after a fork two versions may have the same dot.
    """
    return version.key, version.dot, version.root, version.root_key
