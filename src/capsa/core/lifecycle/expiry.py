"""Decide what a bucket's lifecycle rules remove, and when.

See "Lifecycle configuration elements" and "Expiring objects" in the user guide of Amazon S3.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from operator import attrgetter
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import Edit, HistoryItem, current_without, history_of, is_replaceable
from capsa.core.catalog.labels import FolderRules, Versioning, labels_of
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.catalog.removals import Marker, Note
from capsa.core.catalog.view import PathView
from capsa.core.files.exact_names import name_of_path
from capsa.core.files.names import SEPARATOR, is_under
from capsa.core.files.pages import Kind
from capsa.core.lifecycle.ages import Ages, Arrival, Timeline, next_midnight
from capsa.core.uploads import Upload

NEVER: Final = 2**63 - 1
REMOVED_MAX: Final = 1000
"""The maximum number of one path's versions that one commit removes."""


class Deadline(Struct, frozen=True):
    """The Unix time at which something expires, and the rule that expires it."""

    time: int
    rule: LifecycleRule


class _Step(Struct, frozen=True):
    """One change that the rules make to a path's history, from a Unix time on."""

    time: int
    ended: HistoryItem | None
    """The version or delete marker to remove; None to hide the current version behind a new delete marker."""


class Lifecycle:
    """The enabled rules of one bucket."""

    def __init__(self, settings: FolderRules, timeline: Timeline, backed_up: Collection[str] = ()) -> None:
        """`backed_up` has the stored paths of the backed-up folders, which no rule touches."""
        self._rules = [rule for rule in settings.lifecycle if rule.is_enabled]
        self._versioning = settings.versioning
        self.timeline = timeline
        self._backed_up = backed_up

    def expiry_of(self, version: VersionEntry, ages: Ages) -> Deadline | None:
        """Return when a version expires if it stays current."""
        return _expiry(version, self._matching(version), ages)

    def abort_of(self, upload: Upload, note: Note | None = None) -> Deadline | None:
        """Return when an unfinished upload is aborted. `note` is the entry that began it, or None if that was now."""
        key = upload.name.partition(SEPARATOR)[2]
        if not (rules := [rule for rule in self._rules if rule.upload_days and rule.filter.matches(key)]):
            return None
        rule, timeline = min(rules, key=attrgetter("upload_days")), self.timeline
        arrival = timeline.arrival_of(note.dot, note.lamport) if note else Arrival(timeline.unmarked)
        return Deadline(timeline.after_days(rule.upload_days, arrival, upload.begun, is_upload_time=True), rule)

    def next_change(self, view: PathView) -> int:
        """Return the Unix time at which the rules next change a path, unless something else does; else `NEVER`."""
        return min((step.time for step in self._steps(view)), default=NEVER)

    def decide(self, view: PathView, now: float, marker: Marker) -> Edit:
        """Return the change that is due for a path. `marker` is a new delete marker, in case that one is needed."""
        due = [step for step in self._steps(view) if step.time <= now]
        # The oldest versions go first, so that none of them becomes current meanwhile.
        ended = tuple(step.ended for step in reversed(due) if step.ended is not None)[:REMOVED_MAX]
        if (current := view.current) is None:
            return Edit(ended)
        uncovers_older = current in ended and current_without(view, ended) is not None
        if not uncovers_older and all(step.ended is not None for step in due):
            return Edit(ended)
        is_null = self._versioning is not Versioning.ENABLED
        return Edit(ended, replace(marker, replaceable=is_null, on_folder=current.kind is Kind.FOLDER))

    def _steps(self, view: PathView) -> list[_Step]:
        """Return the coming changes of a path, with those of its newest versions first."""
        history = history_of(view)
        matching = [self._matching(item) for item in history]
        if not any(matching):
            return []
        ages = Ages(self.timeline, view)
        steps: list[_Step] = []
        newer_versions = 0
        for place, (item, rules) in enumerate(zip(history, matching, strict=True)):
            times: list[int] = []
            if place:
                # Delete markers take no space, so they do not push versions out of those that a rule keeps.
                newer = place - 1 if isinstance(item, Marker) else newer_versions
                times += _noncurrent_times(item, history[place - 1], newer, rules, ages)
                newer_versions += isinstance(item, VersionEntry)
            if isinstance(item, Marker):
                if len(history) == 1 or (self._versioning is Versioning.UNSET and not view.versions):
                    times += _lone_marker_times(item, rules, ages)
            elif (expiry := _expiry(item, rules, ages)) is not None:
                if self._is_destroyed_by_expiry(item, is_current=not place):
                    times.append(expiry.time)
                if not place and self._versioning is not Versioning.UNSET:
                    steps.append(_Step(expiry.time, None))
            if times:
                steps.append(_Step(max(min(times), _end_of_retention(item)), item))
        return steps

    def _is_destroyed_by_expiry(self, version: VersionEntry, *, is_current: bool) -> bool:
        """Whether `Expiration` removes a version, rather than only hiding it or leaving it to another action.

        A bucket without versioning has older versions only because commands, and programs that may not delete, keep
        them. S3 would have destroyed them already, so each of them expires at its own age.
        """
        if self._versioning is Versioning.SUSPENDED:
            return is_current and is_replaceable(version)
        return self._versioning is Versioning.UNSET

    def _matching(self, item: HistoryItem) -> list[LifecycleRule]:
        """Return the rules whose filters match a version or a delete marker; none if S3 shows no such object."""
        if isinstance(item, Marker):
            key = self._key_of(item.path, is_folder=item.on_folder)
            if self._versioning is Versioning.UNSET:
                # S3 has no markers in such a bucket, so a rule for tags or sizes must clear away those that it leaves.
                return [rule for rule in self._rules if key and key.startswith(rule.filter.prefix or "")]
            return [rule for rule in self._rules if key and rule.filter.matches(key)]
        key = "" if item.kind is Kind.LINK else self._key_of(item.key, is_folder=item.kind is Kind.FOLDER)
        tags = labels_of(item).tags
        return [rule for rule in self._rules if key and rule.filter.matches(key, item.size, tags)]

    def _key_of(self, path: str, *, is_folder: bool) -> str:
        """Return the S3 key of a stored path; an empty string if it has none, or belongs to a backup."""
        if any(is_under(path, folder) for folder in self._backed_up):
            return ""
        key = (name_of_path(path) or "").partition(SEPARATOR)[2]
        return key + SEPARATOR if key and is_folder else key


def _expiry(item: HistoryItem, rules: Sequence[LifecycleRule], ages: Ages) -> Deadline | None:
    deadlines = (
        Deadline(ages.after_days(item, rule.days) if rule.date is None else rule.date, rule)
        for rule in rules
        if rule.expires_current
    )
    return min(deadlines, key=attrgetter("time"), default=None)


def _noncurrent_times(
    item: HistoryItem, successor: HistoryItem, newer: int, rules: Sequence[LifecycleRule], ages: Ages
) -> Iterator[int]:
    for rule in rules:
        if rule.noncurrent_days and newer >= rule.kept_versions:
            # A version that was restored to its old place in the history is younger than its successor.
            yield max(ages.after_days(one, rule.noncurrent_days) for one in (successor, item))


def _lone_marker_times(marker: Marker, rules: Sequence[LifecycleRule], ages: Ages) -> list[int]:
    if any(rule.removes_lone_markers for rule in rules):
        return [0]
    return [] if (expiry := _expiry(marker, rules, ages)) is None else [expiry.time]


def _end_of_retention(item: HistoryItem) -> int:
    """Return the midnight after an item's retention, so that all of a day's versions are removed in one pass."""
    return next_midnight(item.retain_until) if isinstance(item, VersionEntry) and item.retain_until else 0
