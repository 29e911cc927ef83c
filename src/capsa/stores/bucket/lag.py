"""Wait for an eventually consistent service, such as a cloud drive.

Such a service may accept a write or a deletion, and show it only later. It may also answer "not found" for a moment
although it has the object. Two rules make it as dependable as a consistent bucket:

1. A change counts only once the service shows it. A change that is still hidden is like one whose request has failed:
   it may appear later, and nothing relies on it. So no process needs to know what an earlier one has left hidden.
2. An object that should exist counts as lost only once it has been missing for `ABSENCE_SECONDS`.

Neither rule makes anybody wait while the service gives the expected answers.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from capsa.runtime import loop_time
from capsa.stores.bucket.base import Bucket, BucketRefusedError

LAG_SECONDS_MAX: Final = 300.0
"""How long a writer waits for a change to show. After that, its work fails, and can be continued later."""
ABSENCE_SECONDS: Final = 30.0
"""For how long an object that should exist is asked for, before it counts as lost."""
CUT_TAIL_SIZE: Final = 64 * 1024
"""How many bytes at the end of an interrupted upload may be unreadable. rclone's crypt decrypts blocks of this size."""
_PAUSE_SECONDS_MIN: Final = 0.25
_PAUSE_SECONDS_MAX: Final = 15.0


def may_lag(bucket: Bucket) -> bool:
    """Whether a bucket is only eventually consistent. Such a bucket has the attribute `may_lag`.

    An interrupted `put` may also leave the beginning of the object there, under its final name. Its last
    `CUT_TAIL_SIZE` bytes may be unreadable.
    """
    return getattr(bucket, "may_lag", False)


async def poll[R](ask: Callable[[], Awaitable[R]], seconds: float) -> R:
    """Call `ask` with growing pauses until its result is truthy or `seconds` are over. Return the last result."""
    deadline, pause = loop_time() + seconds, _PAUSE_SECONDS_MIN
    while True:
        # The deadline is checked before the request, because a slow answer may describe an earlier moment.
        is_last = loop_time() >= deadline
        if (answer := await ask()) or is_last:
            return answer
        await asyncio.sleep(pause)
        pause = min(2 * pause, _PAUSE_SECONDS_MAX)


async def wait_until_shown(is_shown: Callable[[], Awaitable[bool]]) -> None:
    """Wait until a service shows a change; raises `BucketRefusedError` after `LAG_SECONDS_MAX`."""
    if not await poll(is_shown, LAG_SECONDS_MAX):
        raise BucketRefusedError(
            f"The target has accepted a change, but still does not show it after {LAG_SECONDS_MAX / 60:.0f} minutes.",
            "Its service may be overloaded. The next update continues where this one has stopped.",
        )
