"""Decide when a write adds a summary of its path's history (`capsa.core.catalog.summaries`), and compute it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from capsa.core.catalog.entries import Dot, Entry, NewerEntry, StoredEntry, VersionEntry
from capsa.core.catalog.histories import history_of, is_replaceable
from capsa.core.catalog.pages import PageRef, Steps
from capsa.core.catalog.removals import (
    SUMMARISED_DEVICES_MAX,
    CoveredEntries,
    HistorySummary,
    Remains,
    is_summary_dot,
    removed_by,
    shared_roots,
    tombstones_in,
)
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.summaries import read_recent
from capsa.core.catalog.view import PathView, UnionCursor

RECENT_VERSIONS_MAX: Final = 12
"""How many versions and delete markers of a path may follow its latest summary before a write adds another one."""


def is_summary_due(view: PathView) -> bool:
    """Whether a write should summarise a path, given the view of its recent entries.

    A path that is shared, or that has folder metadata or snapshots, is never summarised: readers need these entries.
    """
    if len(view.versions) + len(view.removed) + len(view.markers) < RECENT_VERSIONS_MAX:
        return False
    return not (view.metadata or view.snapshots or shared_roots(view.removals))


def summarise(
    roots: Sequence[PageRef | None], view: PathView, added: Sequence[Entry], *, dot: Dot, lamport: int
) -> Steps[HistorySummary | None]:
    """Return the summary of all entries that a path has before a commit; None if that commit cannot have one.

    `view` has the path's recent entries in the trees `roots`, and `added` has the commit's entries of that path.
    `dot` is the id of the commit's next entry, and `lamport` its Lamport time.
    """
    ended = removed_by(tombstones_in(added))
    replaced = [one for one in view.versions if one.dot in ended]
    if view.lamport >= lamport or any(_renews(one, replaced) for one in added if isinstance(one, VersionEntry)):
        return None
    if (earlier := view.summary) is not None:
        entries = yield from read_recent(roots, earlier)
    else:
        found = yield from UnionCursor(roots, PathRange.only(view.path)).next_entries()
        entries = found and found[1]
    if not entries or any(isinstance(entry, NewerEntry) for entry in entries):
        return None
    covered = _extend(earlier.covered if earlier else (), entries)
    if len(covered) > SUMMARISED_DEVICES_MAX:
        return None
    staying = [one for one in history_of(view) if one.dot not in ended]
    remains = [Remains.REPLACEABLE if is_replaceable(one) else Remains.VERSIONS for one in staying]
    times = [one.mtime_ns for one in (*view.versions, *view.removed)]
    if earlier is not None:
        remains.append(earlier.remains)
        times.append(earlier.latest_mtime_ns)
    return HistorySummary(
        view.path,
        HistorySummary.dot_for(dot, lamport),
        lamport,
        covered,
        remains=max(remains, default=Remains.NOTHING),
        latest_mtime_ns=max(times, default=0),
    )


def _renews(new: VersionEntry, replaced: Iterable[VersionEntry]) -> bool:
    """Whether a new entry may be the successor of one that its commit removes (`capsa.core.catalog.lineage`)."""
    return any(new.id == old.id or (new.digest, new.mtime_ns) == (old.digest, old.mtime_ns) for old in replaced)


def _extend(earlier: Sequence[CoveredEntries], entries: Iterable[StoredEntry]) -> tuple[CoveredEntries, ...]:
    """Return the runs that cover some more entries than `earlier`. Several trees may have the same entry."""
    counts = Counter({one.device: one.count for one in earlier})
    sequences = {one.device: one.sequence for one in earlier}
    for dot in {entry.dot for entry in entries if not is_summary_dot(entry.dot)}:
        counts[dot.device] += 1
        sequences[dot.device] = max(dot.sequence, sequences.get(dot.device, 0))
    return tuple(CoveredEntries(device, sequences[device], counts[device]) for device in sorted(counts))
