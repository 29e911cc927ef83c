"""Tell steady expiry from what a new or stricter lifecycle rule removes, for the mass-change alarm.

A thief with an access key can set a rule. So only the rules that the owner has acknowledged explain a removal.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TypeAlias

from msgspec.structs import replace

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import FolderRules, labels_of
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.catalog.removals import removed_by
from capsa.core.catalog.view import PathView
from capsa.core.files.names import SEPARATOR
from capsa.core.lifecycle.ages import Ages, Timeline
from capsa.core.lifecycle.expiry import Lifecycle
from capsa.core.store.collection import SKEW_SECONDS_MAX

RulesByBucket: TypeAlias = Mapping[str, tuple[LifecycleRule, ...]]


def removing_rules(rules: Iterable[LifecycleRule]) -> tuple[LifecycleRule, ...]:
    """Return the enabled rules that remove versions, each once."""
    return tuple(dict.fromkeys(one for one in rules if one.is_enabled and (one.expires_current or one.noncurrent_days)))


def find_unaccepted(rules: Iterable[LifecycleRule], accepted: Sequence[LifecycleRule]) -> list[LifecycleRule]:
    """Return the rules that remove more than any accepted rule does, or remove it earlier."""
    return [rule for rule in removing_rules(rules) if not any(map(rule.is_within, accepted))]


class ExpiryJudge:
    """Explains removals by lifecycle rules, during one pass over a catalog in the order of its paths."""

    def __init__(self, accepted: RulesByBucket, timeline: Timeline, backed_up: Collection[str] = ()) -> None:
        self._accepted_before = accepted
        self._timeline = timeline
        self._backed_up = backed_up
        self._unaccepted: dict[str, list[LifecycleRule]] = {}
        self.accepted: dict[str, tuple[LifecycleRule, ...]] = {}
        """The accepted rules from now on. A rule that was removed or relaxed is new again if it returns."""

    def note_bucket(self, view: PathView, since: int) -> None:
        """Take in the rules that a top-level folder has had after the Lamport time `since`."""
        ended = removed_by(removal for removal in view.removals if removal.lamport <= since)
        settings = (labels_of(one).rules for one in (*view.versions, *view.removed) if one.dot not in ended)
        rules = removing_rules(rule for one in settings if one is not None for rule in one.lifecycle)
        if unaccepted := find_unaccepted(rules, self._accepted_before.get(view.path, ())):
            self._unaccepted[view.path] = unaccepted
        if accepted := tuple(rule for rule in rules if rule not in unaccepted):
            self.accepted[view.path] = accepted

    def has_expired(self, version: VersionEntry, view: PathView) -> bool:
        """Whether an accepted rule has made a version due, so that nothing is lost if it is not current any more."""
        rules = self.accepted.get(_bucket_of(view), ())
        return bool(rules) and self._is_due(rules, version, Ages(self._timeline, view))

    def find_lost(self, gone: Iterable[VersionEntry], view: PathView) -> VersionEntry | None:
        """Return one of a path's removed or hidden versions that only a rule which is not accepted has made due."""
        if not (rules := self._unaccepted.get(_bucket_of(view))):
            return None
        # A noncurrent version expires no earlier than it would by its own age.
        widened = [*rules, *(replace(one, days=one.noncurrent_days, date=None) for one in rules if one.noncurrent_days)]
        # A version lives on under another entry after a compaction, a longer retention or a restore.
        kept = {(one.digest, one.mtime_ns) for one in view.versions if one != view.hidden}
        lost = (one for one in gone if (one.digest, one.mtime_ns) not in kept)
        ages, accepted = Ages(self._timeline, view), self.accepted.get(_bucket_of(view), ())
        due = (one for one in lost if self._is_due(widened, one, ages))
        return next((one for one in due if not self._is_due(accepted, one, ages)), None)

    def _is_due(self, rules: Sequence[LifecycleRule], version: VersionEntry, ages: Ages) -> bool:
        lifecycle = Lifecycle(FolderRules(lifecycle=tuple(rules)), self._timeline, self._backed_up)
        expiry = lifecycle.expiry_of(version, ages)
        # This computer's clock may be a little behind that of the host which has removed the version.
        return expiry is not None and expiry.time <= self._timeline.now + SKEW_SECONDS_MAX


def _bucket_of(view: PathView) -> str:
    return view.path.partition(SEPARATOR)[0]
