"""Decide what a copy or a move does with each key, and what the catalog notes of it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.core.batches import batched
from capsa.core.catalog.entries import MOVED, REMOVES_MAX, Dot, VersionEntry
from capsa.core.catalog.lineage import Lineage
from capsa.core.catalog.lookup import PathStatus
from capsa.core.catalog.notes import shared_roots
from capsa.core.catalog.view import PathView
from capsa.core.files.names import SEPARATOR, last_part
from capsa.core.files.pages import Kind
from capsa.core.ids import BlockId, NodeId
from capsa.core.text.times import show_deadline
from capsa.errors import RefusedError, UsageError

RENAMES_MAX: Final = REMOVES_MAX
"""Earlier root pages that a version keeps: as many as one note lists."""
_OTHER_NAME: Final = "Choose another name."

Identity: TypeAlias = tuple[str, Dot, bytes, bytes]


class Route(Struct, frozen=True):
    """A copy or a `move` of the key `source`, with all that lies under it, to the key `target`.

    With `new_version`, a file becomes the newest version of a key that holds other bytes. With `merge`, the target may
    be a folder that exists. `version` is the one to copy of a single file, by default the current one. If it
    `needs_holder`, nothing changes unless another node has the first head and its files. If it `replaces` the target,
    that head also takes away all that the target holds.
    """

    source: str
    target: str
    move: bool
    new_version: bool = False
    merge: bool = False
    version: VersionEntry | None = None
    needs_holder: bool = False
    replaces: bool = False
    name_form: bytes | None = None
    """The `Filing.name_form` of the versions that arrive at the key `target`; None leaves it unchanged."""

    @property
    def done(self) -> str:
        """Return the word for what happens to files."""
        return "moved" if self.move else "copied"

    def target_of(self, key: str) -> str:
        """Return where a key of the source goes."""
        return self.target + key[len(self.source) :]

    def is_source(self, key: str) -> bool:
        """Whether a key is the source, or lies under it."""
        return not self.source or key == self.source or key.startswith(self.source + SEPARATOR)

    def check(self) -> None:
        """Raise `UsageError` if the target is the source or lies in it; an older version may become the newest."""
        if self.target == self.source and (self.version is None or not self.new_version):
            raise UsageError(f"{self.source or 'Everything'} cannot be {self.done} onto itself.", _OTHER_NAME)
        if self.target != self.source and self.is_source(self.target):
            raise UsageError(f"{self.source or 'Everything'} cannot be {self.done} into itself.", _OTHER_NAME)


class Step(Struct, frozen=True):
    """What happens to one key.

    The versions in `carried` are added at `target`, the oldest first, and those in `ended` leave `source`. `there` is
    the target's version if it makes a copy unnecessary.
    """

    source: str
    target: str
    carried: tuple[VersionEntry, ...]
    ended: tuple[VersionEntry, ...]
    there: VersionEntry | None = None


def copied_version(route: Route, view: PathView) -> VersionEntry:
    """Return the version that a copy takes of a key that has one."""
    return route.version or view.versions[0]


def plan_step(route: Route, view: PathView, target: PathStatus, now: float, *, less_private: bool = False) -> Step:
    """Return what to do with a key at Unix time `now`, given the status of the key that it goes to.

    If the version there is `less_private` than the source, it does not do for a copy, even with the same bytes.
    Raises `RefusedError` if that would end a retention, hide other bytes, or make a file a folder.
    """
    key = route.target_of(view.key)
    versions = view.versions if route.move else view.versions[:1]
    if route.version is not None:
        versions = (route.version,)
    there = _check(route, versions, key, target, now) if versions else None
    if less_private:
        there = None
    renamed = route.move and last_part(key) != last_part(view.key)
    if route.move and any(len(former_roots(view, one)) + renamed > RENAMES_MAX for one in versions):
        raise RefusedError(
            f"{view.key} cannot be moved: it was renamed {RENAMES_MAX} times.",
            "Copy it and remove the original, which invalidates the caps that you have shared.",
        )
    # Of two folders that are merged, the target keeps its time and permissions.
    is_free = not target.metadata and target.above is None and _is_folder(target.current)
    metadata = view.metadata[:1] if is_free and route.version is None else ()
    ended = (*view.versions, *(one for one in view.metadata if one.retain_until <= now)) if route.move else ()
    return Step(view.key, key, (*metadata, *(() if there else reversed(versions))), ended, there)


def _check(
    route: Route, versions: Sequence[VersionEntry], key: str, target: PathStatus, now: float
) -> VersionEntry | None:
    """Raise as `plan_step`; return the target's version if it is as good as a copy."""
    newest, current = versions[0], target.current
    cannot = f"{newest.key} cannot be {route.done}"
    until = max(version.retain_until for version in versions)
    if route.move and until > now:
        raise RefusedError(
            f"{cannot}: it is retained until {show_deadline(until)}.", "Copy it, or move it after that time."
        )
    if route.source != route.target and route.is_source(key):
        raise RefusedError(f"{cannot} to {key}, which is {route.done} itself.", "Use a new name first.")
    if (clash := target.clash(newest.kind)) is not None:
        what = f"{cannot} to {key}: {clash} is stored, and a file cannot also be a folder."
        raise RefusedError(what, _OTHER_NAME)
    if current is None:
        return None
    if (current.kind is Kind.FOLDER) != (newest.kind is Kind.FOLDER):
        raise RefusedError(f"{cannot} to {key}: one is a folder, and the other is not.", _OTHER_NAME)
    if (current.kind, current.size, current.digest) == (newest.kind, newest.size, newest.digest):
        return current if not route.move and current.copies >= newest.copies else None
    if not route.new_version:
        raise RefusedError(
            f"{key} is already stored with different content.", at_terminal("--new-version adds a version to it.")
        )
    return None


def _is_folder(current: VersionEntry | None) -> bool:
    return current is None or current.kind is Kind.FOLDER


def removals_of(step: Step) -> list[tuple[Dot, ...]]:
    """Return the dots of the removals that end a step's versions as moved."""
    return [(MOVED, *dots) for dots in batched(sorted({one.dot for one in step.ended}), REMOVES_MAX - 1)]


def note_of(root: BlockId, formers: Iterable[BlockId]) -> tuple[Dot, ...]:
    """Return the dots of the removal that notes which root pages a version had under earlier names.

    Any device that moves it again finds them there, and claims them, so that their caps stay valid. The dots name no
    entry. The note is a removal because capsa 0.1.0 refuses further kinds of entries, and further fields.
    """
    return tuple(sorted(Dot(NodeId(former), 0, _tag(root)) for former in formers))


def former_roots(view: PathView, version: VersionEntry) -> list[BlockId]:
    """Return the root pages that notes at a key list for one of its versions."""
    mark = 0, _tag(version.root)
    dots = (dot for removal in view.removals for dot in removal.removes if dot != MOVED)
    return sorted({BlockId(dot.device) for dot in dots if (dot.sequence, dot.index) == mark})


def is_shared(view: PathView, version: VersionEntry) -> bool:
    """Whether the cap of a version was handed out."""
    return version.root in shared_roots(view.removals)


def displaced_shares(view: PathView) -> dict[VersionEntry, VersionEntry]:
    """Return the entries whose caps were shared while another computer gave them a successor in other packs.

    Each maps to its last successor, which is stored or was moved to another key. A removal rightly ends the cap.
    """
    shared = shared_roots(view.removals)
    if not (candidates := {one.cap: one for one in view.removed if one.root in shared}):
        return {}
    lineage = Lineage((*view.versions, *view.removed), view.removals)
    ended = lineage.ended()
    last = [*view.versions, *(one for one in view.removed if one.dot in ended)]
    for one in last:  # these kept their caps for as long as they were stored here
        candidates.pop(one.cap, None)
    kept = [one for one in reversed(last) if one.dot not in ended or view.has_moved(one)]
    return {old: new for old in candidates.values() for new in kept if new.dot in lineage.successors([old.dot])}


def can_be_renewed(view: PathView, version: VersionEntry) -> bool:
    """Whether a version can get another cap and dot: not if it is shared, or the dot tells its place in the history."""
    beside = view.metadata if version.is_folder_metadata else view.versions
    return sum(one.lamport == version.lamport for one in beside) == 1 and not is_shared(view, version)


def identity_of(version: VersionEntry) -> Identity:
    """Return what a version has in common with its entries in snapshots. After a fork, a dot may name two."""
    return version.key, version.dot, version.root, version.root_key


def _tag(root: BlockId) -> int:
    return int.from_bytes(root[:4], "big")
