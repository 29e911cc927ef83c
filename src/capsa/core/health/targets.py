"""Say how far a computer's targets are, and judge them: an absent disk is normal until it is overdue."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Final

from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.targets import TargetLine
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import moment, tell_since

OVERDUE_DAYS: Final = 14
_NAMED_MAX: Final = 3


def is_overdue(line: TargetLine, now: float, days: int) -> bool:
    """Whether a target has not had everything for more than so many days."""
    return now - (line.updated or line.added) > days * 86400


def protecting(lines: Sequence[TargetLine], version: VersionEntry | None = None) -> list[TargetLine]:
    """Return the targets on other disks that were filled; given a `version`, those that were filled with it."""
    return [
        line for line in lines if line.updated and not line.shares_disk and (not version or has_version(line, version))
    ]


def has_version(line: TargetLine, version: VersionEntry) -> bool:
    """Whether a version was in the catalog that a target had when it last had everything."""
    return any(mark.device == version.dot.device and mark.sequence >= version.dot.sequence for mark in line.heads)


def unchecked_targets(lines: Sequence[TargetLine], snapshots: Collection[str] = ()) -> list[TargetLine]:
    """Return the targets that may have data which no computer has. While there are any, that data is not called lost.

    A target is ruled out if it is present and its update has failed, or if it is known to lack all these `snapshots`.
    """
    return [
        line
        for line in lines
        if not (line.is_present and line.failure) and not (snapshots and set(line.lacks).issuperset(snapshots))
    ]


def advise_check(unchecked: Sequence[TargetLine]) -> str:
    """Say how to find out whether the `unchecked_targets` have the missing data, and to get it back."""
    absent = [line.name for line in unchecked if not line.is_present and not line.address.is_bucket]
    return f"Plug in {join(absent)}, and run 'capsa verify'." if absent else "Run 'capsa verify'."


def advise_other_disk(lines: Sequence[TargetLine]) -> str:
    """Return advice on lost data if a target never had everything; else nothing.

    After a recovery from such a target, the rest is usually on a disk that this computer does not know yet.
    """
    if not (names := [line.name for line in lines if not line.updated]):
        return ""
    return f"A disk other than {join(names)} may have the missing data: run 'capsa recover --from DISK'."


def name_with_times(lines: Sequence[TargetLine], now: datetime) -> str:
    """Return `USB-1, as of Tuesday, and on NAS, as of 14:05`."""
    return ", and on ".join(f"{line.name}, as of {tell_since(now, moment(line.updated))}" for line in lines)


def describe_contents(*, lacks_snapshots: bool, may_lack_inherited: bool) -> str:
    """Say what an up-to-date target has. Every message takes these words from here, so that none promises more."""
    if may_lack_inherited:
        files = "all known files (another disk or an offline member may have more from your revoked computers)"
    else:
        files = "your files" if lacks_snapshots else "everything"
    return f"{files}, but not all earlier snapshots" if lacks_snapshots else files


def describe_target(line: TargetLine, lacks: Sequence[str], now: datetime) -> str:
    """Say how far a target is, given the ids of the snapshots that it `lacks`."""
    as_of = f"as of {tell_since(now, moment(line.updated))}"
    parts = [
        f"has {describe_contents(lacks_snapshots=False, may_lack_inherited=line.may_lack_inherited)}, {as_of}"
        if line.is_current and not lacks
        else f"has your files {as_of}"
        if line.updated
        else "no backup on it yet"
    ]
    if lacks:
        named = [one[:ID_SHOWN] for one in lacks[-_NAMED_MAX:]]
        earlier = [count_of(len(lacks) - _NAMED_MAX, "earlier one")] if len(lacks) > _NAMED_MAX else []
        parts.append(f"lacks {'snapshot' if len(lacks) == 1 else 'snapshots'} {join([*named, *earlier])}")
    elif line.updated and not line.is_current and not line.failure:
        parts.append("lacks the changes since")
    if line.is_busy:
        parts.append("being updated")
    elif not line.address.is_bucket and not line.shares_disk:
        parts.append(
            "not plugged in" if not line.is_present else "can be unplugged" if line.is_current else "plugged in"
        )
    return "; ".join(parts + ["on the same disk as your files"] * line.shares_disk)


def check_targets(lines: Sequence[TargetLine], now: datetime, days: int) -> list[Finding]:
    """Return a finding for each target whose last update failed, or that is overdue."""
    findings = []
    for line in lines:
        if line.failure:
            findings.append(Finding("target", Level.WARNING, line.failure, "Run 'capsa target sync' for advice."))
        elif is_overdue(line, now.timestamp(), days):
            since = tell_since(now, moment(line.updated or line.added))
            first = "Run" if line.is_present or line.address.is_bucket else "Plug it in, and run"
            remedy = f"{first} 'capsa target sync'. If it is permanently gone, run 'capsa target remove'."
            findings.append(
                Finding("target", Level.WARNING, f"{line.name} has not been updated since {since}.", remedy)
            )
    return findings
