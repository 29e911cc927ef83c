"""A checker of what S3 clients have recorded: did every read return a value that the key could have had?

Each key is treated as a *regular register* (Lamport, "On Interprocess Communication", 1986). A read may return the
value of any write that began before the read ended, unless an acknowledged write came entirely between the two.
A write that failed, or that was sent more than once, has no known end: it may still take effect at any later time.

This module is pure. All times are seconds of one monotonic clock.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum, auto


class Outcome(Enum):
    """What a client knows about its write."""

    ACKNOWLEDGED = auto()
    """Its only request succeeded."""
    RETRIED = auto()
    """It succeeded, after an attempt that may still take effect."""
    FAILED = auto()
    """It did not succeed, but may still take effect."""


@dataclass(frozen=True)
class Write:
    """A PUT or a DELETE."""

    key: str
    value: str | None
    """The digest of the content, which no other write has; `None` for a deletion."""
    began: float
    ended: float
    outcome: Outcome = Outcome.ACKNOWLEDGED
    endpoint: str = ""

    @property
    def last_effect(self) -> float:
        """The latest time at which the write can have taken effect."""
        return self.ended if self.outcome is Outcome.ACKNOWLEDGED else math.inf


@dataclass(frozen=True)
class Read:
    """A GET or a HEAD that was answered, or what a listing says about one key."""

    key: str
    value: str | None
    """The digest of the content; `None` if there was no such object."""
    began: float
    ended: float
    final: bool = False
    """Whether it was made after all faults had ended, so that a write which it misses is lost."""
    endpoint: str = ""


@dataclass(frozen=True)
class Listing:
    """A complete listing of a prefix. It also says that all other keys with this prefix are absent."""

    prefix: str
    values: Mapping[str, str]
    began: float
    ended: float
    final: bool = False
    endpoint: str = ""


Operation = Write | Read | Listing


class Kind(StrEnum):
    """The ways in which a read can be wrong."""

    LOST_WRITE = "lost write"
    STALE_READ = "stale read"
    RETURNED_DELETION = "returned deletion"
    UNWRITTEN_VALUE = "unwritten value"


@dataclass(frozen=True)
class Violation:
    """A wrong read."""

    kind: Kind
    read: Read
    missed: Write | None = None
    """The acknowledged write that the read should have reflected."""


def find_violations(history: Sequence[Operation]) -> list[Violation]:
    """Return the wrong reads of a history that began with an empty bucket."""
    writes: dict[str, list[Write]] = defaultdict(list)
    for operation in history:
        if isinstance(operation, Write):
            writes[operation.key].append(operation)
    verdicts = (_check(read, writes.get(read.key, ())) for read in _reads(history, writes))
    return [violation for violation in verdicts if violation is not None]


def _reads(history: Sequence[Operation], written_keys: Iterable[str]) -> Iterator[Read]:
    for operation in history:
        if isinstance(operation, Read):
            yield operation
        elif isinstance(operation, Listing):
            covered = {key for key in written_keys if key.startswith(operation.prefix)}
            for key in sorted(covered | operation.values.keys()):
                value = operation.values.get(key)
                yield Read(key, value, operation.began, operation.ended, operation.final, operation.endpoint)


def _check(read: Read, writes: Sequence[Write]) -> Violation | None:
    """Check one read against all writes of its key."""
    initial_absence = Write(read.key, None, -math.inf, -math.inf)
    sources = [write for write in (initial_absence, *writes) if write.value == read.value and write.began <= read.ended]
    if not sources:
        return Violation(Kind.UNWRITTEN_VALUE, read)
    last_effect = max(source.last_effect for source in sources)
    between = [
        write
        for write in writes
        if write.outcome is not Outcome.FAILED and last_effect < write.began and write.ended < read.began
    ]
    if not between:
        return None
    missed = max(between, key=lambda write: write.began)
    if missed.value is None:
        return Violation(Kind.RETURNED_DELETION, read, missed)
    return Violation(Kind.LOST_WRITE if read.final else Kind.STALE_READ, read, missed)
