"""Parse and evaluate the `If` header (RFC 4918, 10.4), by which a request names lock tokens and ETags.

The header holds if all conditions of any one of its lists do. A list is about the URL before it, or else the request's.
"""

from __future__ import annotations

import re
from collections.abc import Container
from typing import Final

from msgspec import Struct

from capsa.frontends.dav.requests import DavError

LISTS_MAX: Final = 1000
_CONDITION: Final = re.compile(r'\s*+(not\s*+)?(?:<([^<>]*+)>|\[\s*+(?:W/)?("[^"]*+"|[^\]"\s]++)\s*+\])', re.IGNORECASE)
_LIST: Final = re.compile(rf"[\s,]*+(?:<([^<>]*+)>\s*+)?\(((?:{_CONDITION.pattern})+)\s*+\)\s*+", re.IGNORECASE)


class Condition(Struct, frozen=True):
    """One condition of a WebDAV `If` header, which tests either a lock token or an ETag."""

    negated: bool
    """Whether the condition is preceded by `Not`."""
    token: str
    """The lock token that the resource must have; empty if the condition tests an ETag."""
    etag: str
    """The ETag that the resource must have; empty if the condition tests a lock token."""


class ConditionList(Struct, frozen=True):
    """A list of conditions in an `If` header, all of which must hold for one resource."""

    url: str | None
    """The URL of the resource to test, or None for the request's own URL."""
    conditions: tuple[Condition, ...]

    def holds(self, tokens: Container[str], etag: str | None) -> bool:
        """Whether all conditions hold for a resource with the given lock tokens and ETag."""
        return all((one.etag == etag if one.etag else one.token in tokens) != one.negated for one in self.conditions)


def parse_if(header: str) -> list[ConditionList]:
    """Parse a WebDAV `If` header.

    A malformed header gives a 400 error, since ignoring it could overwrite newer work.
    """
    lists: list[ConditionList] = []
    url, position = None, 0
    while position < len(header):
        if (found := _LIST.match(header, position)) is None or len(lists) == LISTS_MAX:
            raise DavError(400, f"The header If cannot be read, or has more than {LISTS_MAX:,} lists.")
        url, position = url if found[1] is None else found[1], found.end()
        parts = _CONDITION.findall(found[2])
        lists.append(ConditionList(url, tuple(Condition(bool(no), token, _quoted(etag)) for no, token, etag in parts)))
    return lists


def _quoted(etag: str) -> str:
    return etag if not etag or etag.startswith('"') else f'"{etag}"'
