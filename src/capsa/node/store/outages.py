"""Go offline while the store's bucket is down, so that other nodes treat this one as any holder that is away.

They keep counting its copies for a while, and then make them elsewhere. If it stayed, its copies would count for ever.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from capsa.advice import advise
from capsa.errors import CapsaError
from capsa.net.pool import Pool

OFFLINE_AFTER_SECONDS: Final = 300.0
OFFLINE_HINT: Final = advise("This node went offline, so other computers seem off. To fetch from them: `capsa stop`.")
_LOOK_SECONDS: Final = 10.0

_log = logging.getLogger(__name__)


async def follow_outages(outage: Callable[[], CapsaError | None], pool: Pool) -> None:
    """Take the node offline once its bucket has been down for some minutes, and online again when it is back.

    `outage` returns the bucket's current error, or None. Runs until cancelled.
    """
    down_s = 0.0
    while True:
        await asyncio.sleep(_LOOK_SECONDS)
        if outage() is None:
            if pool.suspension:
                _log.warning("The bucket answers again: this node is back online.")
            down_s = 0.0
            pool.resume()
        elif (down_s := down_s + _LOOK_SECONDS) == OFFLINE_AFTER_SECONDS:
            _log.warning("This node goes offline until its bucket answers again.")
            pool.suspend("This node is offline until its bucket answers again.")
