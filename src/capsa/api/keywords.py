"""Reject unknown keyword arguments of functions that take `**options`."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from capsa.errors import UsageError


def check_keywords(given: Iterable[str], known: Collection[str]) -> None:
    """Raise `UsageError` for an unknown option name. Ignoring a typo could silently disable a safeguard."""
    for name in given:
        if name not in known:
            hint = f"Its options are {', '.join(sorted(known))}." if known else "Leave it out."
            raise UsageError(f"This call has no option {name!r}.", hint)
