"""Describe lifecycle rules to the owner."""

from __future__ import annotations

from capsa.core.catalog.lifecycle_rules import LifecycleRule, ObjectFilter
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import rfc3339


def describe_rule(bucket: str, rule: LifecycleRule) -> str:
    """Return a sentence that says what a rule removes."""
    actions = []
    if rule.days:
        actions.append(f"objects after {count_of(rule.days, 'day')}")
    if rule.date is not None:
        actions.append(f"objects from {rfc3339(rule.date)} on")
    if rule.noncurrent_days:
        kept = f" (except the newest {rule.kept_versions})" if rule.kept_versions else ""
        actions.append(f"noncurrent versions after {count_of(rule.noncurrent_days, 'day')}{kept}")
    if rule.removes_lone_markers:
        actions.append("delete markers that hide nothing")
    if rule.upload_days:
        actions.append(f"unfinished uploads after {count_of(rule.upload_days, 'day')}")
    verb = "expires" if rule.is_enabled else "is disabled, and would expire"
    return f'The lifecycle rule "{rule.id}" {verb} {join(actions or ["nothing"])} {_scope(bucket, rule.filter)}.'


def _scope(bucket: str, matched: ObjectFilter) -> str:
    conditions = [f"the tag {key}={value}" for key, value in matched.tags]
    if matched.larger_than is not None:
        conditions.append(f"more than {count_of(matched.larger_than, 'byte')}")
    if matched.smaller_than is not None:
        conditions.append(f"fewer than {count_of(matched.smaller_than, 'byte')}")
    place = f"in {bucket}/{matched.prefix}*" if matched.prefix else f"in {bucket}"
    return f"{place}, if they have {join(conditions)}" if conditions else place
