"""An oracle that knows the true time, and checks every disappearance from buckets that have lifecycle rules."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from msgspec import Struct

from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.histories import HistoryItem
from capsa.core.catalog.labels import labels_of
from capsa.core.catalog.lifecycle_rules import LifecycleRule, ObjectFilter
from capsa.core.catalog.removals import Marker
from capsa.core.uploads import Upload
from capsa.testing.swarm.violations import Invariant, violated

DAY_SECONDS: Final = 86400
PLAIN: Final = "plain"
VERSIONED: Final = "versioned"
PREFIX: Final = "logs/"
TEMPORARY: Final = (("state", "temporary"),)


class Policy(Struct, frozen=True):
    """The numbers in the rules of the two buckets."""

    days: int
    noncurrent_days: int
    kept_versions: int
    upload_days: int

    def rules_of(self, bucket: str) -> tuple[LifecycleRule, ...]:
        """Return the rules that expire the temporary logs of the plain bucket, and all logs of the versioned one."""
        logs = ObjectFilter(prefix=PREFIX)
        if bucket == PLAIN:
            temporary = ObjectFilter(prefix=PREFIX, tags=TEMPORARY)
            return (
                LifecycleRule("temporary", filter=temporary, days=self.days),
                LifecycleRule("uploads", upload_days=self.upload_days),
            )
        return (
            LifecycleRule("current", filter=logs, days=self.days),
            LifecycleRule("old", filter=logs, noncurrent_days=self.noncurrent_days, kept_versions=self.kept_versions),
        )


class Sighting(Struct, frozen=True):
    """What the buckets contain at one moment."""

    histories: Mapping[str, Sequence[HistoryItem]]
    """The versions and delete markers of each path, newest first."""
    uploads: Sequence[Upload]
    """The uploads that were neither completed nor aborted."""


class ExpiryOracle:
    """Compares each sighting with the one before it, by the true time."""

    def __init__(self, policy: Policy, done: Counter[str]) -> None:
        self._policy = policy
        self._done = done
        self._last = Sighting({}, ())
        self._since: dict[Dot | bytes, float] = {}
        """For each version, delete marker and upload, a true time at which it did not exist yet."""
        self._replaced: dict[Dot, float] = {}
        """For each noncurrent version, a true time at which it was still current."""
        self.kept = set[Dot]()
        """The versions that a program has been told are no longer temporary."""
        self.expired: list[str] = []
        """The paths of the plain bucket whose objects have expired."""

    def see(self, sighting: Sighting, began: float, now: float, changed: Collection[str] = ()) -> None:
        """Check what has happened between two true times. Programs may have removed or hidden `changed` paths."""
        for history in sighting.histories.values():
            for place, item in enumerate(history):
                self._since.setdefault(item.dot, began)
                if place:
                    self._replaced.setdefault(item.dot, began)
        for upload in sighting.uploads:
            self._since.setdefault(upload.claim, began)
        for upload in (one for one in self._last.uploads if one not in sighting.uploads):
            self._check_age("an upload", self._since[upload.claim], self._policy.upload_days, now)
        for path, history in sighting.histories.items():
            self._check_path(path, history, now, is_changed=path in changed)
        self._last = sighting

    def _check_path(self, path: str, history: Sequence[HistoryItem], now: float, *, is_changed: bool) -> None:
        before, dots = self._last.histories.get(path, ()), {one.dot for one in history}
        is_plain = path.startswith(PLAIN)
        for place, version in enumerate(before):
            if not isinstance(version, VersionEntry) or version.dot in dots:
                continue
            if version.retain_until > now:
                violated(Invariant.NOTHING_EXPIRES_EARLY, f"{path} was removed while it was retained")
            if not is_plain:
                self._check_noncurrent(version, history, before[:place], now)
            elif not is_changed:
                self._check_current(version, now)
                self.expired.append(path)
        if before and isinstance(before[0], Marker) and history and history[0] in before[1:]:
            violated(Invariant.NOTHING_EXPIRES_EARLY, f"{path} has lost a delete marker that hid something")
        is_newly_hidden = history and isinstance(history[0], Marker) and history[0] not in before
        if is_newly_hidden and not (is_plain or is_changed):
            hidden = next((one for one in (*history[1:], *before) if one.lamport < history[0].lamport), None)
            if not isinstance(hidden, VersionEntry):
                violated(Invariant.NOTHING_EXPIRES_EARLY, f"{path} has got a delete marker without need")
            self._check_current(hidden, now)

    def _check_current(self, version: VersionEntry, now: float) -> None:
        if not self._matches(version):
            violated(Invariant.NOTHING_EXPIRES_EARLY, f"{version.key} has expired, although no rule matches it")
        self._check_age("a current version", self._since[version.dot], self._policy.days, now)

    def _check_noncurrent(
        self, version: VersionEntry, history: Sequence[HistoryItem], newer: Sequence[HistoryItem], now: float
    ) -> None:
        later = {one.dot for one in (*history[1:], *newer[1:]) if one.lamport > version.lamport}
        versions = {one.dot for one in (*history, *newer) if isinstance(one, VersionEntry)}
        if not self._matches(version) or len(later & versions) < self._policy.kept_versions:
            violated(Invariant.NOTHING_EXPIRES_EARLY, f"a version of {version.key} has expired that was to be kept")
        since = self._replaced.get(version.dot, math.inf)
        self._check_age("a noncurrent version", since, self._policy.noncurrent_days, now)

    def _check_age(self, what: str, since: float, days: int, now: float) -> None:
        if now < since + days * DAY_SECONDS:
            age = (now - since) / DAY_SECONDS
            violated(Invariant.NOTHING_EXPIRES_EARLY, f"{what} has expired after {age:.3f} of {days} days")
        self._done[f"{what} has expired"] += 1

    def _matches(self, version: VersionEntry) -> bool:
        bucket, _, key = version.key.partition("/")
        is_temporary = labels_of(version).tags == TEMPORARY and version.dot not in self.kept
        return key.startswith(PREFIX) and (bucket == VERSIONED or is_temporary)

    def check_nothing_is_left(self) -> None:
        """Check that the last sighting has nothing that a rule will ever expire."""
        for path, history in self._last.histories.items():
            left = [one for one in history if isinstance(one, VersionEntry) and self._matches(one)]
            is_log = path.partition("/")[2].startswith(PREFIX)
            is_lone_marker = is_log and len(history) == 1 and isinstance(history[0], Marker)
            kept = self._policy.kept_versions if path.startswith(VERSIONED) else 0
            if is_lone_marker or len(left) > kept or (left and left[0] == history[0]):
                violated(Invariant.DUE_OBJECTS_EXPIRE, f"{path} still has {history}")
