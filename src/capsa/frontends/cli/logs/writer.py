"""Write the log, without what repeats itself, in a thread: no full disk or paused pipe may hold up the node."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from io import TextIOWrapper
from logging.handlers import RotatingFileHandler
from pathlib import Path
from queue import Empty, Full, Queue
from threading import Thread
from typing import Final, TextIO

from capsa.platform.privacy import give_to_folder_owner

_WAITING_MAX: Final = 10_000
"""Messages that wait to be written; more are left out, and counted."""
_LOOK_SECONDS: Final = 10.0
"""Between looks at what was left out, when no message comes."""
CLOSE_SECONDS: Final = 0.5
WINDOW_SECONDS: Final = 60.0
_ALIKE_MAX: Final = 20
"""Different messages of one kind that a window lets through, such as one on each member."""
_KINDS_MAX: Final = 1000


class LogWriter(logging.Handler):
    """Passes messages on to `outlets`, but not again and again the same."""

    def __init__(
        self,
        outlets: Sequence[logging.Handler],
        now: Callable[[], float] = time.monotonic,
        close_seconds: float = CLOSE_SECONDS,
    ) -> None:
        super().__init__(min(outlet.level for outlet in outlets))
        self._outlets = outlets
        self._now = now
        self._close_seconds = close_seconds
        self._repeats = Repeats()
        self._waiting = Queue[logging.LogRecord | None](_WAITING_MAX)
        self._lost = 0
        self._thread = Thread(target=self._work, name="capsa-log", daemon=True)
        self._thread.start()

    def emit(self, record: logging.LogRecord) -> None:
        """Have a message written."""
        try:
            self._waiting.put_nowait(record)
        except Full:
            self._lost += 1

    def close(self) -> None:
        """Write what waits, for `close_seconds` at most, and end."""
        super().close()
        if self._thread.is_alive():
            try:
                self._waiting.put(None, timeout=self._close_seconds)
            except Full:
                return
            self._thread.join(self._close_seconds)

    def _work(self) -> None:
        ended = False
        while not ended:
            try:
                record = self._waiting.get(timeout=_LOOK_SECONDS)
            except Empty:
                pass
            else:
                ended = record is None
                if record is not None and self._repeats.is_new(_fitting(record), self._now()):
                    self._write(record)
            for summary in self._repeats.ended(float("inf") if ended else self._now()):
                self._write(summary)
            if self._lost:
                lost, self._lost = self._lost, 0
                text = "%d messages are missing here: the log could not be written fast enough"
                self._write(logging.LogRecord(__name__, logging.WARNING, __file__, 0, text, (lost,), None))
        for outlet in self._outlets:
            outlet.close()

    def _write(self, record: logging.LogRecord) -> None:
        for outlet in self._outlets:
            if record.levelno >= outlet.level:
                outlet.handle(record)


def _fitting(record: logging.LogRecord) -> logging.LogRecord:
    """Return a message that can be written, whatever a library passed to its logger."""
    try:
        record.getMessage()
    except Exception:  # noqa: BLE001 - arguments that do not fit the text, or cannot be shown: it is written alone
        record.args = ()
    return record


class StreamOutlet(logging.StreamHandler[TextIO]):
    """Writes to a stream; one that is closed or full does not end the node."""

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 (the standard library's name)
        """Go on without this message."""


class FileOutlet(RotatingFileHandler):
    """Writes to a file, and begins a new one at a size; on a full disk, messages are left out."""

    def _open(self) -> TextIOWrapper:
        """Open the log. A new log belongs to the owner of its folder, whose node could not start with root's log."""
        path = Path(self.baseFilename)
        with suppress(FileExistsError), path.open("xb") as created:
            give_to_folder_owner(created.fileno(), path.parent)
        return super()._open()

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 (the standard library's name)
        """Go on without this message."""


class Repeats:
    """Lets the same message through once a minute, and of one kind a few different ones. Times never jump."""

    def __init__(self) -> None:
        self._windows: dict[tuple[str, int, str], _Window] = {}

    def is_new(self, record: logging.LogRecord, now: float) -> bool:
        """Whether a message belongs into the log; others are counted."""
        kind = (record.name, record.levelno, str(record.msg))  # by level: many members must not hide a failed disk
        if kind not in self._windows and len(self._windows) >= _KINDS_MAX:
            kind = (record.name, record.levelno, "")
        window = self._windows.setdefault(kind, _Window(now))
        text = record.getMessage()
        if text in window.passed or len(window.passed) >= _ALIKE_MAX:
            window.left_out += 1
            window.last = record
            return False
        window.passed.add(text)
        return True

    def ended(self, now: float) -> list[logging.LogRecord]:
        """Return what to log of the windows that are over by now: how many messages each left out."""
        over = [kind for kind, window in self._windows.items() if now >= window.began + WINDOW_SECONDS]
        return [record for kind in over if (record := self._windows.pop(kind).summary()) is not None]


class _Window:
    def __init__(self, began: float) -> None:
        self.began = began
        self.passed: set[str] = set()
        self.left_out = 0
        self.last: logging.LogRecord | None = None

    def summary(self) -> logging.LogRecord | None:
        if self.last is None:
            return None
        text = f"{self.last.getMessage()} (left out {self.left_out:,} more like this within a minute)"
        facts = {**getattr(self.last, "facts", {}), "left_out": self.left_out}
        return logging.makeLogRecord({**self.last.__dict__, "msg": text, "args": (), "exc_info": None, "facts": facts})
