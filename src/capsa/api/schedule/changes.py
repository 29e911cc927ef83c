"""Notice changes in folders, through a process that waits for the system's events, and is replaced if it fails."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from pathlib import Path
from subprocess import DEVNULL
from typing import Final

from msgspec import Struct

from capsa.api.schedule.processes import end_process, start_python
from capsa.errors import CapsaError

_WATCHER: Final = Path(__file__).with_name("watcher.py")
_SILENCE_S: Final = 300.0
"""The watcher reports on each folder every minute: after this time, it hangs."""
_RETRY_S: Final = (2.0, 900.0)
"""The first and the longest pause before another watcher is started."""


class Notice(Struct, frozen=True):
    """The folder at this `place` may have changed. `slower` says why further changes may go unnoticed, if they may.

    It is watched `anew` if it was not before, as when its disk is back.
    """

    place: int
    slower: str = ""
    anew: bool = False


async def notice_changes(folders: Sequence[str], ignored: Sequence[str]) -> AsyncGenerator[Notice, None]:
    """Yield a notice when a folder begins to be watched, changes, or cannot be watched; it never ends or fails.

    Changes below the `ignored` folders do not count. Others can be missed: look at the folders now and then.
    """
    loop, pause_s = asyncio.get_running_loop(), _RETRY_S[0]
    order = json.dumps({"folders": list(folders), "ignored": list(ignored)}).encode()
    slower: dict[int, str] = {}
    while True:
        began, why = loop.time(), "the process that watches it ended"
        try:
            async with aclosing(_reports(order, len(folders))) as reports:
                async for place, what, reason in reports:
                    if what != "alive" or reason != slower.get(place):
                        slower[place] = reason
                        yield Notice(place, reason, what == "began")
        except TimeoutError:
            why = "the process that watches it does not answer"
        except CapsaError as error:
            why = f"it cannot be watched ({error.message.rstrip('.')})"
        except (OSError, TypeError, ValueError):
            why = "the process that watches it failed"
        for place in range(len(folders)):
            if slower.get(place) != why:
                slower[place] = why
                yield Notice(place, why)
        pause_s = _RETRY_S[0] if loop.time() - began > _RETRY_S[1] else pause_s
        await asyncio.sleep(pause_s)
        pause_s = min(2 * pause_s, _RETRY_S[1])


async def _reports(order: bytes, count: int) -> AsyncGenerator[tuple[int, str, str], None]:
    """Start a watcher, and yield its reports until it ends; `TimeoutError` if it hangs."""
    loop = asyncio.get_running_loop()
    # By its path, so that it loads nothing of capsa: it stays as long as the node.
    process = await start_python(order, str(_WATCHER), stderr=DEVNULL)
    assert process.stdout is not None
    heard = dict.fromkeys(range(count), loop.time())
    try:
        while True:
            async with asyncio.timeout(_SILENCE_S):
                line = await process.stdout.readline()
            if not line:
                return
            if line.strip():
                place, what, reason = json.loads(line)
                heard[place] = loop.time()
                yield place, what, reason.encode(errors="replace").decode()
            else:
                for place in [place for place, when in heard.items() if loop.time() - when > _SILENCE_S]:
                    yield place, "alive", "its disk does not answer"
    finally:
        await end_process(process)
