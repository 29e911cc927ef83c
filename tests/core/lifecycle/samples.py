"""A catalog history with one commit a day, for the tests of lifecycle rules."""

from __future__ import annotations

from types import SimpleNamespace

from msgspec.structs import replace

from capsa.core.catalog.entries import Dot
from capsa.core.catalog.labels import Labels, with_labels
from capsa.core.catalog.notes import as_entries
from capsa.core.catalog.removals import Marker, Tombstone
from capsa.core.catalog.view import PathView
from capsa.core.lifecycle.ages import Timeline
from capsa.core.lifecycle.marks import DayMark, StartMark
from tests.core.catalog.samples import LAPTOP, version

DAY = 86400
START = 20_000 * DAY
PATH = "bucket/logs/a"


def at(day):
    """Return the Unix time of a day, which may have a fraction."""
    return START + round(day * DAY)


def head(sequence, device=LAPTOP):
    return SimpleNamespace(device=device, sequence=sequence, lamport=sequence, entries=1)


def mark(day, sequence, *, is_confirmed=True):
    return DayMark.of([head(sequence)], at(day), is_confirmed=is_confirmed)


def timeline(today, first=0):
    """Return a mark for each midnight. The commit with the number N is made on day N, and its Lamport time is N."""
    days = [mark(day, day - 1) for day in range(max(first, 1), int(today) + 1)]
    return Timeline([StartMark.of([head(max(first, 1) - 1)]), *days], [head(int(today))], at(today))


def uploaded(day, path=PATH, *, stamped=None, tags=(), replaceable=False, **fields):
    """Return a version that was uploaded at noon of a day, unless its writer has `stamped` another time."""
    mtime_ns = at(day + 0.5 if stamped is None else stamped) * 10**9
    entry = replace(version(path, day), mtime_ns=mtime_ns, **fields)
    return with_labels(entry, Labels(md5=b"m" * 16, tags=tags, replaceable=replaceable))


def marker(day, path=PATH):
    return Marker(path, Dot(LAPTOP, day, 1), day, bytes([day]) * 16, at(day + 0.5) * 10**9)


def removed(item, day):
    path = item.path if isinstance(item, Marker) else item.key
    return Tombstone(path, Dot(LAPTOP, day, 2 + item.lamport), day, (item.dot,))


def view_of(*items):
    """Return the view of a path with these versions, delete markers and tombstones."""
    entries = [
        entry
        for item in items
        for entry in ([item.as_entry()] if isinstance(item, Marker | Tombstone) else as_entries(item))
    ]
    return PathView.of(entries[0].key, entries)
