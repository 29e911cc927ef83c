"""Where the command begins: `capsa`, and `python -m capsa`."""

from __future__ import annotations

import gc
import os
import signal
import sys
from types import FrameType

_INTERRUPTED = 130  # as `capsa.frontends.cli.exits` has it, which is not there yet
_OPEN_FILES_MIN = 1024  # as `capsa.core.health.diagnosis.machine` has it
_OBJECTS_BETWEEN_COLLECTIONS = 50_000
"""With Python's 700, the garbage collector looks at the records of each batch of files many times."""


def main() -> int:
    """Run what was typed; the exit code."""
    gc.set_threshold(_OBJECTS_BETWEEN_COLLECTIONS)
    # numpy would start a busy thread on each core for linear algebra, which parity does not use. `putenv` leaves
    # `os.environ` as it is, so the user's hooks do not inherit this limit.
    os.putenv("OPENBLAS_NUM_THREADS", "1")
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:  # it may be ignored, as under nohup(1)
        signal.signal(signal.SIGINT, _interrupt)
    from capsa.platform.limits import allow_open_files

    allow_open_files(_OPEN_FILES_MIN, 4 * _OPEN_FILES_MIN)
    from capsa.frontends.cli import main as run

    try:
        return run()
    finally:
        gc.freeze()  # the interpreter would search all objects for cycles before it exits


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
