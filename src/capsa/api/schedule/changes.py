"""Notice changes in folders, and `follow` them while a command runs.

A process of `watcher` waits for the system's events, and is replaced if it fails.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import aclosing, suppress
from pathlib import Path
from subprocess import DEVNULL
from typing import Final

from msgspec import Struct, to_builtins

from capsa.api.processes import end_process, start_python
from capsa.core.backup.settings import BackupSettings
from capsa.core.schedule import Pace
from capsa.errors import CapsaError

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


async def notice_changes(jobs: Sequence[BackupSettings], root: Path) -> AsyncGenerator[Notice, None]:
    """Yield a notice when a folder begins to be watched, changes, or cannot be watched; it never ends or fails.

    Changes in the data directory `root` do not count; on Linux, neither do those in other folders that a backup by
    these `jobs` skips. Changes can be missed: look at the folders now and then.
    """
    loop, pause_s = asyncio.get_running_loop(), _RETRY_S[0]
    order = json.dumps({"rules": to_builtins(jobs), "root": str(root)}).encode()
    slower: dict[int, str] = {}
    while True:
        began, why = loop.time(), "the process that watches it ended"
        try:
            async with aclosing(_reports(order, len(jobs))) as reports:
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
        for place in range(len(jobs)):
            if slower.get(place) != why:
                slower[place] = why
                yield Notice(place, why)
        pause_s = _RETRY_S[0] if loop.time() - began > _RETRY_S[1] else pause_s
        await asyncio.sleep(pause_s)
        pause_s = min(2 * pause_s, _RETRY_S[1])


async def _reports(order: bytes, count: int) -> AsyncGenerator[tuple[int, str, str], None]:
    """Start a watcher, and yield its reports until it ends; `TimeoutError` if it hangs."""
    loop = asyncio.get_running_loop()
    process = await start_python(order, "-m", "capsa.api.schedule.watcher", stderr=DEVNULL)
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


async def follow(
    jobs: Sequence[BackupSettings],
    root: Path,
    put: Callable[[float], Awaitable[bool]],
    fail: Callable[[CapsaError], None],
    slow: Callable[[str, str], None],
) -> None:
    """Call `put` whenever something may be new, until cancelled; `jobs` and `root` are as for `notice_changes`.

    It is given for how many seconds a file must not have changed to be read, and returns whether it left some out. What
    it raises is told to `fail`, and it is called again later. `slow` is called with a folder and the reason when its
    changes may go unnoticed, and with an empty reason when that is over.
    """
    loop, pace, changed = asyncio.get_running_loop(), Pace(), asyncio.Event()

    async def notice() -> None:
        nonlocal pace
        slower: dict[int, str] = {}
        async with aclosing(notice_changes(jobs, root)) as notices:
            async for one in notices:
                pace = pace.returned(loop.time()) if one.anew else pace.changed(loop.time())
                changed.set()
                if one.slower != slower.get(one.place, ""):
                    slower[one.place] = one.slower
                    slow(jobs[one.place].folder, one.slower)

    async with asyncio.TaskGroup() as group:
        group.create_task(notice())
        while True:
            began, pace = loop.time(), pace.begun()
            try:
                busy = await put(pace.quiet_s(began))
                pace = pace.ended(began, loop.time(), busy=busy)
            except CapsaError as error:
                fail(error)
                pace = pace.failed(loop.time())
            while loop.time() < (when := pace.next_look()):
                changed.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(when):
                        await changed.wait()
