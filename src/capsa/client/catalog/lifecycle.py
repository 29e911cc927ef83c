"""Read what the catalog has for lifecycle rules: the buckets that have rules, and the day marks."""

from __future__ import annotations

from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import Branch, CurrentContents
from capsa.core.catalog.labels import FolderRules, labels_of
from capsa.core.catalog.removals import Note, notes_in
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.files.names import SEPARATOR
from capsa.core.lifecycle.ages import Timeline
from capsa.core.lifecycle.marks import MARK_PATHS, Mark, MergeMark, read_marks


async def find_buckets_with_rules(contents: CatalogView) -> dict[str, FolderRules]:
    """Return the settings of the buckets that have lifecycle rules, by their stored paths."""
    found: dict[str, FolderRules] = {}
    cursor = UnionCursor(contents.roots.values(), PathRange())
    while (view := await contents.drive(cursor.next_path())) is not None:
        top, slash, _ = view.path.partition(SEPARATOR)
        if slash:
            cursor.skip_to(PathRange.under(top + SEPARATOR).high or "")
        elif view.current is not None and (settings := labels_of(view.current).rules) and settings.lifecycle:
            found[top] = settings
    return found


async def read_timeline(contents: CurrentContents, now: float) -> Timeline:
    """Return the timeline that gives the ages of the catalog's entries at the Unix time `now`.

    The entries of a device whose fork is not merged yet count as new, so that none of them expires.
    """
    forks = (MergeMark.of(head, is_fork=True) for head, branch in contents.branches.items() if branch is Branch.BEYOND)
    return Timeline([*await find_marks(contents), *forks], contents.all_heads, now)


async def find_marks(contents: CatalogView) -> list[Mark]:
    """Return all marks of the catalog, in the order in which they were written."""
    cursor, notes = UnionCursor(contents.roots.values(), MARK_PATHS), list[Note]()
    while (found := await contents.drive(cursor.next_entries())) is not None:
        notes += notes_in(found[1])
    return read_marks(notes)
