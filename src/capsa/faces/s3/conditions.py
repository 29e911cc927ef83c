"""Requests that insist on the ETag, the time or the size of an object (RFC 9110, 13)."""

from __future__ import annotations

from collections.abc import Mapping

from capsa.api.view.objects import Condition
from capsa.core.catalog.entries import VersionEntry
from capsa.faces.http import conditions
from capsa.faces.s3.errors import S3Error
from capsa.faces.s3.messages import parse_number
from capsa.faces.s3.metadata import etag_of, modified_at


def is_unchanged(headers: Mapping[str, str], version: VersionEntry, prefix: str = "") -> bool:
    """Whether a reader has this version already; raises if it insists on another. Its headers begin with `prefix`."""
    match, none_match = headers.get(f"{prefix}if-match"), headers.get(f"{prefix}if-none-match")
    if match is not None:
        _insist(_names(match, version))
    elif (limit := parse_date(headers.get(f"{prefix}if-unmodified-since"))) is not None:
        _insist(modified_at(version) <= limit)
    if none_match is not None:
        return _names(none_match, version)
    since = parse_date(headers.get(f"{prefix}if-modified-since"))
    return since is not None and modified_at(version) <= since


def check_source(headers: Mapping[str, str], version: VersionEntry) -> None:
    """Raise unless the source of a copy is as the request insists."""
    _insist(not is_unchanged(headers, version, "x-amz-copy-source-"))


def write_condition(headers: Mapping[str, str]) -> Condition | None:
    """Return what a request insists on of the object that it overwrites."""
    given = {name: headers[name] for name in ("if-match", "if-none-match", "if-unmodified-since") if name in headers}

    def check(version: VersionEntry | None) -> None:
        if version is not None:
            _insist(not is_unchanged(given, version))
        elif "if-match" in given:
            raise S3Error("NoSuchKey", "There is no such object.")

    return check if given else None


def delete_condition(etag: str | None, modified: float | None, size: str | None) -> Condition | None:
    """Return what a request insists on of the object that it deletes."""
    wanted_size = None if size is None else parse_number(size, "The size")

    def check(version: VersionEntry | None) -> None:
        if version is not None:
            _insist(etag is None or _names(etag, version))
            _insist(wanted_size in (None, version.size) and (modified is None or int(modified) == modified_at(version)))

    return None if (etag, modified, size) == (None, None, None) else check


def parse_date(text: str | None) -> float | None:
    """Return the Unix time in a header; None if it has none."""
    return None if (date := conditions.parse_date(text)) is None else date.timestamp()


def _names(header: str, version: VersionEntry) -> bool:
    tags = {tag.strip().removeprefix("W/").strip('"') for tag in header.split(",")}
    return "*" in tags or etag_of(version).strip('"') in tags


def _insist(holds: bool) -> None:
    if not holds:
        raise S3Error("PreconditionFailed", "The object is not as this request expects.")
