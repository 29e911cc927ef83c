"""Starting and stopping the node's logging: as plain text, as JSON or for the systemd journal."""

from __future__ import annotations

import json
import logging
import os
import sys
import traceback
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, TextIO

from capsa.api.home.settings import HomeSettings
from capsa.errors import UsageError, from_os_error
from capsa.frontends.access_log import ACCESS_LOGGER
from capsa.frontends.cli.logs.writer import AccessLogHandler, LogFileHandler, LogStreamHandler, LogWriter
from capsa.frontends.cli.output import conceal, printable, safe_line

LEVELS: Final = ("debug", "info", "warning", "error")
FILE_SIZE: Final = 10_000_000
FILES: Final = 5
_PRIORITIES: Final = ((logging.ERROR, 3), (logging.WARNING, 4), (logging.INFO, 6))
"""Python's log levels, each with the corresponding priority of syslog(3)."""


def level_of_environment() -> str:
    """Return the log level in `CAPSA_LOG`, or an empty string if it is not set; raise `UsageError` if it is invalid."""
    level = os.environ.get("CAPSA_LOG", "").lower()
    if level and level not in LEVELS:
        raise UsageError(f"CAPSA_LOG cannot be {level!r}.", f"Choose one of {', '.join(LEVELS)}.")
    return level


def start_logging(settings: HomeSettings) -> None:
    """Start logging to stderr, and to the log file and the access log if they are configured.

    Unless `CAPSA_LOG` sets a level, the file and the systemd journal get the level info. Otherwise stderr gets only
    warnings and errors, because it may be a terminal or be sent by mail.
    """
    named = level_of_environment().upper()
    journal = _is_journal(sys.stderr)
    plain = JsonFormat() if settings.log == "json" else TextFormat()
    stream = LogStreamHandler(sys.stderr)
    stream.setFormatter(JournalFormat() if journal and settings.log != "json" else plain)
    stream.setLevel(named or ("INFO" if journal else "WARNING"))
    outlets: list[logging.Handler] = [stream]
    if settings.log_file:
        file = _open(LogFileHandler, Path(settings.log_file), settings, "Choose another with --log-file.")
        file.setFormatter(plain)
        file.setLevel(named or "INFO")
        outlets.append(file)
    if settings.access_log:
        _start_access_log(Path(settings.access_log), settings)
    root = logging.getLogger()
    writer = LogWriter(outlets)
    root.addHandler(writer)
    # Libraries' messages below the level warning are useful only for debugging.
    root.setLevel(logging.DEBUG if writer.level == logging.DEBUG else max(writer.level, logging.WARNING))
    logging.getLogger("capsa").setLevel(writer.level)


def end_logging() -> None:
    """Flush the queued log messages, and close the log."""
    for logger in (ACCESS_LOGGER, logging.getLogger()):
        for handler in [each for each in logger.handlers if isinstance(each, LogWriter)]:
            logger.removeHandler(handler)
            handler.close()
            logging.getLogger("capsa").setLevel(logging.NOTSET)


def _start_access_log(path: Path, settings: HomeSettings) -> None:
    if settings.log_file and path == Path(settings.log_file):
        raise UsageError("access_log and log_file are the same file.", "Give each its own file in capsa.toml.")
    file = _open(AccessLogHandler, path, settings, "Choose another access_log in capsa.toml.")
    file.setFormatter(AccessFormat())
    ACCESS_LOGGER.setLevel(logging.INFO)
    ACCESS_LOGGER.propagate = False
    ACCESS_LOGGER.addHandler(LogWriter([file], keeps_repetitions=True))


def _open(kind: type[LogFileHandler], path: Path, settings: HomeSettings, remedy: str) -> LogFileHandler:
    size = FILE_SIZE if settings.log_size is None else settings.log_size
    files = FILES if settings.log_files is None else settings.log_files
    try:
        return kind(path, maxBytes=size, backupCount=files - 1, encoding="utf-8", errors="backslashreplace")
    except OSError as error:
        raise from_os_error(error, f"The log {path} cannot be written", remedy) from None


def _is_journal(stream: TextIO) -> bool:
    """Whether a stream is connected to the systemd journal, according to `JOURNAL_STREAM` (systemd.exec(5))."""
    try:
        status = os.fstat(stream.fileno())
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


def facts_of(record: logging.LogRecord) -> dict[str, object]:
    """Return the structured fields that are attached to a log record."""
    return dict(getattr(record, "facts", {}))


def text_of(record: logging.LogRecord) -> str:
    """Return a log record's message on one line, with secrets redacted and control characters escaped.

    Escaping is needed because names in the message come from other members.
    """
    return safe_line(conceal(record.getMessage()))


def traceback_of(record: logging.LogRecord) -> str:
    """Return a log record's traceback with secrets redacted, or an empty string if the record has no exception."""
    if not record.exc_info:
        return ""
    return printable(conceal("".join(traceback.format_exception(*record.exc_info)).rstrip()))


class TextFormat(logging.Formatter):
    """Formats a log record as a line with time, level, logger and message, followed by any traceback."""

    def format(self, record: logging.LogRecord) -> str:
        line = f"{self.formatTime(record)} {record.levelname} {record.name}: {text_of(record)}"
        return "\n".join(filter(None, (line, traceback_of(record))))


class JournalFormat(logging.Formatter):
    """Formats log records for the systemd journal, with the priority prefix of sd-daemon(3) and without a time."""

    def format(self, record: logging.LogRecord) -> str:
        priority = next((number for level, number in _PRIORITIES if record.levelno >= level), 7)
        lines = (f"{record.name}: {text_of(record)}", *traceback_of(record).splitlines())
        return "\n".join(f"<{priority}>{line}" for line in lines)


class AccessFormat(logging.Formatter):
    """Passes on the lines of the access log. The log writer's own warning about missing lines becomes JSON too."""

    def format(self, record: logging.LogRecord) -> str:
        return record.getMessage() if record.name == ACCESS_LOGGER.name else JsonFormat().format(record)


class JsonFormat(logging.Formatter):
    """Formats a log record as one line of JSON.

    The fields are `at`, `level`, `logger`, `message` and `fields`, and `error` if there is a traceback.
    """

    def format(self, record: logging.LogRecord) -> str:
        document = {
            "at": datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z"),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": text_of(record),
            "fields": facts_of(record),
        }
        if record.exc_info:
            document["error"] = traceback_of(record)
        return json.dumps(document)
