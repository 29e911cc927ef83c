"""Requests that insist on what is stored now (RFC 9110, 13): an ETag is the id of a version, in quotes."""

from __future__ import annotations

from msgspec import Struct
from starlette.requests import Request

from capsa.errors import UsageError


class Conditions(Struct, frozen=True):
    """What `If-Match` and `If-None-Match` say; empty if they are not given."""

    match: frozenset[str]
    none_match: frozenset[str]

    def __bool__(self) -> bool:
        return bool(self.match or self.none_match)

    def hold(self, version: str | None) -> bool:
        """Whether the request may go on where a key holds this version, or None."""
        return (not self.match or _names(self.match, version)) and not _names(self.none_match, version)

    def is_same(self, version: str) -> bool:
        """Whether the sender has this version already."""
        return _names(self.none_match, version) and (not self.match or _names(self.match, version))


def conditions_of(request: Request) -> Conditions:
    """Return the conditions of a request."""
    return Conditions(_tags(request, "if-match"), _tags(request, "if-none-match"))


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


def _names(tags: frozenset[str], version: str | None) -> bool:
    return version is not None and ("*" in tags or etag(version) in tags)
