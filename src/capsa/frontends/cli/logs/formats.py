"""Log formatters for plain text, JSON and the systemd journal."""

from __future__ import annotations

import json
import logging
import traceback
from datetime import UTC, datetime
from typing import Final

from capsa.frontends.cli.output import conceal, printable, safe_line

_PRIORITIES: Final = ((logging.ERROR, 3), (logging.WARNING, 4), (logging.INFO, 6))
"""Python's log levels, each with the corresponding priority of syslog(3)."""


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
