"""Object Lock in COMPLIANCE mode: it is capsa's retention, which the other members' nodes enforce."""

from __future__ import annotations

import math

from msgspec.structs import replace

from capsa.api.view.top_folders import change_rules
from capsa.core.catalog.labels import FolderRules, Versioning
from capsa.frontends.s3.documents import element, fields, malformed, parse_time, show_time
from capsa.frontends.s3.errors import S3Error, not_implemented
from capsa.frontends.s3.lookup import find_version
from capsa.frontends.s3.messages import Response, xml_response
from capsa.frontends.s3.metadata import MODE
from capsa.frontends.s3.operations import Call, Level, Operations

_DAYS_MAX = 36500

operations = Operations()


async def retention_of(call: Call) -> int:
    """Return until when a request wants its object retained, in Unix seconds; 0 if it does not say."""
    mode, until = (call.request.headers.get(f"x-amz-object-lock-{name}") for name in ("mode", "retain-until-date"))
    if mode is None and until is None:
        return 0
    if mode not in (MODE, "GOVERNANCE") or until is None:
        raise S3Error("InvalidArgument", f"A lock needs both the mode {MODE} and a date.")
    await _check_lockable(call)
    return _end_of(mode, until, call.view.now)


@operations.add("GetObjectLockConfiguration", "GET", Level.BUCKET, "object-lock")
async def get_configuration(call: Call) -> Response:
    if not (rules := await call.view.rules(call.request.bucket)).lockable:
        raise S3Error("ObjectLockConfigurationNotFoundError", "This bucket has no Object Lock.")
    default = element("DefaultRetention", fields(Mode=MODE, Days=rules.days or None, Years=rules.years or None))
    rule = element("Rule", default) if rules.retention else ""
    return xml_response("ObjectLockConfiguration", fields(ObjectLockEnabled="Enabled"), rule)


@operations.add("PutObjectLockConfiguration", "PUT", Level.BUCKET, "object-lock")
async def put_configuration(call: Call) -> Response:
    document, days, years = await call.document("ObjectLockConfiguration"), 0, 0
    if document.get("ObjectLockEnabled") != "Enabled":
        raise malformed("ObjectLockEnabled is not Enabled")
    if (rule := document.child("Rule")) is not None:
        default = rule.child("DefaultRetention")
        if default is None or (default.get("Days") is None) == (default.get("Years") is None):
            raise malformed("its rule needs either Days or Years")
        days, years = _period(default.get("Days"), _DAYS_MAX), _period(default.get("Years"), _DAYS_MAX // 365)
        _check_mode(default.get("Mode"))

    def change(rules: FolderRules) -> FolderRules:
        if rules.versioning is not Versioning.ENABLED:
            raise S3Error("InvalidBucketState", "Object Lock needs a bucket with versioning.")
        return replace(rules, lockable=True, days=days, years=years)

    await change_rules(call.view, call.request.bucket, change)
    return Response()


@operations.add("GetObjectRetention", "GET", Level.OBJECT, "retention", "versionId")
async def get_retention(call: Call) -> Response:
    version = await find_version(call, call.request.name, call.request.query.get("versionId"))
    # An existing retention is reported even without Object Lock, because `capsa put --retain` works in any folder.
    if not version.retain_until:
        await _check_lockable(call)
        raise S3Error("NoSuchObjectLockConfiguration", "This object is not retained.")
    return xml_response("Retention", fields(Mode=MODE, RetainUntilDate=show_time(version.retain_until)))


@operations.add("PutObjectRetention", "PUT", Level.OBJECT, "retention", "versionId")
async def put_retention(call: Call) -> Response:
    document = await call.document("Retention")
    await _check_lockable(call)
    version, now = await find_version(call, call.request.name, call.request.query.get("versionId")), call.view.now
    until = _end_of(document.get("Mode"), document.get("RetainUntilDate") or "", now) if document.children else 0
    if until < version.retain_until > now:
        raise S3Error("AccessDenied", "The retention of an object can only be made longer.")
    if until > version.retain_until:
        await call.view.retain(version, until)
    return Response()


async def _check_lockable(call: Call) -> None:
    if not (await call.view.rules(call.request.bucket)).lockable:
        raise S3Error("InvalidRequest", "This bucket has no Object Lock configuration.")


def _check_mode(mode: str | None) -> None:
    if mode == "GOVERNANCE":
        raise not_implemented(f"the mode GOVERNANCE, which no other computer could enforce; use {MODE}")
    if mode != MODE:
        raise malformed(f"its Mode is not {MODE}")


def _end_of(mode: str | None, text: str, now: float) -> int:
    _check_mode(mode)
    try:
        until = math.ceil(parse_time(text))
    except ValueError, OverflowError:
        raise S3Error("InvalidArgument", "The end of a retention is a time such as 2036-01-31T00:00:00Z.") from None
    if until <= now:
        raise S3Error("InvalidArgument", "The end of a retention must be in the future.")
    return until


def _period(text: str | None, most: int) -> int:
    if text is not None and not (text.isascii() and text.isdecimal() and len(text) < 9 and 0 < int(text) <= most):
        raise S3Error("InvalidRetentionPeriod", "A default retention lasts from one day to a hundred years.")
    return int(text or 0)
