"""End `up` in time, whatever its node waits for: a disk that hangs, a name that is looked up, a long read.

What was confirmed to anyone is on the disk, and what is written by half is found at the next start, as after a power
failure. So nothing is lost when the process ends at once.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from types import TracebackType
from typing import Final, Self

END_SECONDS: Final = 4.0
"""After which the process waits no longer: with the last lines of its log, it has ended within 5."""

_log = logging.getLogger("capsa")


class EndDeadline:
    """Within its context, calls `end` so many seconds after `begin`: in a thread, since the others may hang."""

    def __init__(self, end: Callable[[bool], None], seconds: float = END_SECONDS) -> None:
        """Prepare it. `end` ends the process, and is told whether the node is to start again."""
        self._end = end
        self._seconds = seconds
        self._timer: threading.Timer | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def begin(self, *, again: bool = False) -> None:
        """Count from now on: the node was asked to end. Of several calls, the first counts."""
        if self._timer is None:
            self._timer = threading.Timer(self._seconds, self._give_up, (again,))
            self._timer.daemon = True
            self._timer.start()

    def _give_up(self, again: bool) -> None:
        _log.warning("The node waited for its disk or its network for too long, and ended at once. Nothing is lost.")
        self._end(again)
