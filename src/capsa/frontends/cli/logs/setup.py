"""Starting and stopping the node's logging, according to the settings and the environment."""

from __future__ import annotations

import logging
import os
import sys
from pathlib import Path
from typing import Final, TextIO

from capsa.api.home.settings import HomeSettings
from capsa.errors import UsageError, from_os_error
from capsa.frontends.cli.logs.formats import JournalFormat, JsonFormat, TextFormat
from capsa.frontends.cli.logs.writer import LogFileHandler, LogStreamHandler, LogWriter

LEVELS: Final = ("debug", "info", "warning", "error")
FILE_SIZE: Final = 10_000_000
FILES: Final = 5


def level_of_environment() -> str:
    """Return the log level in `CAPSA_LOG`, or an empty string if it is not set; raise `UsageError` if it is invalid."""
    level = os.environ.get("CAPSA_LOG", "").lower()
    if level and level not in LEVELS:
        raise UsageError(f"CAPSA_LOG cannot be {level!r}.", f"Choose one of {', '.join(LEVELS)}.")
    return level


def start_logging(settings: HomeSettings) -> None:
    """Start logging to stderr, and to the log file if one is configured.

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
        file = _open(Path(settings.log_file), settings)
        file.setFormatter(plain)
        file.setLevel(named or "INFO")
        outlets.append(file)
    root = logging.getLogger()
    writer = LogWriter(outlets)
    root.addHandler(writer)
    # Libraries' messages below the level warning are useful only for debugging.
    root.setLevel(logging.DEBUG if writer.level == logging.DEBUG else max(writer.level, logging.WARNING))
    logging.getLogger("capsa").setLevel(writer.level)


def end_logging() -> None:
    """Flush the queued log messages, and close the log."""
    root = logging.getLogger()
    for handler in [each for each in root.handlers if isinstance(each, LogWriter)]:
        root.removeHandler(handler)
        handler.close()
        logging.getLogger("capsa").setLevel(logging.NOTSET)


def _open(path: Path, settings: HomeSettings) -> LogFileHandler:
    size = FILE_SIZE if settings.log_size is None else settings.log_size
    files = FILES if settings.log_files is None else settings.log_files
    try:
        return LogFileHandler(path, maxBytes=size, backupCount=files - 1, encoding="utf-8", errors="backslashreplace")
    except OSError as error:
        raise from_os_error(error, f"The log {path} cannot be written", "Choose another with --log-file.") from None


def _is_journal(stream: TextIO) -> bool:
    """Whether a stream is connected to the systemd journal, according to `JOURNAL_STREAM` (systemd.exec(5))."""
    try:
        status = os.fstat(stream.fileno())
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"
