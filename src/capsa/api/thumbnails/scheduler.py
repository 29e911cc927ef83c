"""Update thumbnails in the background for the web UI, in a child process so that the node's memory use stays low."""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path
from typing import Final

import msgspec

from capsa.api.processes import end_process, read_result, start_python
from capsa.core.backup.history import Run
from capsa.errors import CapsaError
from capsa.suppression import log_suppressed

_DELAY_SECONDS: Final = 3.0
_PAUSE_SECONDS: Final = 10.0
"""The minimum pause between two thumbnail updates while new photos keep arriving."""
_SILENCE_SECONDS: Final = 1800.0
_log = logging.getLogger(__name__)


async def keep_thumbnails_updated(root: Path, due: asyncio.Event) -> None:
    """Update the thumbnails shortly after each time that the `due` event is set, until cancelled."""
    while True:
        await due.wait()
        await asyncio.sleep(_DELAY_SECONDS)
        due.clear()
        try:
            done = await _update(root)
        except (CapsaError, TimeoutError, msgspec.DecodeError) as error:
            log_suppressed(error, reason="A warning says that the thumbnails are not up to date.")
            done = Run(problem="their process failed")
        # The process reached its time limit, so more photos may be waiting.
        if done.changed:
            due.set()
        elif done.problem and not done.locked:
            _log.warning("thumbnails are not up to date: %s", done.problem)
        await asyncio.sleep(_PAUSE_SECONDS)


async def _update(root: Path) -> Run:
    process = await start_python(msgspec.json.encode(str(root)), "capsa.api.schedule.run", "thumbnails")
    try:
        return msgspec.json.decode(await read_result(process, _SILENCE_SECONDS), type=Run)
    finally:
        await end_process(process)
