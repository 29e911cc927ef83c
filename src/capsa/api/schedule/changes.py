"""Watch folders for changes, and run an upload after each change.

A child process (`watcher`) receives the operating system's events, and is restarted if it fails.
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
from capsa.core.schedule import BackupTimers
from capsa.errors import CapsaError
from capsa.runtime import TaskGroup

_SILENCE_S: Final = 300.0
"""The seconds without a report after which the watcher counts as hung.

It normally reports on each folder every minute.
"""
_RETRY_S: Final = (2.0, 900.0)
"""The first and the longest pause before another watcher is started."""


class Notice(Struct, frozen=True):
    """A notification that a watched folder may have changed."""

    place: int
    """The folder's index in the list of watched backup jobs."""
    slower: str = ""
    """Why further changes may go unnoticed; empty if watching works normally."""
    anew: bool = False
    """Whether watching has just begun or resumed, for example because the folder's disk is back."""


async def notice_changes(jobs: Sequence[BackupSettings], root: Path) -> AsyncGenerator[Notice]:
    """Yield a notice whenever a folder starts being watched, changes or cannot be watched. This never ends or fails.

    Changes in the data directory (`root`) are ignored. On Linux, so are changes in folders that the backup excludes.
    Events can be missed, so the caller must also scan the folders periodically.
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
        except OSError, TypeError, ValueError:
            why = "the process that watches it failed"
        for place in range(len(jobs)):
            if slower.get(place) != why:
                slower[place] = why
                yield Notice(place, why)
        pause_s = _RETRY_S[0] if loop.time() - began > _RETRY_S[1] else pause_s
        await asyncio.sleep(pause_s)
        pause_s = min(2 * pause_s, _RETRY_S[1])


async def _reports(order: bytes, count: int) -> AsyncGenerator[tuple[int, str, str]]:
    """Start the process that watches `count` folders for changes, and yield its reports until it ends.

    `order` is the process's encoded input. A report has the folder's index, the event (`began`, `changed` or `alive`),
    and any reason why changes may go unnoticed. Raises `TimeoutError` if the process hangs.
    """
    loop = asyncio.get_running_loop()
    process = await start_python(order, "capsa.api.schedule.watcher", stderr=DEVNULL)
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
    """Watch folders, and call `put` whenever they may have changed, until cancelled.

    - `put` receives the number of seconds for which a file must be unchanged before it is read, and returns whether it
      skipped any files.
    - `fail` receives the errors of `put`, which is retried later.
    - `slow` receives a folder and a reason when its changes may go unnoticed, and an empty reason when watching works
      again.
    """
    loop, pace, changed = asyncio.get_running_loop(), BackupTimers(), asyncio.Event()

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

    async with TaskGroup() as group:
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
