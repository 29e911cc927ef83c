"""Store folders again and again while a command runs: at once, after each change, and every hour."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing, suppress
from typing import Final

from capsa.api.keeping.noticing import notice_changes
from capsa.core.keeping import Pace
from capsa.errors import CapsaError

EVERY_S: Final = 3600.0


async def follow(
    folders: Sequence[str],
    ignored: Sequence[str],
    put: Callable[[float], Awaitable[bool]],
    fail: Callable[[CapsaError], None],
) -> None:
    """Call `put` whenever something may be new, until cancelled; changes below the `ignored` folders do not count.

    It is given for how many seconds a file must not have changed to be read, and returns whether it left some out. What
    it raises is told to `fail`, and it is called again later.
    """
    loop, pace, changed = asyncio.get_running_loop(), Pace(), asyncio.Event()

    async def notice() -> None:
        nonlocal pace
        try:
            async with aclosing(notice_changes(folders, ignored)) as changes:
                async for _ in changes:
                    pace = pace.changed(loop.time())
                    changed.set()
        except CapsaError as error:
            fail(error)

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
            at_latest = loop.time() + EVERY_S
            while loop.time() < (when := min(at_latest, math.inf if (due := pace.next_round()) is None else due)):
                changed.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(when):
                        await changed.wait()
