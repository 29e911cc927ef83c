"""Conditional S3 requests: preconditions on an object's ETag, time or size (RFC 9110, 13)."""

from __future__ import annotations

from collections.abc import Mapping

from capsa.api.view.objects import Condition
from capsa.core.catalog.entries import VersionEntry
from capsa.frontends.http.conditions import Conditions, Validators, parse_tags
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.messages import parse_number
from capsa.frontends.s3.metadata import etag_of, modified_at


def validators_of(version: VersionEntry) -> Validators:
    """Return an object's ETag and time for conditional requests. The time is that of the upload, so it is strong."""
    return Validators(etag_of(version), modified_at(version), is_date_strong=True)


def is_unchanged(headers: Mapping[str, str], version: VersionEntry, prefix: str = "") -> bool:
    """Whether a conditional read should get 304 Not Modified. Raises `PreconditionFailed` if a precondition fails.

    `prefix` precedes the names of the conditional headers, as in `x-amz-copy-source-if-match`.
    """
    if not (conditions := Conditions.parse(headers, reads=True, prefix=prefix).with_quotes()):
        return False
    _require(conditions.is_expected(current := validators_of(version)))
    return conditions.is_known(current)


def check_source(headers: Mapping[str, str], version: VersionEntry) -> None:
    """Raise `PreconditionFailed` unless the source of a copy meets the `x-amz-copy-source-if-*` headers."""
    _require(not is_unchanged(headers, version, "x-amz-copy-source-"))


def write_condition(headers: Mapping[str, str]) -> Condition | None:
    """Return a function that checks a write's preconditions on the existing object, or None if there are none."""
    conditions = Conditions.parse(headers, reads=False).with_quotes()

    def check(version: VersionEntry | None) -> None:
        if version is None and conditions.match is not None:
            raise S3Error("NoSuchKey", "There is no such object.")
        _require(conditions.allow_change(None if version is None else validators_of(version)))

    return check if conditions else None


def delete_condition(etag: str | None, modified: float | None, size: str | None) -> Condition | None:
    """Return a function that checks an object's ETag, time and size before it is deleted; None if none is required.

    As at AWS, an ETag requires that the object exists, whereas a time or a size does not.
    """
    wanted_size = None if size is None else parse_number(size, "The size")

    def check(version: VersionEntry | None) -> None:
        if version is None and etag is not None:
            raise S3Error("NoSuchKey", "There is no such object.")
        if version is not None:
            _require(Conditions(parse_tags(etag)).with_quotes().is_expected(validators_of(version)))
            _require(
                wanted_size in (None, version.size) and (modified is None or int(modified) == modified_at(version))
            )

    return None if (etag, modified, size) == (None, None, None) else check


def _require(holds: bool) -> None:
    if not holds:
        raise S3Error("PreconditionFailed", "The object is not as this request expects.")
