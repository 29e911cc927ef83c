"""Requests that insist on what is stored now (RFC 9110, 13): an ETag is the id of a version, in quotes."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

from msgspec import Struct
from starlette.requests import Request

from capsa.api.results import File
from capsa.errors import UsageError
from capsa.faces.http.strictness import SAFE_METHODS

_TAG: Final = re.compile(r'\*|"[^"]*"')
_ONE_RANGE: Final = re.compile(r"bytes=\s*([0-9]{0,19})-([0-9]{0,19})\s*", re.ASCII | re.IGNORECASE)


class Conditions(Struct, frozen=True):
    """What `If-Match`, `If-None-Match`, `If-Unmodified-Since` and `If-Modified-Since` say; empty if not given.

    A date is left out where an ETag says the same more exactly (RFC 9110, 13.2.2).
    """

    match: frozenset[str] = frozenset()
    none_match: frozenset[str] = frozenset()
    unmodified_since: datetime | None = None
    modified_since: datetime | None = None

    def __bool__(self) -> bool:
        return bool(self.match or self.none_match or self.unmodified_since)

    def hold(self, file: File | None) -> bool:
        """Whether the request may go on where a key holds this file, or None."""
        version = None if file is None else file.version
        return self._is_meant(file) and not _names(self.none_match, version)

    def still_hold(self, seen: str | None, version: str | None) -> bool:
        """Whether conditions that held for the version `seen` do so for the one that is there now."""
        if self.unmodified_since is not None and version != seen:
            return False
        return (not self.match or _names(self.match, version)) and not _names(self.none_match, version)

    def is_same(self, file: File) -> bool:
        """Whether the sender has this file already."""
        unmodified = self.modified_since is not None and not _is_later(file, self.modified_since)
        return self._is_meant(file) and (unmodified or _names(self.none_match, file.version))

    def _is_meant(self, file: File | None) -> bool:
        if file is None:
            return not self.match
        if self.unmodified_since is not None:
            return not _is_later(file, self.unmodified_since)
        return not self.match or _names(self.match, file.version)


def conditions_of(request: Request) -> Conditions:
    """Return the conditions of a request; `UsageError` if it changes something, and one cannot be read."""
    changes = request.method not in SAFE_METHODS
    match, none_match = _tags(request, "if-match"), _tags(request, "if-none-match")
    if changes and not all(map(_TAG.fullmatch, none_match)):  # it would name no version, and so always hold
        raise UsageError("The header if-none-match has no ETag.", 'Write "ID" with its quotes, or *.')
    unmodified = _date(request, "if-unmodified-since")
    if changes and unmodified is None and "if-unmodified-since" in request.headers:
        raise UsageError("The header if-unmodified-since has no date.", "Write it like Last-Modified.")
    modified = None if changes or none_match else _date(request, "if-modified-since")
    return Conditions(match, none_match, None if match else unmodified, modified)


def etag(version: str) -> str:
    """Return the ETag of a version."""
    return f'"{version}"'


def _tags(request: Request, header: str) -> frozenset[str]:
    # Weak ones count, too: web servers in front make them of ours when they compress.
    given = request.headers.getlist(header)
    tags = frozenset(tag.strip().removeprefix("W/") for tag in ",".join(given).split(",") if tag.strip())
    if given and not tags:  # a script without the ETag that it was to insist on
        raise UsageError(f"The header {header} names no version.", "Give an ETag, or leave the header out.")
    return tags


def parse_date(text: str | None) -> datetime | None:
    """Return a date of HTTP; None if it is none."""
    try:
        date = parsedate_to_datetime(text or "")
    except (ValueError, OverflowError):
        return None
    return date if date.tzinfo is not None else date.replace(tzinfo=UTC)


def _date(request: Request, header: str) -> datetime | None:
    """Return the date in a header; None unless there is exactly one."""
    given = request.headers.getlist(header)
    return parse_date(given[0]) if len(given) == 1 else None


def _is_later(file: File, date: datetime) -> bool:
    return file.mtime.replace(microsecond=0) > date


def _names(tags: frozenset[str], version: str | None) -> bool:
    return version is not None and ("*" in tags or etag(version) in tags)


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
