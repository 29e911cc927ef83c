"""Read only the recent entries of a path that has a long history, by skipping what its latest summary covers.

A path's entries are sorted by device and sequence number, so a `HistorySummary` covers one run of entries for each
device. Inner pages count the entries below them. A reader can therefore check, without reading the runs, that they have
exactly the entries which the summary's writer has seen. `capsa.core.catalog.summary_writer` makes the summaries.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Final

from msgspec import Struct

from capsa.core.catalog.entries import Dot, Order, StoredEntry, VersionEntry
from capsa.core.catalog.pages import Inner, PageRef, Place, Steps, fetch_at, places_in
from capsa.core.catalog.removals import AFTER_SUMMARIES, HistorySummary, decode_removal, is_summary_dot, tombstones_in

_ORDER: Final = attrgetter("key", "dot")
_ENTRIES_OF: Final = attrgetter("entries")


class _Run(Struct):
    """A half-open range of sort keys in one tree, whose entries are either collected or only counted."""

    low: Order
    high: Order
    entries: list[StoredEntry] | None
    """The list that collects the entries; None if these are only counted."""
    count: int = 0


def latest_summary(first_entries: Iterable[StoredEntry]) -> HistorySummary | None:
    """Return a path's latest summary, given its first entry in each tree; None if it has none."""
    if summaries := [entry for entry in first_entries if is_summary_dot(entry.dot)]:
        decoded = decode_removal(min(summaries, key=_ORDER))
        return decoded if isinstance(decoded, HistorySummary) else None
    return None


def read_recent(roots: Iterable[PageRef | None], summary: HistorySummary) -> Steps[list[StoredEntry] | None]:
    """Return the entries of a summary's path that it does not cover, from all trees, without any summaries.

    The result is None if the summary cannot stand for the other entries, so that the whole history must be read.
    Raises the errors of `Cursor.next_leaf`.
    """
    path, recent = summary.path, list[StoredEntry]()
    bounds = [(path, AFTER_SUMMARIES)]
    for one in summary.covered:
        bounds += [(path, Dot(one.device, 0, 0)), (path, Dot(one.device, one.sequence + 1, 0))]
    bounds.append((path + "\0", AFTER_SUMMARIES))
    if bounds != sorted(bounds):
        return None
    counts = [0] * len(summary.covered)
    for root in filter(None, roots):
        runs = [_Run(low, bounds[at + 1], None if at % 2 else recent) for at, low in enumerate(bounds[:-1])]
        yield from _read_runs(root, runs)
        counts = [max(count, run.count) for count, run in zip(counts, runs[1::2], strict=True)]
    # After a fork, a run may have entries that the summary's writer has not seen.
    is_as_summarised = counts == [one.count for one in summary.covered]
    return recent if is_as_summarised and not _depends_on_history(recent, summary) else None


def _read_runs(place: Place | PageRef, runs: Sequence[_Run]) -> Steps[None]:
    """Add the entries of a subtree to the runs. Of a run that is only counted, the pages at both ends are read."""
    page, below = yield from fetch_at(place)
    if not isinstance(page, Inner):
        for run in runs:
            start, end = bisect_left(page.items, run.low, key=_ORDER), bisect_left(page.items, run.high, key=_ORDER)
            run.count += end - start
            if run.entries is not None:
                run.entries += page.items[start:end]
        return
    by_child = defaultdict[int, list[_Run]](list)
    for run in runs:
        first = max(0, bisect_right(page.items, run.low, key=_ORDER) - 1)
        last = bisect_left(page.items, run.high, key=_ORDER) - 1
        children: Sequence[int] = range(first, last + 1)
        if run.entries is None and len(children) > 2:
            run.count += sum(map(_ENTRIES_OF, page.items[first + 1 : last]))
            children = first, last
        for index in children:
            by_child[index].append(run)
    for index, some in by_child.items():
        yield from _read_runs(places_in(page, below, index, index + 1)[0], some)


def _depends_on_history(recent: Sequence[StoredEntry], summary: HistorySummary) -> bool:
    """Whether a covered removal may apply to a recent version, as its successor (`capsa.core.catalog.lineage`).

    Only a commit that adds a version and removes a covered entry can make such a successor. The summary's own commit
    does that too, but its writer knew that the removed version was still there. Merging a fork also rewrites history.
    """
    last_covered = {one.device: one.sequence for one in summary.covered}
    writes = {(entry.dot.device, entry.dot.sequence) for entry in recent if isinstance(entry, VersionEntry)}
    for tombstone in tombstones_in(recent):
        if not tombstone.lamport:
            return True
        is_of_summary = HistorySummary.dot_for(tombstone.dot, tombstone.lamport).device == summary.dot.device
        is_of_write = not is_of_summary and (tombstone.dot.device, tombstone.dot.sequence) in writes
        if is_of_write and any(dot.sequence <= last_covered.get(dot.device, 0) for dot in tombstone.removed):
            return True
    return False
