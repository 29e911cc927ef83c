"""Order the backups of a folder across replaced computers, and find the late ones.

The replacement of a lost computer continues from the newest backup that it knows. A later backup of the lost computer
may turn up afterwards, from a member that was offline or from another disk. The folder's history then has two branches.
Neither clocks nor Lamport times can show that, because the two computers never communicated.

Each folder therefore has a version vector: for each replaced computer, the Lamport time of the last run that the folder
continues. A run records the vector in its snapshot, so the next replacement inherits it. A backup is *late* if a
replaced computer made it after the time that the vector has for that computer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from typing import Protocol, TypeAlias

from capsa.core.ids import NodeId
from capsa.core.snapshots.runs import CONTINUED_MAX, RunMark, RunRecord

Vector: TypeAlias = Mapping[NodeId, int]
"""A folder's version vector: for each computer, the Lamport time of the last backup it builds on, or 0."""
Predecessors: TypeAlias = Callable[[NodeId], Set[NodeId]]
"""Returns the computers that a computer replaces, directly or not."""


class Backup(Protocol):
    """The interface of a snapshot for ordering backups: the computer that made it, and its backup run."""

    @property
    def maker(self) -> NodeId: ...

    @property
    def run(self) -> RunRecord | None: ...


def vector_of(marks: Iterable[RunMark]) -> dict[NodeId, int]:
    """Convert a folder's stored version vector to a dictionary from computers to Lamport times."""
    return {mark.device: mark.lamport for mark in marks}


def marks_of(vector: Vector) -> tuple[RunMark, ...]:
    """Convert a version vector to its stored form. If it is too long, the oldest entries are left out."""
    newest = sorted(vector, key=lambda device: (-vector[device], device))[:CONTINUED_MAX]
    return tuple(RunMark(device, vector[device]) for device in sorted(newest))


def merge(*vectors: Vector) -> dict[NodeId, int]:
    """Merge version vectors, by taking the highest Lamport time for each computer."""
    return {device: max(one.get(device, 0) for one in vectors) for vector in vectors for device in vector}


def last_runs(backups: Iterable[Backup], until: int | None = None) -> dict[NodeId, int]:
    """Return the Lamport time of each computer's last backup, ignoring any backups later than `until`."""
    vector: dict[NodeId, int] = {}
    for one in backups:
        if one.run and (until is None or one.run.lamport <= until):
            vector[one.maker] = max(vector.get(one.maker, 0), one.run.lamport)
    return vector


def run_order(backups: Iterable[Backup]) -> Callable[[Backup], tuple[int, int, int]]:
    """Return a sort key that orders snapshots as their backups ran, the oldest first, even if clocks were wrong.

    A replacement computer's backup comes after all backups of the computers that it replaces, even those with higher
    Lamport times. Snapshots that no backup made come first.
    """
    last = last_runs(backups)

    def key(backup: Backup) -> tuple[int, int, int]:
        if (run := backup.run) is None:
            return -1, 0, -1
        replaced = max((last.get(mark.device, 0) for mark in run.continues), default=0)
        return max(run.lamport, replaced), len(run.continues), run.lamport

    return key


def continued_by(backup: Backup, known: Sequence[Backup], predecessors: Predecessors) -> dict[NodeId, int]:
    """Return which backup of each computer a folder builds on, as a Lamport time, after restoring it from `backup`.

    `known` are all the folder's backups. The result is the folder's version vector.

    A run's record says nothing about the computers that its maker had not replaced at the time, and capsa 0.4.0
    recorded no vectors. The run is then assumed to continue the known runs that have lower Lamport times, except those
    of its maker's replacements.
    """
    assert backup.run is not None
    earlier = last_runs(known, backup.run.lamport)
    assumed = dict.fromkeys(predecessors(backup.maker), 0) | earlier
    assumed |= {one.maker: 0 for one in known if backup.maker in predecessors(one.maker)}
    return assumed | vector_of(backup.run.continues) | {backup.maker: backup.run.lamport}


def find_vector(
    computer: NodeId, backups: Sequence[Backup], predecessors: Predecessors, noted: Vector
) -> dict[NodeId, int]:
    """Return a folder's version vector: which backup of each replaced computer the folder builds on.

    `backups` are those that the computer and its predecessors made of the folder. `noted` is what the computer has
    recorded at its own restores, backups and acknowledgements. Where that says nothing, the newest backup decides.
    """
    newest = max(backups, key=run_order(backups), default=None)
    vector = {**(continued_by(newest, backups, predecessors) if newest else {}), **noted}
    return {device: vector.get(device, 0) for device in predecessors(computer)}


def find_late[B: Backup](backups: Sequence[B], vector: Vector) -> list[B]:
    """Return the replaced computers' backups that their replacement missed when it took over a folder, newest first.

    `vector` has, for each replaced computer, the Lamport time of the last backup that the folder builds on.
    """
    late = [one for one in backups if one.run and one.maker in vector and one.run.lamport > vector[one.maker]]
    return sorted(late, key=run_order(backups), reverse=True)
