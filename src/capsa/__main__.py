"""Where the command begins: `capsa`, and `python -m capsa`."""

from __future__ import annotations

import os
import resource
import signal
import sys
from contextlib import suppress
from types import FrameType

_INTERRUPTED = 130  # as `capsa.faces.cli.exits` has it, which is not there yet
_OPEN_FILES_MIN = 1024  # as `capsa.core.health.diagnosis.machine` has it


def main() -> int:
    """Run what was typed; the exit code."""
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:  # it may be ignored, as under nohup(1)
        signal.signal(signal.SIGINT, _interrupt)
    _allow_open_files()
    from capsa.faces.cli import main as run

    return run()


def _allow_open_files() -> None:
    """Raise a low limit of open files as far as is needed and allowed: macOS gives 256, to services too."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= soft < _OPEN_FILES_MIN:
        wanted = 4 * _OPEN_FILES_MIN
        with suppress(OSError, ValueError):  # `doctor` reports a limit that stays low
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted if hard < 0 else min(wanted, hard), hard))


def _interrupt(_: int, frame: FrameType | None) -> None:
    """Raise `KeyboardInterrupt`, as Python does; but end at once where a module is being read.

    Nothing is lost there, and a library written in C that was read by half crashes when it is read again, as it would
    be in order to tell of the interruption.
    """
    while frame is not None:
        if frame.f_code.co_filename.startswith("<frozen importlib"):
            try:
                os.write(2, b"capsa: Interrupted.\n")
            finally:
                os._exit(_INTERRUPTED)
        frame = frame.f_back
    raise KeyboardInterrupt


if __name__ == "__main__":
    sys.exit(main())
