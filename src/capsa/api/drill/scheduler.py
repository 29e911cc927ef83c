"""Drill beside a running node whenever that is due."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path
from typing import Final

from capsa.api.drill.record import read_drills
from capsa.errors import CapsaError
from capsa.runtime import Clock

LOOK_S: Final = 900.0
_log = logging.getLogger(__name__)


async def drill_when_due(root: Path, clock: Clock, size: int, share: float, backing_up: Callable[[], bool]) -> None:
    """Make the tries of an `UnattendedDrill` until cancelled. If one fails, the node goes on."""
    while True:
        await asyncio.sleep(LOOK_S)  # first: a node that has just started has no sessions yet
        try:
            if read_drills(root).is_due(clock.now()):
                from capsa.api.drill.unattended import UnattendedDrill  # here, since an idle node is to be small
                from capsa.api.home.connection import watch_node

                async with watch_node(root) as connection:
                    await UnattendedDrill(connection, size, share, backing_up).try_once()
        except (CapsaError, OSError) as error:
            _log.debug("no drill now: %s", error)
        except Exception:  # noqa: BLE001 - the files of others matter more
            _log.exception("the drill could not be run")
