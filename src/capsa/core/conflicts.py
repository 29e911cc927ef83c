"""Find the versions of a key that were written without knowledge of each other. The order of versions stays as it is.

A *tracked* write records which versions of other devices it has seen, in a note with a version vector. An
acknowledgement is the same note without a write. A version that no note covers conflicts with a tracked current one.

Most writes have seen no version of another device, and need no note. So a bit in the dot tells a tracked write from one
of an earlier release, about which a missing note says nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from struct import Struct as Layout
from typing import Final, TypeAlias

from msgspec.structs import replace

from capsa.core.catalog.branches import writer_of
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.view import PathView
from capsa.core.ids import NodeId

_TRACKED: Final = 2**30
"""The bit in the index of a dot that marks a tracked write."""
_MARK: Final = 0xFE
"""The first byte in each dot of a version vector. Notes of attributes have 0, and delete markers 0xFF."""
_WRITER_SIZE: Final = 23
_FIELDS: Final = Layout(f">B{_WRITER_SIZE}sQ")

Vector: TypeAlias = Mapping[bytes, int]
"""A Lamport time for each device, by the beginning of its id."""


def as_tracked(dot: Dot) -> Dot:
    """Return the dot for a write whose head also gets the `note_for_write`."""
    return replace(dot, index=dot.index | _TRACKED)


def is_tracked(version: VersionEntry) -> bool:
    """Whether the writer of a version has recorded which other versions it had seen."""
    return bool(version.dot.index & _TRACKED)


def conflicting_versions(view: PathView) -> list[VersionEntry]:
    """Return the versions that the current one hides, although its writer had not seen them; the newest first.

    Only the newest version of each device counts, and not if it has the same content as the current one.
    """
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


def note_for_write(view: PathView, device: NodeId) -> list[Dot]:
    """Return the dots of the note that a device adds when it writes a key; none if it has seen nothing new.

    Removed versions are covered too, since they may be restored from the bin.
    """
    versions = (*view.versions, *view.removed)
    return _note(view, (one for one in versions if _writer(view, one) != device[:_WRITER_SIZE]))


def note_for_acknowledgement(view: PathView) -> list[Dot]:
    """Return the dots of the note that ends a conflict. It leaves out the current version, which may still lose."""
    originals = _originals(view)
    return _note(view, (originals[one] for one in conflicting_versions(view)))


def _note(view: PathView, versions: Iterable[VersionEntry]) -> list[Dot]:
    vector = _highest((_writer(view, one), one.lamport) for one in versions)
    seen = _seen(view) if vector else {}
    news = ((writer, lamport) for writer, lamport in vector.items() if lamport > seen.get(writer, -1))
    return [Dot(NodeId(_FIELDS.pack(_MARK, writer, lamport)), 0, 0) for writer, lamport in sorted(news)]


def _seen(view: PathView) -> Vector:
    """Return the union of the vectors in a key's notes."""
    vectors = (note.removes for note in view.notes if note.removes[0].device[0] == _MARK)
    return _highest(_FIELDS.unpack(dot.device)[1:] for dots in vectors for dot in dots)


def _highest(times: Iterable[tuple[bytes, int]]) -> Vector:
    return dict(sorted(times))


def _writer(view: PathView, version: VersionEntry) -> bytes:
    # Only the removals of a joined fork have the time 0, and they come last.
    has_forked = bool(view.removals) and not view.removals[-1].lamport
    return (writer_of(version, view.removals) if has_forked else version.dot.device)[:_WRITER_SIZE]


def _originals(view: PathView) -> dict[VersionEntry, VersionEntry]:
    """Return for each version the entry of its write.

    Compaction and a restore from the bin record a version again, maybe on another device. They keep its Lamport time.
    """
    earlier = {(one.lamport, one.digest): one for one in sorted(view.removed, key=is_tracked)}
    return {one: one if is_tracked(one) else earlier.get((one.lamport, one.digest), one) for one in view.versions}
