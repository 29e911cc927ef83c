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
    """What identifies the content that is stored now."""

    etag: str | None
    """With its quotes. A folder has none."""
    modified: int
    """In Unix seconds."""
    is_date_strong: bool = False
    """Whether no other content ever had this time under this name (RFC 9110, 8.8.2.2)."""
    may_go_back: bool = False
    """Whether clients that check only the date must notice an earlier time, as that of a restored version."""

    def is_named(self, tags: frozenset[str]) -> bool:
        """Whether a list of ETags means this content."""
        return "*" in tags or self.etag in tags

    def is_unmodified_since(self, date: int) -> bool:
        """Whether a client with this date has this content."""
        return self.is_date_strong and self.modified == date if self.may_go_back else self.modified <= date


class Conditions(Struct, frozen=True):
    """The four conditional headers; None for those that are missing, or that the RFC's precedence rules out."""

    match: frozenset[str] | None = None
    none_match: frozenset[str] | None = None
    unmodified_since: int | None = None
    modified_since: int | None = None

    @classmethod
    def parse(cls, headers: Mapping[str, str], *, reads: bool, prefix: str = "") -> Self:
        """Read headers whose names are in lower case and begin with `prefix`. Dates that are invalid are ignored."""
        match, none_match = (parse_tags(headers.get(prefix + name)) for name in ("if-match", "if-none-match"))
        return cls(
            match,
            none_match,
            parse_date(headers.get(f"{prefix}if-unmodified-since")) if match is None else None,
            parse_date(headers.get(f"{prefix}if-modified-since")) if reads and none_match is None else None,
        )

    def with_quotes(self) -> Self:
        """Return these with quotes around all ETags. Clients of S3 and WebDAV may leave them out."""
        return replace(self, match=_quoted(self.match), none_match=_quoted(self.none_match))

    def __bool__(self) -> bool:
        return self != _NONE

    def is_expected(self, current: Validators | None) -> bool:
        """Whether `If-Match` and `If-Unmodified-Since` hold; None stands for a name without content. Else 412."""
        if self.match is not None:
            return current is not None and current.is_named(self.match)
        return current is None or self.unmodified_since is None or current.modified <= self.unmodified_since

    def is_known(self, current: Validators | None) -> bool:
        """Whether the client says that it has this content already. Then a read gets 304, and a change 412."""
        if current is None:
            return False
        if self.none_match is not None:
            return current.is_named(self.none_match)
        return self.modified_since is not None and current.is_unmodified_since(self.modified_since)

    def allow_change(self, current: Validators | None) -> bool:
        """Whether a request that changes something may go on."""
        return self.is_expected(current) and not self.is_known(current)


_NONE: Final = Conditions()


def parse_tags(text: str | None) -> frozenset[str] | None:
    """Return the ETags in a header, as they are written.

    Weak ones count as strong, because web servers in front make them of ours when they compress.
    """
    if text is None:
        return None
    return frozenset(tag.strip().removeprefix("W/") for tag in text.split(",") if tag.strip())


def _quoted(tags: frozenset[str] | None) -> frozenset[str] | None:
    bare = (tag.strip('"') for tag in tags or ())
    return tags and frozenset(tag if tag == "*" else f'"{tag}"' for tag in bare)


def parse_date(text: str | None) -> int | None:
    """Return the Unix time of an HTTP date; None if it is none, or a list of several."""
    if not text or text.count(",") > 1:
        return None
    try:
        date = parsedate_to_datetime(text)
        return int((date if date.tzinfo is not None else date.replace(tzinfo=UTC)).timestamp())
    except (ValueError, OverflowError):
        return None


def wanted_range(headers: Mapping[str, str], current: Validators, size: int) -> range | None:
    """Return the bytes to send, as `parse_range` does. `If-Range` with other content means the whole file."""
    if (text := headers.get("range")) is None:
        return None
    if (known := headers.get("if-range")) not in (None, current.etag) and not (
        current.is_date_strong and parse_date(known) == current.modified
    ):
        return None
    return parse_range(text, size)


def parse_range(text: str, size: int) -> range | None:
    """Return the bytes that a `Range` asks for (RFC 9110, 14.2): empty if the file lacks them, None for all of it.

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
