"""Health checks for the local computer: its disk, its clock, its resource limits and its software versions."""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median
from typing import Final

from msgspec import Struct

from capsa.advice import advise, at_terminal
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.space import SEE_USAGE
from capsa.core.store.free_space import Margin
from capsa.core.text.quantities import show_size

INODES_TIGHT_PERCENT: Final = 95
SKEW_SECONDS_NOTABLE: Final = 120.0
SKEW_SECONDS_MAX: Final = 3600.0
"""The clock difference from other nodes above which a node stops deleting data (docs/design/how-it-works.md)."""
EARLIEST_UNIX_SECONDS: Final = 1_767_225_600.0
"""The earliest plausible time, 2026-01-01. A clock that shows less was never set."""
LATEST_UNIX_SECONDS: Final = 4_102_444_800.0
"""The latest plausible time for this computer's clock, 2100-01-01."""
OPEN_FILES_MIN: Final = 1024
_RESTART: Final = advise("Run `capsa restart`.")
_BACK_SECONDS: Final = 300.0
NETWORK_FILE_SYSTEMS: Final = frozenset(
    ("nfs", "nfs4", "cifs", "smb3", "smbfs", "9p", "afs", "ceph", "glusterfs", "fuse.sshfs", "fuse.rclone", "davfs")
) | {"fuse.glusterfs", "fuse.gvfsd-fuse", "fuse.s3fs", "afpfs", "webdav"}


class DiskFacts(Struct, frozen=True):
    """The state of the data directory's file system. Sizes are in bytes, and `file_system` is empty if unknown."""

    free: int
    total: int
    read_only: bool = False
    inodes_free: int = 0
    inodes: int = 0
    """The total number of inodes; 0 if the file system does not count them."""
    file_system: str = ""


def check_disk(disk: DiskFacts) -> Finding:
    """Check that the data directory's disk is writable, has free space and inodes, and is not a network file system."""
    if disk.read_only:
        return Finding("disk", Level.ERROR, "The data directory's disk is read-only.", "Mount it for writing.")
    used = _percent(disk.total - disk.free, disk.total)
    kept = Margin.FULL.size_on(disk.total)
    if disk.total and disk.free <= kept:
        return Finding(
            "disk",
            Level.ERROR,
            f"The data directory's disk is {used} % full. "
            f"Nothing new is stored on it until more than {show_size(kept)} is free.",
            "Free some space on it." + SEE_USAGE,
        )
    if disk.inodes and _percent(disk.inodes - disk.inodes_free, disk.inodes) >= INODES_TIGHT_PERCENT:
        return Finding(
            "disk",
            Level.WARNING,
            "The data directory's disk is almost out of inodes, so it can hold only a few more files.",
            "Remove small files from it.",
        )
    if disk.total and disk.free <= Margin.TIGHT.size_on(disk.total):
        return Finding(
            "disk", Level.WARNING, f"The data directory's disk is {used} % full.", "Free some space on it." + SEE_USAGE
        )
    if disk.file_system in NETWORK_FILE_SYSTEMS:
        return Finding(
            "disk",
            Level.WARNING,
            f"The data directory is on a network file system ({disk.file_system}): locks and fsync may not work.",
            "Move the data directory to a disk of this computer.",
        )
    return Finding("disk", Level.OK, f"The data directory's disk is {used} % full.")


def check_versioning(*, versioned: bool) -> list[Finding]:
    """Give the lifecycle rule that a versioned bucket needs. It is a note, since capsa cannot see the rules."""
    note = Finding(
        "bucket",
        Level.NOTE,
        "The bucket is versioned: without a lifecycle rule, deleted objects are kept and billed for ever.",
        "Add a rule that expires only noncurrent versions: NoncurrentVersionExpiration after 1 day, with "
        "ExpiredObjectDeleteMarker. At Backblaze, choose 'Keep only the last version of the file'.",
    )
    return [note] if versioned else []


def check_capacity(*, capacity: int | None, used: int, disk: DiskFacts | None) -> Finding:
    """Check that the disk can hold the space that this node offers to other members, and report how much is used.

    `capacity` is None if it was never set. `disk` is None for a store in a bucket.
    """
    if capacity is None:
        return Finding(
            "capacity",
            Level.NOTE,
            "No space for others has been set yet.",
            at_terminal("The first `capsa up` offers half of the free space, or as much as --capacity says."),
        )
    if not capacity:
        return Finding(
            "capacity",
            Level.NOTE,
            "This node stores nothing for others.",
            at_terminal("To offer space, use `capsa up --capacity SIZE`."),
        )
    left = capacity - used
    if disk is not None and left > disk.free:
        return Finding(
            "capacity",
            Level.WARNING,
            "This node offers more space to others than the disk has free.",
            at_terminal("Free some space, or offer less with `capsa up --capacity SIZE`."),
        )
    if left * 20 < capacity:
        return Finding(
            "capacity",
            Level.NOTE,
            "Nearly all of the space for others is used.",
            at_terminal("Offer more with `capsa up --capacity SIZE`, if the disk has free space."),
        )
    return Finding("capacity", Level.OK, f"{_percent(used, capacity)} % of the space for others is used.")


def check_clock(now: float, *, newest_file: float = 0.0, ahead: Sequence[float] = ()) -> Finding:
    """Check the system clock against plausible years, the data directory's newest file, and the members' clocks.

    `ahead` has the seconds by which each member's clock is ahead of ours. Their median counts, so that a few wrong ones
    do not matter.
    """
    remedy = "Turn on automatic time (NTP) on this computer."
    if not EARLIEST_UNIX_SECONDS <= now < LATEST_UNIX_SECONDS:
        return Finding("clock", Level.ERROR, "The clock of this computer is wrong by years.", remedy)
    skew = median(ahead) if ahead else 0.0
    if abs(skew) >= SKEW_SECONDS_NOTABLE:
        where = "behind" if skew > 0 else "ahead of"
        far = abs(skew) >= SKEW_SECONDS_MAX
        return Finding(
            "clock",
            Level.ERROR if far else Level.WARNING,
            f"The clock of this computer is {_span(abs(skew))} {where} those of most other nodes.",
            remedy,
        )
    if newest_file - now > _BACK_SECONDS:
        return Finding(
            "clock",
            Level.WARNING,
            "The clock of this computer was set back, or is wrong: a file of this data directory was changed "
            f"{_span(newest_file - now)} in the future.",
            remedy,
        )
    if not ahead:
        return Finding("clock", Level.OK, "The clock of this computer seems right.")
    return Finding(
        "clock", Level.OK, f"The clock of this computer is within {_span(SKEW_SECONDS_NOTABLE)} of the others."
    )


def check_limits(open_files: int | None) -> Finding:
    """Check how many files and connections a process may have open; None for any number."""
    if open_files is not None and open_files < OPEN_FILES_MIN:
        return Finding(
            "limits",
            Level.WARNING,
            f"A process can have only {open_files} files and connections open.",
            f"Raise the hard limit ('ulimit -Hn' shows it) to {4 * OPEN_FILES_MIN}: only root can.",
        )
    return Finding("limits", Level.OK, "Enough files and connections can be open at once.")


def check_versions(*, capsa: str, python: str, sqlite: str) -> Finding:
    """Report the versions of capsa, Python and SQLite, for use in support requests."""
    return Finding("versions", Level.OK, f"capsa {capsa}, Python {python}, SQLite {sqlite}.")


def check_node_version(*, node: str, command: str) -> Finding:
    """Check that a node was restarted after an upgrade."""
    if node == command:
        return Finding("node version", Level.OK, "The node runs this version.")
    return Finding("node version", Level.NOTE, f"The node runs capsa {node}, and this command is {command}.", _RESTART)


def _percent(part: int, whole: int) -> int:
    return 100 * part // whole if whole > 0 else 0


def _span(seconds: float) -> str:
    if seconds < 5400:
        return f"{seconds / 60:.0f} min"
    return f"{seconds / 3600:.0f} h" if seconds < 2 * 86400 else f"{seconds / 86400:.0f} days"
