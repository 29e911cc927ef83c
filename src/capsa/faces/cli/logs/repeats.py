"""Leave out of the log what repeats itself, and count it. Times are seconds of a clock that never jumps."""

from __future__ import annotations

import logging
from typing import Final

WINDOW_SECONDS: Final = 60.0
_ALIKE_MAX: Final = 20
"""Different messages of one kind that a window lets through, such as one on each member."""
_KINDS_MAX: Final = 1000


class Repeats:
    """Lets the same message through once a minute, and of one kind a few different ones."""

    def __init__(self) -> None:
        self._windows: dict[tuple[str, int, str], _Window] = {}

    def is_new(self, record: logging.LogRecord, now: float) -> bool:
        """Whether a message belongs into the log; others are counted."""
        kind = (record.name, record.levelno, str(record.msg))  # by level: many members must not hide a failed disk
        if kind not in self._windows and len(self._windows) >= _KINDS_MAX:
            kind = (record.name, record.levelno, "")
        window = self._windows.setdefault(kind, _Window(now))
        text = record.getMessage()
        if text in window.told or len(window.told) >= _ALIKE_MAX:
            window.left_out += 1
            window.last = record
            return False
        window.told.add(text)
        return True

    def ended(self, now: float) -> list[logging.LogRecord]:
        """Return what to log of the windows that are over by now: how many messages each left out."""
        over = [kind for kind, window in self._windows.items() if now >= window.began + WINDOW_SECONDS]
        return [record for kind in over if (record := self._windows.pop(kind).summary()) is not None]


class _Window:
    def __init__(self, began: float) -> None:
        self.began = began
        self.told: set[str] = set()
        self.left_out = 0
        self.last: logging.LogRecord | None = None

    def summary(self) -> logging.LogRecord | None:
        if self.last is None:
            return None
        text = f"{self.last.getMessage()} (left out {self.left_out:,} more like this within a minute)"
        facts = {**getattr(self.last, "facts", {}), "left_out": self.left_out}
        return logging.makeLogRecord({**self.last.__dict__, "msg": text, "args": (), "exc_info": None, "facts": facts})
