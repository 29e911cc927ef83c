"""Count what a task on a target has done so far."""

from __future__ import annotations

from msgspec import Struct

from capsa.core.control.targets import SKIPPED_MAX, Condition, TargetWork
from capsa.core.ids import BlockId, NodeId
from capsa.errors import CapsaError


class Progress(Struct):
    """The mutable counters and findings of a running task on a target. `TargetWork` reports and documents them."""

    copied: int = 0
    lacking: set[BlockId] = set()
    repaired: int = 0
    freed: int = 0
    is_collection_due: bool = False
    as_of: int = 0
    elsewhere: set[BlockId] = set()
    complete_as_of: int = 0
    may_lack_inherited: bool = False
    lacks_claims: bool = False
    awaited: list[NodeId] = []
    """The nodes that have yet to report which revoked computers' data they hold, so the target's update may lack it."""
    unasked: set[bytes] = set()
    """The nodes that may hold revoked computers' data which the backups recovered from the target lack.

    They had not reported that data yet when the backups were written.
    """
    lacks_quorum: bool = False
    is_finished: bool = False
    """Whether the update of a backup target has copied all the data that it should."""
    was_ahead: bool = False
    """Whether the target had a backup that this computer did not know."""
    skipped: set[str] = set()
    """The paths of all skipped files; `TargetWork` has only the first ones."""
    may_lack_newer: bool = False
    unreadable: int = 0
    found_fault: Condition | None = None
    lacks_recovered: bool = False
    read_error: CapsaError | None = None
    """Why a check could neither read nor replace one of the target's objects. The update is finished all the same."""

    def report(self, *, is_done: bool) -> TargetWork:
        return TargetWork(
            is_done,
            self.copied,
            len(self.lacking),
            self.repaired,
            self.freed,
            self.is_collection_due,
            self.as_of,
            len(self.elsewhere),
            self.complete_as_of,
            self.may_lack_inherited,
            self.lacks_claims,
            tuple(sorted(self.skipped)[:SKIPPED_MAX]),
            len(self.skipped),
            self.may_lack_newer,
            self.unreadable,
            self.found_fault,
            self.lacks_recovered,
            self.lacks_quorum,
        )
