"""A program: write the place of each folder that changes to stdout, until stdin ends. It uses nothing of capsa.

The library blocks its whole process while it enters a large folder, and a disk that hangs blocks it for good.
"""

from __future__ import annotations

import json
import os
import sys
import threading
import time
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

_LOOK_MS = 60_000
_STEP_MS = 1000
_GATHER_MS = 2000


def watch_folder(make_events: Callable[..., Any], place: int, folder: str, ignored: tuple[str, ...]) -> None:
    """Watch one folder for ever, and tell of it when that begins; one that is not there is looked for every minute.

    Changes whose path begins with one of the `ignored`, without links on its way, do not count.
    """
    while True:
        try:
            before = _identity(folder)
            with make_events([str(Path(folder).resolve())], False, False, 0, True, True) as events:
                _tell(str(place))
                while _identity(folder) == before:  # else another disk is mounted there now
                    changes = events.watch(_GATHER_MS, _STEP_MS, _LOOK_MS, None)
                    if isinstance(changes, set) and any(not path.startswith(ignored) for _, path in changes):
                        _tell(str(place))
        except FileNotFoundError:
            time.sleep(_LOOK_MS / 1000)
        except OSError as error:
            _tell(f"{folder}: {error}")
            return


def _identity(folder: str) -> tuple[int, int]:
    found = Path(folder).stat()
    return found.st_dev, found.st_ino


def _tell(text: str) -> None:
    line = " ".join(text.split())
    os.write(1, f"{line}\n".encode(errors="replace"))  # in one piece: several threads write


def main() -> None:
    """Read the folders from stdin, and watch each."""
    order = json.loads(sys.stdin.readline())
    ignored = tuple(str(Path(folder).resolve()) + os.sep for folder in order["ignored"])
    try:  # what `watchfiles.watch` wraps, which does not say when it begins
        make_events = import_module("watchfiles._rust_notify").RustNotify
    except ImportError as error:
        _tell(str(error))
        return
    for place, folder in enumerate(order["folders"]):
        threading.Thread(target=watch_folder, args=(make_events, place, folder, ignored), daemon=True).start()
    sys.stdin.read()


if __name__ == "__main__":
    main()
