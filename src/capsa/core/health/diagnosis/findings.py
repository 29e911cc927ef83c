"""Findings: what a check says, how bad it is, and what to do about it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum

from msgspec import Struct

from capsa.advice import Hint


class Level(StrEnum):
    """The severity of a finding, from good to bad."""

    OK = "ok"
    NOTE = "note"
    """Nothing is wrong, or it will pass; worth knowing."""
    WARNING = "warning"
    """Something is at risk, or works less well than it could."""
    ERROR = "error"
    """Something does not work, or files are in danger."""


_ORDER = list(Level)
_NETWORK_CHECKS = frozenset(("node", "port", "addresses", "capacity", "peers", "membership"))


class Finding(Struct, frozen=True):
    """The result of one health check: its severity, a message, and any advice on what to do."""

    name: str
    """The subject of the check, a word or two."""
    level: Level
    message: str
    advice: Hint = ""
    """What to do; empty if nothing."""
    details: Mapping[str, object] = {}
    """Additional fields for the JSON output."""

    @property
    def remedy(self) -> str:
        """The advice as a terminal shows it, which is the field `remedy` in JSON."""
        return str(self.advice)


def worst(findings: Iterable[Finding]) -> Level:
    """Return the worst level among these; `OK` if there are none."""
    return max((finding.level for finding in findings), key=_ORDER.index, default=Level.OK)


def without_network(findings: Iterable[Finding]) -> list[Finding]:
    """Leave out the findings that matter only in a network. Errors stay, because they decide the exit status."""
    return [one for one in findings if one.name not in _NETWORK_CHECKS or one.level is Level.ERROR]
