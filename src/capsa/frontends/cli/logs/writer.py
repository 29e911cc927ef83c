"""A log handler that suppresses repeated messages, and writes in a thread so that it never blocks the node."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from io import TextIOWrapper
from logging.handlers import RotatingFileHandler
from pathlib import Path
from queue import Empty, Full, Queue
from threading import Thread
from typing import Final, TextIO

from capsa.platform.files import open_file
from capsa.platform.privacy import give_to_folder_owner
from capsa.suppression import log_suppressed

_WAITING_MAX: Final = 10_000
"""The maximum number of queued log messages. Further messages are dropped and counted."""
_IDLE_CHECK_SECONDS: Final = 10.0
"""The interval at which an idle log writer checks whether a summary of suppressed messages is due."""
CLOSE_SECONDS: Final = 0.5
WINDOW_SECONDS: Final = 60.0
_ALIKE_MAX: Final = 20
"""The maximum number of different log messages with the same format string that are written per minute."""
_KINDS_MAX: Final = 1000


class LogWriter(logging.Handler):
    """A log handler that forwards records to other handlers in a background thread, and suppresses repetitions."""

    def __init__(
        self,
        outlets: Sequence[logging.Handler],
        now: Callable[[], float] = time.monotonic,
        close_seconds: float = CLOSE_SECONDS,
        *,
        keeps_repetitions: bool = False,
    ) -> None:
        super().__init__(min(outlet.level for outlet in outlets))
        self._outlets = outlets
        self._now = now
        self._close_seconds = close_seconds
        self._keeps_repetitions = keeps_repetitions
        self._repeats = RepeatLimiter()
        self._waiting = Queue[logging.LogRecord | None](_WAITING_MAX)
        self._lost = 0
        self._thread = Thread(target=self._work, name="capsa-log", daemon=True)
        self._thread.start()

    def emit(self, record: logging.LogRecord) -> None:
        """Queue a log record without blocking. If the queue is full, the record is dropped and counted."""
        try:
            self._waiting.put_nowait(record)
        except Full:
            self._lost += 1

    def close(self) -> None:
        """Write the queued records and stop the thread, waiting only briefly for that."""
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
                record = self._waiting.get(timeout=_IDLE_CHECK_SECONDS)
            except Empty:
                pass
            else:
                ended = record is None
                if record is not None and (
                    self._keeps_repetitions or self._repeats.is_new(_formattable(record), self._now())
                ):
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


def _formattable(record: logging.LogRecord) -> logging.LogRecord:
    """Return a log record that can be formatted: its arguments are discarded if they do not fit its format string."""
    try:
        record.getMessage()
    except Exception as error:  # noqa: BLE001 - formatting an argument can raise any error
        log_suppressed(error, reason="The message is logged without its arguments.")
        record.args = ()
    return record


class LogStreamHandler(logging.StreamHandler[TextIO]):
    """A log handler for a stream that ignores write errors, so that a closed or full stream does not stop the node."""

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 (the standard library's name)
        """Silently drop a log record that could not be written."""


class LogFileHandler(RotatingFileHandler):
    """A handler for a rotating log file. It drops messages that cannot be written, as on a full disk."""

    permissions = 0o666
    """The permissions of a new file, before the umask is applied."""

    def _open(self) -> TextIOWrapper:
        """Open the log file, and give a new file to its folder's owner.

        That user's node could not start if the log belonged to root.
        """
        path = Path(self.baseFilename)
        with suppress(FileExistsError), open(path, "xb", opener=partial(open_file, mode=self.permissions)) as created:
            give_to_folder_owner(created.fileno(), path.parent)
        return super()._open()

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 (the standard library's name)
        """Silently drop a log record that could not be written."""


class AccessLogHandler(LogFileHandler):
    """A handler for the access log, which other users must not read, because it has the names of stored files."""

    permissions = 0o640


class RepeatLimiter:
    """A rate limiter for log messages.

    Within a minute, it allows each message once, and a few different messages with the same format string. All times
    must come from a monotonic clock.
    """

    def __init__(self) -> None:
        self._windows: dict[tuple[str, int, str], _Window] = {}

    def is_new(self, record: logging.LogRecord, now: float) -> bool:
        """Whether a log record should be written. A repeated or excess record is only counted."""
        # Each level is limited separately, so that notices about many members cannot suppress a disk error.
        kind = (record.name, record.levelno, str(record.msg))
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
        """Close the expired rate-limit windows, and return log records that say how many messages were suppressed."""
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
