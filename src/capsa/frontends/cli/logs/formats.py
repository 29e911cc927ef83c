"""How a message of the log is written: as text, as JSON, or for the journal of systemd."""

from __future__ import annotations

import json
import logging
import traceback
from datetime import UTC, datetime
from typing import Final

from capsa.frontends.cli.output import conceal, printable, safe_line

_PRIORITIES: Final = ((logging.ERROR, 3), (logging.WARNING, 4), (logging.INFO, 6))
"""Levels, and what syslog(3) calls them."""


def facts_of(record: logging.LogRecord) -> dict[str, object]:
    """Return what a message tells programs, besides its text."""
    return dict(getattr(record, "facts", {}))


def text_of(record: logging.LogRecord) -> str:
    """Return a message on one line, without secrets: names in it come from other people."""
    return safe_line(conceal(record.getMessage()))


def failure_of(record: logging.LogRecord) -> str:
    """Return where in the code an error arose, on several lines; empty without one."""
    if not record.exc_info:
        return ""
    return printable(conceal("".join(traceback.format_exception(*record.exc_info)).rstrip()))


class TextFormat(logging.Formatter):
    """A line with time, level and logger; what went wrong in the code follows on further lines."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the lines."""
        line = f"{self.formatTime(record)} {record.levelname} {record.name}: {text_of(record)}"
        return "\n".join(filter(None, (line, failure_of(record))))


class JournalFormat(logging.Formatter):
    """Lines with their priority in front, as sd-daemon(3) says. The journal has the time itself."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the lines."""
        priority = next((number for level, number in _PRIORITIES if record.levelno >= level), 7)
        lines = (f"{record.name}: {text_of(record)}", *failure_of(record).splitlines())
        return "\n".join(f"<{priority}>{line}" for line in lines)


class JsonFormat(logging.Formatter):
    """One JSON document a line: at, level, logger, message, fields, and error where the code failed."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the line."""
        document = {
            "at": datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z"),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": text_of(record),
            "fields": facts_of(record),
        }
        if record.exc_info:
            document["error"] = failure_of(record)
        return json.dumps(document)
