"""Evaluate conditional requests and ranges (RFC 9110, 13 and 14), for the HTTP API, S3 and WebDAV alike."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Final, Self

from msgspec import Struct
from msgspec.structs import replace

_ONE_RANGE: Final = re.compile(r"bytes=\s*([0-9]{0,19})-([0-9]{0,19})\s*", re.ASCII | re.IGNORECASE)


class Validators(Struct, frozen=True):
    """The current ETag and modification time of a resource, against which conditional headers are evaluated."""

    etag: str | None
    """The ETag, including its quotes; None for a folder."""
    modified: int
    """The modification time, in Unix seconds."""
    is_date_strong: bool = False
    """Whether the time is a strong validator: no other version of the resource ever had it (RFC 9110, 8.8.2.2)."""
    may_go_back: bool = False
    """Whether the time can decrease, as after a restore, so that `If-Modified-Since` must match exactly."""

    def is_named(self, tags: frozenset[str]) -> bool:
        """Whether a set of ETags from a conditional header contains the resource's ETag or `*`."""
        return "*" in tags or self.etag in tags

    def is_unmodified_since(self, date: int) -> bool:
        """Whether a client that sends this Unix time as `If-Modified-Since` already has the current content."""
        return self.is_date_strong and self.modified == date if self.may_go_back else self.modified <= date


class Conditions(Struct, frozen=True):
    """A request's parsed `If-Match`, `If-None-Match`, `If-Unmodified-Since` and `If-Modified-Since` headers.

    A field is None if its header is missing, or if the RFC's rules of precedence say to ignore it.
    """

    match: frozenset[str] | None = None
    none_match: frozenset[str] | None = None
    unmodified_since: int | None = None
    modified_since: int | None = None

    @classmethod
    def parse(cls, headers: Mapping[str, str], *, reads: bool, prefix: str = "") -> Self:
        """Parse the conditional headers of a request. Invalid dates are ignored.

        The headers' names must be in lower case, and begin with `prefix`. `If-Modified-Since` applies only if `reads`
        is true.
        """
        match, none_match = (parse_tags(headers.get(prefix + name)) for name in ("if-match", "if-none-match"))
        return cls(
            match,
            none_match,
            parse_date(headers.get(f"{prefix}if-unmodified-since")) if match is None else None,
            parse_date(headers.get(f"{prefix}if-modified-since")) if reads and none_match is None else None,
        )

    def with_quotes(self) -> Self:
        """Return a copy in which all ETags are quoted, since S3 and WebDAV clients may omit the quotes."""
        return replace(self, match=_quoted(self.match), none_match=_quoted(self.none_match))

    def __bool__(self) -> bool:
        return self != _NONE

    def is_expected(self, current: Validators | None) -> bool:
        """Whether `If-Match` and `If-Unmodified-Since` hold; if not, the status is 412.

        None means a missing resource.
        """
        if self.match is not None:
            return current is not None and current.is_named(self.match)
        return current is None or self.unmodified_since is None or current.modified <= self.unmodified_since

    def is_known(self, current: Validators | None) -> bool:
        """Whether `If-None-Match` or `If-Modified-Since` matches the resource.

        A read then gets 304, and a write 412.
        """
        if current is None:
            return False
        if self.none_match is not None:
            return current.is_named(self.none_match)
        return self.modified_since is not None and current.is_unmodified_since(self.modified_since)

    def allow_change(self, current: Validators | None) -> bool:
        """Whether all preconditions of a write hold for the resource, which is None if it does not exist."""
        return self.is_expected(current) and not self.is_known(current)


_NONE: Final = Conditions()


def parse_tags(text: str | None) -> frozenset[str] | None:
    """Parse a header's list of ETags, keeping their quotes; return None for a missing header.

    Weak ETags count as strong, because reverse proxies weaken capsa's ETags when they compress a response.
    """
    if text is None:
        return None
    return frozenset(tag.strip().removeprefix("W/") for tag in text.split(",") if tag.strip())


def _quoted(tags: frozenset[str] | None) -> frozenset[str] | None:
    bare = (tag.strip('"') for tag in tags or ())
    return tags and frozenset(tag if tag == "*" else f'"{tag}"' for tag in bare)


def parse_date(text: str | None) -> int | None:
    """Parse an HTTP date into Unix seconds; return None if it is missing, invalid or a list of dates."""
    if not text or text.count(",") > 1:
        return None
    try:
        date = parsedate_to_datetime(text)
        return int((date if date.tzinfo is not None else date.replace(tzinfo=UTC)).timestamp())
    except ValueError, OverflowError:
        return None


def wanted_range(headers: Mapping[str, str], current: Validators, size: int) -> range | None:
    """Return the byte range that `Range` requests: None for the whole file, or an empty range if it is unsatisfiable.

    The whole file is also sent if `If-Range` does not match the current content.
    """
    if (text := headers.get("range")) is None:
        return None
    if (known := headers.get("if-range")) not in (None, current.etag) and not (
        current.is_date_strong and parse_date(known) == current.modified
    ):
        return None
    return parse_range(text, size)


def parse_range(text: str, size: int) -> range | None:
    """Parse a `Range` header (RFC 9110, 14.2). None means the whole file, and an empty range is unsatisfiable.

    Several ranges are answered with the whole file, as allowed.
    """
    found = _ONE_RANGE.fullmatch(text)
    if found is None or not (found[1] or found[2]):
        return None
    if not found[1]:
        return range(max(size - int(found[2]), 0), size) if int(found[2]) else range(0)
    first, last = int(found[1]), int(found[2]) if found[2] else size - 1
    if found[2] and last < first:
        return None
    return range(first, min(last + 1, size)) if first < size else range(0)
