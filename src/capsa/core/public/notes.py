"""How the catalog stores bucket policies.

Each change of a bucket's policy is a note (`capsa.core.catalog.notes`) in a reserved folder, and the newest counts.
A policy is kept apart from the bucket's other settings, because notes are never copied, moved or restored, and because
a concurrent change of another setting must not undo its removal.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from capsa.core.catalog.entries import Dot, RemovalEntry, StoredEntry
from capsa.core.catalog.notes import make_note
from capsa.core.catalog.removals import Note, notes_in, removed_by
from capsa.core.catalog.view import PathView
from capsa.core.files.exact_names import name_of_path
from capsa.core.files.pages import Kind
from capsa.core.public.policy import Policy, PolicyError, parse_policy

FOLDER: Final = ".capsa-policies/"
_MARK: Final = b"bpol"


def write_policy(bucket_path: str, policy: Policy | None, dot: Dot, lamport: int) -> RemovalEntry:
    """Return the catalog entry that sets a bucket's policy, or removes it if `policy` is None."""
    return make_note(FOLDER + bucket_path, _MARK, b"" if policy is None else policy.text.encode(), dot, lamport)


def newest_note(entries: Iterable[StoredEntry]) -> Note | None:
    """Return the note that counts among the entries at a policy's path. Of two concurrent notes, a removal wins."""
    notes = (note for note in notes_in(entries) if note.mark == _MARK)
    return max(notes, key=lambda note: (note.lamport, not note.content, note.dot, note.content), default=None)


def read_policy(note: Note, bucket: PathView) -> Policy | None:
    """Return the policy that a note has set, given the whole history of its bucket's own entry; None if there is none.

    A policy ends for good when its bucket is removed, moved or hidden in any way, so that neither a restored bucket nor
    a new folder with the same name is public. A policy that this release does not understand allows nothing.
    """
    if not note.content or not _has_existed_since(bucket, note.lamport):
        return None
    try:
        return parse_policy(name_of_path(bucket.path) or bucket.path, note.content.decode())
    except PolicyError, UnicodeDecodeError:
        return None


def _has_existed_since(bucket: PathView, lamport: int) -> bool:
    """Whether a bucket existed at the given Lamport time, and has never been removed, moved or hidden since.

    A change of its settings removes one entry and adds the next in the same commit, and does not count. Commits are
    compared rather than the Lamport times, because a restored entry gets the time of the original.
    """
    if bucket.current is None or bucket.current.kind is not Kind.FOLDER:
        return False
    if any(marker.lamport >= lamport for marker in (*bucket.markers, *bucket.removed_markers)):
        return False
    entries = {one.dot: one for one in (*bucket.versions, *bucket.removed) if one.kind is Kind.FOLDER}
    removed_before = removed_by(one for one in bucket.removals if one.lamport < lamport)
    if not any(one.lamport <= lamport and dot not in removed_before for dot, one in entries.items()):
        return False
    adding_commits = {(dot.device, dot.sequence) for dot in entries}
    return all(
        (removal.dot.device, removal.dot.sequence) in adding_commits
        for removal in bucket.removals
        if removal.lamport >= lamport and not entries.keys().isdisjoint(removal.removed)
    )
