"""Lifecycle rules: the operations on a bucket's configuration, and the headers that announce an expiry.

See "Lifecycle configuration elements" in the user guide of Amazon S3. Unknown and repeated elements are refused,
because a filter that lost a condition would expire more than its author has meant.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable
from typing import Final
from urllib.parse import quote
from wsgiref.handlers import format_date_time

from blake3 import blake3
from msgspec.structs import replace

from capsa.api.lifecycle.buckets import set_lifecycle
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.lifecycle_rules import DAYS_MAX, FilterForm, LifecycleRule, ObjectFilter
from capsa.core.encoding import encode
from capsa.core.files.names import PATH_SIZE_MAX
from capsa.core.lifecycle.expiry import Deadline
from capsa.core.lifecycle.marks import DAY_SECONDS
from capsa.core.uploads import Upload
from capsa.core.xml_reader import Element
from capsa.errors import CapsaError
from capsa.frontends.s3.documents import TIME_MAX, element, fields, malformed, parse_time, read_name, show_time
from capsa.frontends.s3.errors import S3Error, not_implemented
from capsa.frontends.s3.messages import Response, parse_number, xml_response
from capsa.frontends.s3.operations import Call, Level, Operations
from capsa.frontends.s3.tags import parse_tags
from capsa.suppression import suppress_and_log

_RULES_MAX: Final = 1000
_ID_LENGTH_MAX: Final = 255
_KEPT_VERSIONS_MAX: Final = 100
_SIZE_MAX: Final = 2**63 - 1
_STATUSES: Final = {"Enabled": True, "Disabled": False}
_BOOLEANS: Final = {"true": True, "false": False}
_ACTIONS: Final = ("Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload")
_CONDITIONS: Final = ("Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan")
_TRANSITION_DEFAULT: Final = {"x-amz-transition-default-minimum-object-size": "all_storage_classes_128K"}
"""Amazon's default for transitions. It has no effect, but Terraform waits until it reads this header."""

operations = Operations()


@operations.add("GetBucketLifecycleConfiguration", "GET", Level.BUCKET, "lifecycle")
async def get_lifecycle(call: Call) -> Response:
    if not (rules := (await call.view.rules(call.request.bucket)).lifecycle):
        raise S3Error("NoSuchLifecycleConfiguration", "This bucket has no lifecycle configuration.")
    return xml_response("LifecycleConfiguration", *map(show_rule, rules), headers=_TRANSITION_DEFAULT)


@operations.add("PutBucketLifecycleConfiguration", "PUT", Level.BUCKET, "lifecycle")
async def put_lifecycle(call: Call) -> Response:
    rules = parse_configuration(await call.document("LifecycleConfiguration"))
    await set_lifecycle(call.view, call.request.bucket, rules)
    return Response(200, dict(_TRANSITION_DEFAULT))


@operations.add("DeleteBucketLifecycle", "DELETE", Level.BUCKET, "lifecycle")
async def delete_lifecycle(call: Call) -> Response:
    await set_lifecycle(call.view, call.request.bucket, ())
    return Response(204)


async def expiration_headers(call: Call, version: VersionEntry) -> dict[str, str]:
    """Return the header that says when the request's object expires, given its current version; none if never."""
    if (deadline := await _if_known(call.forecasts.expiry_of(call.view, call.request.name, version))) is None:
        return {}
    date = _show_date(deadline.time - deadline.time % DAY_SECONDS)
    return {"x-amz-expiration": f'expiry-date="{date}", rule-id="{quote(deadline.rule.id)}"'}


async def abort_headers(call: Call, upload: Upload) -> dict[str, str]:
    """Return the headers that say when a rule aborts an unfinished upload; none if no rule does."""
    if (deadline := await _if_known(call.forecasts.abort_of(call.view, upload))) is None:
        return {}
    return {"x-amz-abort-date": _show_date(deadline.time), "x-amz-abort-rule-id": quote(deadline.rule.id, safe="/ ")}


async def _if_known(forecast: Awaitable[Deadline | None]) -> Deadline | None:
    with suppress_and_log(CapsaError, reason="The request has succeeded, and its response only lacks the date."):
        return await forecast
    return None


def _show_date(time: int) -> str:
    return format_date_time(min(time, TIME_MAX))


def parse_configuration(document: Element) -> tuple[LifecycleRule, ...]:
    """Return the rules in the XML of `PutBucketLifecycleConfiguration`."""
    if not 0 < len(document.children) <= _RULES_MAX or any(one.name != "Rule" for one in document.children):
        raise malformed(f"it must consist of 1 to {_RULES_MAX:,} Rule elements")
    rules = [_parse_rule(one) for one in document.children]
    # The id is derived from the rule, so that a repeated request changes nothing.
    rules = [
        rule if rule.id else replace(rule, id=blake3(encode((number, rule))).hexdigest(8))
        for number, rule in enumerate(rules)
    ]
    if len({rule.id for rule in rules}) < len(rules):
        raise S3Error("InvalidArgument", "The IDs of the rules are not unique.")
    return tuple(rules)


def _parse_rule(rule: Element) -> LifecycleRule:
    if rule.child("Transition") is not None or rule.child("NoncurrentVersionTransition") is not None:
        raise not_implemented("transitions, because it has only one storage class")
    _check_children(rule, "ID", "Status", "Prefix", "Filter", *_ACTIONS)
    if len(identifier := _text(rule, "ID") or "") > _ID_LENGTH_MAX:
        raise S3Error("InvalidArgument", f"The ID of a rule has {_ID_LENGTH_MAX} characters at most.")
    if (is_enabled := _STATUSES.get(_text(rule, "Status") or "")) is None:
        raise malformed("the Status of a Rule is neither Enabled nor Disabled")
    if not any(rule.child(name) is not None for name in _ACTIONS):
        raise S3Error("InvalidRequest", "A rule needs at least one action.")
    parsed = LifecycleRule(identifier, is_enabled, _parse_filter(rule))
    if (action := rule.child("Expiration")) is not None:
        parsed = _with_expiration(parsed, action)
    if (action := rule.child("NoncurrentVersionExpiration")) is not None:
        _check_children(action, "NoncurrentDays", "NewerNoncurrentVersions")
        kept = _number(action, "NewerNoncurrentVersions", 1, _KEPT_VERSIONS_MAX) or 0
        parsed = replace(parsed, noncurrent_days=_required_days(action, "NoncurrentDays"), kept_versions=kept)
    if (action := rule.child("AbortIncompleteMultipartUpload")) is not None:
        _check_children(action, "DaysAfterInitiation")
        parsed = replace(parsed, upload_days=_required_days(action, "DaysAfterInitiation"))
    _check_combination(parsed)
    return parsed


def _with_expiration(rule: LifecycleRule, action: Element) -> LifecycleRule:
    _check_children(action, "Days", "Date", "ExpiredObjectDeleteMarker")
    text = _text(action, "ExpiredObjectDeleteMarker")
    if text is not None and text.strip() not in _BOOLEANS:
        raise malformed("ExpiredObjectDeleteMarker is neither true nor false")
    removes_markers = None if text is None else _BOOLEANS[text.strip()]
    days, date = _number(action, "Days", 1, DAYS_MAX), _text(action, "Date")
    if not action.children or (days is not None) + (date is not None) + bool(removes_markers) > 1:
        raise malformed("an Expiration has one of Days, Date and ExpiredObjectDeleteMarker")
    midnight = None if date is None else _parse_date(date)
    return replace(rule, days=days or 0, date=midnight, removes_lone_markers=removes_markers)


def _parse_date(text: str) -> int:
    try:
        time = parse_time(text)
    except ValueError, OverflowError:
        raise malformed("a Date is not in the format of ISO 8601") from None
    if not 0 <= time <= TIME_MAX or time % DAY_SECONDS:
        raise S3Error("InvalidArgument", "A Date is a midnight in UTC, and not before 1970.")
    return int(time)


def _parse_filter(rule: Element) -> ObjectFilter:
    conditions = rule.child("Filter")
    if (conditions is None) == (rule.child("Prefix") is None):
        raise malformed("a Rule has either a Filter or a Prefix")
    if conditions is None:
        return ObjectFilter(FilterForm.PREFIX, _parse_prefix(rule))
    form = FilterForm.PLAIN
    if (inner := conditions.child("And")) is not None:
        _check_children(conditions, "And")
        form, conditions = FilterForm.AND, inner
    _check_children(conditions, *_CONDITIONS, repeatable="Tag")
    for tag in conditions.each("Tag"):
        _check_children(tag, "Key", "Value")
    larger_than = _number(conditions, "ObjectSizeGreaterThan", 0, _SIZE_MAX)
    smaller_than = _number(conditions, "ObjectSizeLessThan", 1, _SIZE_MAX)
    if larger_than is not None and smaller_than is not None and larger_than >= smaller_than:
        raise S3Error("InvalidRequest", "ObjectSizeGreaterThan must be less than ObjectSizeLessThan.")
    return ObjectFilter(form, _parse_prefix(conditions), parse_tags(conditions.each("Tag")), larger_than, smaller_than)


def _parse_prefix(parent: Element) -> str | None:
    if (prefix := _text(parent, "Prefix")) is not None and len(prefix.encode()) > PATH_SIZE_MAX:
        raise S3Error("InvalidArgument", f"A Prefix has {PATH_SIZE_MAX:,} bytes at most.")
    return prefix and read_name(prefix)


def _check_combination(rule: LifecycleRule) -> None:
    """Refuse an action that the rule's filter could never select anything for."""
    has_sizes = rule.filter.larger_than is not None or rule.filter.smaller_than is not None
    if rule.upload_days and (rule.filter.tags or has_sizes):
        raise S3Error("InvalidRequest", "AbortIncompleteMultipartUpload cannot be used with tags or sizes.")
    if rule.removes_lone_markers and (rule.filter.tags or has_sizes):
        raise S3Error("InvalidRequest", "ExpiredObjectDeleteMarker cannot be used with tags or sizes.")


def _check_children(parent: Element, *allowed: str, repeatable: str = "") -> None:
    counts = Counter(one.name for one in parent.children)
    is_repeated = any(count > 1 and name != repeatable for name, count in counts.items())
    if parent.text.strip() or is_repeated or not counts.keys() <= set(allowed):
        raise malformed(f"its {parent.name} may contain only {', '.join(allowed)}, and none of them twice")


def _text(parent: Element, name: str) -> str | None:
    if (child := parent.child(name)) is not None and child.children:
        raise malformed(f"its {name} may contain only text")
    return parent.get(name)


def _number(parent: Element, name: str, lowest: int, highest: int) -> int | None:
    if (text := _text(parent, name)) is None:
        return None
    if not lowest <= (number := parse_number(text.strip(), name)) <= highest:
        raise S3Error("InvalidArgument", f"{name} is a number from {lowest} to {highest:,}.")
    return number


def _required_days(action: Element, name: str) -> int:
    if (days := _number(action, name, 1, DAYS_MAX)) is None:
        raise malformed(f"its {action.name} has no {name}")
    return days


def show_rule(rule: LifecycleRule) -> str:
    """Return the XML of a rule, in the form in which its client has sent it."""
    date = None if rule.date is None else show_time(rule.date)
    actions = (
        fields(Days=rule.days or None, Date=date, ExpiredObjectDeleteMarker=rule.removes_lone_markers),
        fields(NoncurrentDays=rule.noncurrent_days or None, NewerNoncurrentVersions=rule.kept_versions or None),
        fields(DaysAfterInitiation=rule.upload_days or None),
    )
    return element(
        "Rule",
        fields(ID=rule.id),
        _show_filter(rule.filter),
        fields(Status="Enabled" if rule.is_enabled else "Disabled"),
        *(element(name, content) for name, content in zip(_ACTIONS, actions, strict=True) if content),
    )


def _show_filter(matched: ObjectFilter) -> str:
    conditions = "".join(
        (
            fields(Prefix=matched.prefix),
            *(element("Tag", fields(Key=key, Value=value)) for key, value in matched.tags),
            fields(ObjectSizeGreaterThan=matched.larger_than, ObjectSizeLessThan=matched.smaller_than),
        )
    )
    if matched.form is FilterForm.PREFIX:
        return conditions
    return element("Filter", element("And", conditions) if matched.form is FilterForm.AND else conditions)
