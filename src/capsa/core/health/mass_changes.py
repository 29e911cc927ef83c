"""Notice that most of an owner's files were removed or changed, as by ransomware or a slip of the hand.

Entries are only added to a catalog, so today's also shows what was stored at an earlier Lamport time.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Final

from msgspec import Meta, Struct, field
from msgspec.structs import replace

from capsa.advice import advise
from capsa.core.catalog.entries import Count, Device, VersionEntry
from capsa.core.catalog.labels import NO_LABELS, labels_of
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.catalog.removals import Tombstone, removed_by
from capsa.core.catalog.view import PathView
from capsa.core.files.names import SEPARATOR, is_under
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.lifecycle.acceptance import ExpiryJudge, RulesByBucket

_FEW: Final = 20
"""The number of changed files up to which no mass change is reported, even if these are all the files."""
_STEP_SECONDS: Final = 86400
_OWN_CHANGES_MAX: Final = 1000


class OwnChange(Struct, frozen=True, array_like=True):
    """The commits of one command whose changes the owner has confirmed, such as the removals of `free excluded`."""

    folder: str
    """The stored path of the folder that the command changed."""
    device: Device
    """The computer on which the command ran."""
    first: Count
    """The Lamport time of the command's first commit."""
    last: Count
    """The Lamport time of the command's last commit."""

    def has_changed(self, view: PathView) -> bool:
        """Whether the command removed a path's file, or gave it other content."""
        entries: tuple[VersionEntry | Tombstone, ...] = (*view.versions, *view.removed, *view.removals)
        writers = {one.dot.device for one in entries if self.first <= one.lamport <= self.last}
        if writers != {self.device} or not is_under(view.path, self.folder):
            return False
        # Compaction and keep rules also write entries for a path, but leave its content as it is.
        return _content_at(view, self.first - 1) != _content_at(view, self.last)


class ChangeWatch(Struct, frozen=True):
    """The baseline against which the catalog is compared to detect a mass change, and the last result."""

    since: Count = 0
    """The Lamport time of the baseline: current files are compared with the files at that time."""
    then: Count = 0
    """The next baseline for detecting mass changes of files, as a Lamport time of the catalog.

    It takes effect a day after it was recorded, unless a mass change is found.
    """
    at: Count = 0
    """The Unix time at which the next baseline for detecting mass changes of files was recorded."""
    keys: Count = 0
    """The number of paths that have ever had a file. If it falls, entries were dropped from the catalog."""
    hit: Count = 0
    """The number of files that were removed or changed; 0 unless that was a mass change."""
    files: Count = 0
    """The number of files that were compared; 0 unless there was a mass change."""
    acknowledged: Annotated[dict[str, Count], Meta(max_length=1000)] = field(default_factory=dict, name="meant")
    """For each folder whose changes the owner has acknowledged, the Lamport time up to which that applies."""
    own_changes: Annotated[tuple[OwnChange, ...], Meta(max_length=_OWN_CHANGES_MAX)] = ()
    """The commands whose changes do not count. Other changes in their folders still do."""
    rules: dict[str, tuple[LifecycleRule, ...]] = field(default_factory=dict)
    """For each bucket, the lifecycle rules that the owner has acknowledged. What they expire does not count."""

    def accepting_own(self, changes: Iterable[OwnChange]) -> ChangeWatch:
        """Return the state after the owner has confirmed the changes of one command, and nothing else."""
        return replace(self, own_changes=(*self.own_changes, *changes)[-_OWN_CHANGES_MAX:])

    def accepting(self, folder: str, lamport: int) -> ChangeWatch:
        """Return the state after the owner has acknowledged all changes so far in a folder, or in all if it is ""."""
        if folder:
            return replace(self, acknowledged={**self.acknowledged, folder: lamport})
        return ChangeWatch(lamport, lamport, self.at, rules=self.rules)

    def accepting_rules(self, rules: RulesByBucket) -> ChangeWatch:
        """Return the state after the owner has acknowledged the lifecycle rules of some buckets."""
        return replace(self, rules={**self.rules, **rules})

    def findings(self) -> list[Finding]:
        """Return an error finding if there is a mass change that was neither acknowledged nor undone."""
        message = f"{self.hit:,} of {self.files:,} files were removed or changed."
        remedy = advise(
            "If that was intended, run `capsa acknowledge`. If not, run `capsa bin restore --at WHEN`.",
            web="If that was intended, acknowledge it. If not, restore the files.",
        )
        return [Finding("changes", Level.ERROR, message, remedy)] if self.hit else []


class FolderChange(Struct, frozen=True, array_like=True):
    """A backup's finding that unusually many files of a folder were removed or changed. `key` is its stored path."""

    key: str
    hit: Count
    """The number of files that were removed or changed."""
    files: Count
    """The total number of files in the folder."""

    @property
    def is_most(self) -> bool:
        """Whether at least half of the files were affected, as by ransomware.

        A smaller mass change pins a snapshot, but is too common for an alert.
        """
        return 2 * self.hit >= self.files

    def finding(self) -> Finding:
        """Return the error finding that reports this mass change, with advice on restoring the folder."""
        message = f"A backup of {self.key} found that {self.hit:,} of {self.files:,} files were removed or changed."
        remedy = advise(
            "If that was not intended, restore the folder from the pinned snapshot that `capsa snapshots` lists. "
            "To end this alert, run: `capsa acknowledge {path}`",
            web="If that was intended, acknowledge it. If not, restore the folder from an earlier day.",
            path=self.key,
        )
        return Finding("changes", Level.ERROR, message, remedy)


class ChangeTally:
    """Counts the files that are gone or have other content, in one pass over a catalog."""

    def __init__(self, watch: ChangeWatch, expiry: ExpiryJudge) -> None:
        self._watch = watch
        self._expiry = expiry
        self._paths = self._old = self._old_hit = self._new = self._new_hit = 0

    def add(self, view: PathView) -> None:
        """Count one path, and check whether its file was removed or changed since the baseline.

        A newer file is compared with its first version. A file that was moved away is not counted, and neither is one
        that an acknowledged lifecycle rule has expired. Paths must be added in order.
        """
        self._paths += bool(view.versions or view.removed)
        if SEPARATOR not in view.path:
            self._expiry.note_bucket(view, self._watch.since)
        # Nearly all paths take this shortcut.
        if len(view.versions) == 1 and not (view.removed or view.markers or self._watch.acknowledged):
            is_old = view.versions[0].lamport <= self._watch.since
            self._old, self._new = self._old + is_old, self._new + (not is_old)
            return
        acknowledged = (
            at for path, at in self._watch.acknowledged.items() if (view.path + SEPARATOR).startswith(path + SEPARATOR)
        )
        confirmed = (one.last for one in self._watch.own_changes if one.has_changed(view))
        since = max((self._watch.since, *acknowledged, *confirmed))
        ended = removed_by(removal for removal in view.removals if removal.lamport <= since)
        removed = [one for one in view.removed if one.dot not in ended and not view.has_moved(one)]
        markers = (one for one in (*view.markers, *view.removed_markers) if one.dot not in ended)
        # The versions that a delete marker already hid at the baseline were not current files then.
        hidden_at = max((one.lamport for one in markers if one.lamport <= since), default=-1)
        hidden = [view.hidden] if view.hidden and view.hidden.lamport >= hidden_at else []
        if (lost := self._expiry.find_lost([*hidden, *reversed(removed)], view)) is not None:
            self._count(is_old=lost.lamport <= since, is_hit=True)
            return
        shown = (one for one in (*view.versions, *removed) if one.lamport >= hidden_at)
        if not (known := sorted(shown, key=lambda one: one.lamport)):
            return
        before = [one for one in known if one.lamport <= since]
        baseline = before[-1] if before else known[0]
        is_hit = view.current is None or _content(view.current) != _content(baseline)
        gone = (baseline,) if view.current else (baseline, known[-1])
        if is_hit and all(self._expiry.has_expired(one, view) for one in gone):
            return
        # New files that an S3 or WebDAV client has changed or deleted are not counted, because such programs create and
        # delete lock files and temporary files all the time.
        if before or not is_hit or labels_of(known[0]) is NO_LABELS:
            self._count(is_old=bool(before), is_hit=is_hit)

    def add_falsified(self, current: VersionEntry) -> None:
        """Count a path whose summary keeps readers from seeing its current version."""
        self._paths += 1
        self._count(is_old=current.lamport <= self._watch.since, is_hit=True)

    def _count(self, *, is_old: bool, is_hit: bool) -> None:
        if is_old:
            self._old, self._old_hit = self._old + 1, self._old_hit + is_hit
        else:
            self._new, self._new_hit = self._new + 1, self._new_hit + is_hit

    def result(self, lamport: int, now: float) -> ChangeWatch:
        """Decide whether most files were removed or changed, as by ransomware, and return the detector's new state.

        If not, the baseline for comparisons advances once a day. `lamport` is the highest Lamport time in the catalog.
        """
        watch = replace(self._watch, rules=self._expiry.accepted)
        # Paths that have vanished count as removed, because a thief of the keys can sign a catalog without them.
        vanished = max(0, watch.keys - self._paths)
        old_hit, old = self._old_hit + vanished, self._old + vanished
        # New files must not hide the loss of old ones: ransomware stores its garbage under new names.
        for hit, files in ((old_hit, old), (old_hit + self._new_hit, old + self._new)):
            if hit > _FEW and 2 * hit >= files:
                return replace(watch, hit=hit, files=files)
        if not 0 <= now - watch.at < _STEP_SECONDS:
            acknowledged = {path: at for path, at in watch.acknowledged.items() if at > watch.then}
            own_changes = tuple(one for one in watch.own_changes if one.last > watch.then)
            watch = replace(watch, acknowledged=acknowledged, own_changes=own_changes)
            watch = replace(watch, since=watch.then, then=lamport, at=max(0, int(now)))
        return replace(watch, keys=self._paths, hit=0, files=0)


def _content(version: VersionEntry) -> tuple[int, bytes]:
    return version.kind, version.digest


def _content_at(view: PathView, lamport: int) -> tuple[int, bytes] | None:
    """Return the content that a path had at a Lamport time; None if it had no file."""
    ended = removed_by(removal for removal in view.removals if removal.lamport <= lamport)
    held = [one for one in (*view.versions, *view.removed) if one.lamport <= lamport and one.dot not in ended]
    return _content(max(held, key=lambda one: (one.lamport, one.dot))) if held else None
