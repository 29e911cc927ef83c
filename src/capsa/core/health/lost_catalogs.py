"""Report the catalogs of revoked computers that readers skip, because no member has all their pages.

The files that only such a catalog lists are in no count, so nothing else shows that they are missing.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.advice import advise
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.text.quantities import join

LOST_CATALOG: Final = "lost catalog"
"""The name of the health finding about a revoked computer's lost catalog."""
_REMEDY: Final = advise(
    "If a disk or a bucket has the missing backups, add it with `capsa target add DISK`, and run `capsa repair`. "
    "Otherwise accept the loss with `capsa acknowledge --lost-catalogs`.",
    web="If a disk or a bucket has the missing backups, add it under Backups. Otherwise acknowledge the loss.",
)


def describe_lost_catalogs(computers: Sequence[str]) -> str:
    """Return a warning that files of these revoked computers may be missing; empty if there are none."""
    if not computers:
        return ""
    computers = list(dict.fromkeys(computers))
    noun, catalog = ("computers", "their last catalogs") if computers[1:] else ("computer", "its last catalog")
    return f"Files from your revoked {noun} {join(computers)} may be missing: {catalog} cannot be found in full."


def check_lost_catalogs(computers: Sequence[str]) -> list[Finding]:
    """Return a finding if there are computers whose lost catalog the owner has not acknowledged."""
    if not computers:
        return []
    return [Finding(LOST_CATALOG, Level.WARNING, describe_lost_catalogs(computers), _REMEDY)]


def warn_of_lost_catalogs(computers: Sequence[str]) -> tuple[str, ...]:
    """Return the warning about lost catalogs, with its advice, as a note for a command's result; or nothing."""
    return tuple(f"{one.message} {one.remedy}" for one in check_lost_catalogs(computers))
