"""Coverage of rare events ("sometimes assertions"): each must occur at least once in a long series of seeds.

Many are recognised by the nodes' log messages.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum
from typing import Final

from capsa.testing.world.lying.lies import Lie


class RareEvent(StrEnum):
    """The rare events that a long series of seeds must reach, to show that the simulation exercises them."""

    TORN_TAIL = "a torn tail was cut"
    LAST_COPY = "a last copy was served"
    LIAR_CAUGHT = "a liar was caught"
    FORK_SEEN = "a fork was seen"
    NO_SPACE = "a disk was full"
    PUT_RESUMED = "a put was resumed"
    COMMAND_KILLED = "a command was killed at work"
    SHORT_PUT = "a put ended short of copies"
    ROT_FOUND = "damage was found"
    MENDED = "damage was mended"
    REFILLED = "a lost store was refilled"
    DISK_FAILED = "a node ended by its disk"
    CLOCK_DOUBTED = "a clock was not confirmed"
    COLLECTED = "blocks were discarded"
    RETAINED = "a retained file was not removed"
    REFUSED = "other bytes under a key were refused"
    RECOVERED = "an owner came back on a new device"
    REPAIRED = "copies of a lost node were made again"


_LOG_EVENTS: Final = {
    "segment %d: an incomplete tail of %d bytes was removed": RareEvent.TORN_TAIL,
    "node %s sent wrong bytes for a block: session ended": RareEvent.LIAR_CAUGHT,
    "two copies of a data directory have each changed its catalog: node %s of %s": RareEvent.FORK_SEEN,
    "scrubbing found %d damaged blocks": RareEvent.ROT_FOUND,
    "%d damaged blocks on this disk were repaired": RareEvent.MENDED,
    "garbage collection postponed: %s": RareEvent.CLOCK_DOUBTED,
    "%d unclaimed blocks were deleted": RareEvent.COLLECTED,
}
"""Messages of capsa's logs, as in the code, and the events that they show."""


class Coverage:
    """Counts the rare events of a run."""

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()

    def note(self, event: StrEnum) -> None:
        """Count an event."""
        self.counts[event] += 1

    def lie(self, lie: Lie) -> None:
        """Count one misbehaviour of a Byzantine node."""
        self.counts[f"lie: {lie}"] += 1


class _Listener(logging.Handler):
    def __init__(self, coverage: Coverage) -> None:
        super().__init__(logging.INFO)
        self._coverage = coverage

    def emit(self, record: logging.LogRecord) -> None:
        if (event := _LOG_EVENTS.get(str(record.msg))) is not None:
            self._coverage.note(event)


@contextmanager
def counting_log_events(coverage: Coverage) -> Iterator[None]:
    """Count the rare events that capsa's log messages reveal within this context, and suppress the log's output."""
    logger, listener = logging.getLogger("capsa"), _Listener(coverage)
    level, propagates = logger.level, logger.propagate
    logger.setLevel(logging.INFO)
    logger.propagate = False
    logger.addHandler(listener)
    try:
        yield
    finally:
        logger.removeHandler(listener)
        logger.setLevel(level)
        logger.propagate = propagates
