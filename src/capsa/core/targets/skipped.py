"""Build the message that lists the damaged or foreign files which were skipped on a target."""

from __future__ import annotations

from capsa.core.control.targets import TargetWork
from capsa.core.text.quantities import count_of, join


def describe_skipped(work: TargetWork, place: str) -> list[str]:
    """Return a sentence that names the files which a task has skipped in a place, or none if it has skipped none."""
    if not work.skipped_count:
        return []
    more = work.skipped_count - len(work.skipped)
    names = join([*work.skipped, *([f"{more:,} more"] if more else [])])
    files, verb = count_of(work.skipped_count, "file"), "is" if work.skipped_count == 1 else "are"
    return [f"{files} on {place} {verb} damaged, unreadable or not written by capsa: {names}."]
