"""Whether a node's disk works, crawls or hangs, and which nodes are passed over for that reason.

A node judges its own disk, so that a slow connection is never mistaken for a slow disk.
"""

from __future__ import annotations

from collections.abc import Mapping, Set
from enum import IntEnum

from capsa.core.ids import NodeId


class DiskState(IntEnum):
    """How promptly a node's disk completes durable writes. The values up to `HUNG` are sent to other nodes."""

    WORKING = 0
    SLOW = 1
    """The disk makes progress, but even the smallest durable write takes long."""
    HUNG = 2
    """The disk has completed nothing for several seconds."""
    SILENT = 3
    """Nothing is known about the disk, because its server has fallen silent (`capsa.core.peers.heartbeats`)."""


def judge_busy_disk(*, finished_jobs: int, seconds: float, slow_seconds: float, was_slow: bool) -> DiskState:
    """Judge a disk that has not completed a test write within `seconds`, by the other jobs that it has finished.

    A disk that works quickly through a long queue is busy, and not slow. `slow_seconds` is the duration from which a
    job counts as slow, and `was_slow` is the result of the previous test.
    """
    if not finished_jobs:
        return DiskState.HUNG
    # The first job may have begun long before, so only the others prove any speed.
    has_quick_job = (finished_jobs - 1) * slow_seconds > seconds
    return DiskState.WORKING if has_quick_job and not was_slow else DiskState.SLOW


def find_passed_over(states: Mapping[NodeId, DiskState], takers: Set[NodeId], *, is_for_write: bool) -> set[NodeId]:
    """Return the nodes that get no blocks now, given the nodes that could take them.

    A write that a command waits for passes over slow and hung disks. Background work passes over only hung disks, so a
    slow disk still gets its copies. Both pass over silent servers. A node is passed over only while a better one can
    take blocks, because a late copy is better than none.
    """
    for worst in (DiskState.WORKING, DiskState.SLOW) if is_for_write else (DiskState.SLOW,):
        worse = {node for node, state in states.items() if state > worst}
        if takers - worse:
            return worse
    return set()
