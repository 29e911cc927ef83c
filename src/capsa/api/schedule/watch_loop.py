"""Store folders again and again while a command runs: at once, after each change, and at least every hour."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing, suppress

from capsa.api.schedule.changes import notice_changes
from capsa.core.schedule import Pace
from capsa.errors import CapsaError


async def follow(
    folders: Sequence[str],
    ignored: Sequence[str],
    put: Callable[[float], Awaitable[bool]],
    fail: Callable[[CapsaError], None],
    slow: Callable[[str, str], None],
) -> None:
    """Call `put` whenever something may be new, until cancelled; changes below the `ignored` folders do not count.

    It is given for how many seconds a file must not have changed to be read, and returns whether it left some out. What
    it raises is told to `fail`, and it is called again later. `slow` is called with a folder and the reason when its
    changes may go unnoticed, and with an empty reason when that is over.
    """
    loop, pace, changed = asyncio.get_running_loop(), Pace(), asyncio.Event()

    async def notice() -> None:
        nonlocal pace
        slower: dict[int, str] = {}
        async with aclosing(notice_changes(folders, ignored)) as notices:
            async for one in notices:
                pace = pace.returned(loop.time()) if one.anew else pace.changed(loop.time())
                changed.set()
                if one.slower != slower.get(one.place, ""):
                    slower[one.place] = one.slower
                    slow(folders[one.place], one.slower)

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
