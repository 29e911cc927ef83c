"""Notice changes in folders, through a process that waits for the system's events."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator, Sequence
from pathlib import Path
from subprocess import DEVNULL
from typing import Final

from capsa.api.keeping.processes import end_process, start_python
from capsa.errors import CapsaError, LostConnectionError

_WATCHER: Final = Path(__file__).with_name("watcher.py")


async def notice_changes(folders: Sequence[str], ignored: Sequence[str]) -> AsyncGenerator[int, None]:
    """Yield the place of a folder when it begins to be watched, and whenever something in it changed.

    Changes below the `ignored` folders do not count. Others can be missed: look at the folders now and then. Raises
    `CapsaError` if the system gives no events.
    """
    order = json.dumps({"folders": list(folders), "ignored": list(ignored)}).encode()
    # By its path, so that it loads nothing of capsa: it stays as long as the node.
    process = await start_python(order, str(_WATCHER), stderr=DEVNULL)
    assert process.stdout is not None
    try:
        while line := await process.stdout.readline():
            if not line.strip().isdigit():
                raise CapsaError(f"Changes of folders cannot be noticed: {line.decode(errors='replace').strip()}")
            yield int(line)
        raise LostConnectionError("The process that notices changes of folders ended.")
    finally:
        await end_process(process)
