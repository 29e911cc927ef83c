"""Detect write conflicts: versions of a path that different computers wrote without knowing of each other.

This does not change the order of the versions.

A *tracked* write records which versions of other devices it has seen, in a note with a version vector. An
acknowledgement is the same note without a write. A version that no note covers conflicts with a tracked current one.
A delete marker counts as a write, because it also hides the versions that its writer has not seen.

Most writes have seen no version of another device, and need no note. So a bit in the dot tells a tracked write from one
of an earlier release, about which a missing note says nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, TypeAlias

from msgspec.structs import replace

from capsa.core.catalog.branches import writer_of
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.histories import HistoryItem, history_of
from capsa.core.catalog.labels import labels_of
from capsa.core.catalog.removals import WRITER_SIZE, Marker
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind
from capsa.core.ids import NodeId

_TRACKED: Final = 2**30
"""The flag bit in a catalog entry's id which says that the write takes part in conflict detection.

Its writer has recorded which other versions of the file it had seen. The bit is in the id's `index`.
"""

Vector: TypeAlias = Mapping[bytes, int]
"""A version vector: the highest Lamport time seen from each device, by a prefix of the device's id."""


def as_tracked(dot: Dot) -> Dot:
    """Return a catalog entry's id with the flag that makes the write take part in conflict detection.

    The same commit must record the versions that the writer has seen (`vector_for_write`).
    """
    return replace(dot, index=dot.index | _TRACKED)


def is_tracked(item: HistoryItem) -> bool:
    """Whether the writer of a version or a delete marker has recorded which other versions it had seen."""
    return bool(item.dot.index & _TRACKED)


def conflicting_versions(view: PathView) -> list[VersionEntry]:
    """Return the versions that the current version superseded although its writer had not seen them, newest first.

    Only the newest version of each device counts, and not if it has the same content as the current one. If a
    delete marker hides the path, the versions that the marker's writer had not seen are returned.
    """
    if view.markers and view.hidden:
        return _hidden_unseen(view)
    if len(view.versions) < 2 or (current := view.current) is None:
        return []
    originals = _originals(view)
    if not is_tracked(winner := originals[current]):
        return []
    seen, writers, found = _seen(view), {_writer(view, winner)}, []
    for version in view.versions[1:]:
        writer = _writer(view, originals[version])
        is_same = (version.kind, version.digest) == (current.kind, current.digest)
        if writer not in writers and version.lamport > seen.get(writer, -1) and not is_same:
            found.append(version)
        writers.add(writer)
    return found


def _hidden_unseen(view: PathView) -> list[VersionEntry]:
    """Return each other device's newest version that a delete marker hides unseen, unless that device deleted it."""
    marker, *older = history_of(view)
    if not is_tracked(marker):
        return []
    originals, seen = _originals(view), _seen(view)
    writers = {_writer(view, marker)}
    found = []
    for item in older:
        writer = _writer(view, item if isinstance(item, Marker) else originals[item])
        if isinstance(item, VersionEntry) and writer not in writers and item.lamport > seen.get(writer, -1):
            found.append(item)
        writers.add(writer)
    return found


def overtaken_versions(view: PathView, of_folder: bool) -> list[VersionEntry]:
    """Return the replaceable versions that the newest replaceable version would have removed, had its writer seen them.

    S3 treats them as a part of that version, because an object has only one version with the id "null". Versions that
    its writer did see are left out, such as those that were restored from the bin, and so are retained versions.
    `of_folder` selects the versions that the path has as a folder, instead of those that it has as a file.
    """
    if len(view.versions) < 2:
        return []
    replaceable = [
        one for one in view.versions if (one.kind is Kind.FOLDER) == of_folder and labels_of(one).replaceable
    ]
    if len(replaceable) < 2:
        return []
    newest, *older = replaceable
    originals = _originals(view)
    # A later vector says nothing about the newest version's writer: it may only acknowledge the conflict.
    seen = _highest(pair for vector in view.vectors if vector.lamport <= newest.lamport for pair in vector.seen)

    def is_concurrent(version: VersionEntry) -> bool:
        writer = _writer(view, originals[version])
        return writer != _writer(view, originals[newest]) and version.lamport > seen.get(writer, -1)

    return [one for one in older if not one.retain_until and is_concurrent(one)]


def vector_for_write(view: PathView, device: NodeId) -> Vector:
    """Return the version vector that a device records when it writes a path; empty if it has seen nothing new.

    Removed versions are covered too, since they may be restored from the bin.
    """
    versions = (*view.versions, *view.removed)
    return _uncovered(view, (one for one in versions if _writer(view, one) != device[:WRITER_SIZE]))


def vector_for_acknowledgement(view: PathView) -> Vector:
    """Return the version vector that resolves a path's conflict by marking the losing versions as seen.

    It leaves out the current version, which may still lose against a version that arrives later.
    """
    originals = _originals(view)
    return _uncovered(view, (originals[one] for one in conflicting_versions(view)))


def _uncovered(view: PathView, versions: Iterable[VersionEntry]) -> Vector:
    """Return a version vector for those of the given versions that the path's vectors do not cover yet."""
    vector = _highest((_writer(view, one), one.lamport) for one in versions)
    seen = _seen(view) if vector else {}
    return {writer: lamport for writer, lamport in vector.items() if lamport > seen.get(writer, -1)}


def _seen(view: PathView) -> Vector:
    """Merge a path's version vectors, which tell up to which Lamport time each device's writes have been seen."""
    return _highest(pair for vector in view.vectors for pair in vector.seen)


def _highest(times: Iterable[tuple[bytes, int]]) -> Vector:
    return dict(sorted(times))


def _writer(view: PathView, item: HistoryItem) -> bytes:
    # Only merging a fork creates removals with the Lamport time 0, and these sort last.
    has_forked = bool(view.removals) and not view.removals[-1].lamport
    return (writer_of(item, view.removals) if has_forked else item.dot.device)[:WRITER_SIZE]


def _originals(view: PathView) -> dict[VersionEntry, VersionEntry]:
    """Map each version of a path to the catalog entry with which it was originally written.

    Compaction and a restore from the bin record a version again, maybe on another device. They keep its Lamport time.
    """
    earlier = {(one.lamport, one.digest): one for one in sorted(view.removed, key=is_tracked)}
    return {one: one if is_tracked(one) else earlier.get((one.lamport, one.digest), one) for one in view.versions}
