"""Log a node's start, stop and notable events. `capsa.core.health.event_log` selects the events."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final, TypeAlias

from capsa.api.home.builds import this_build
from capsa.core.health.event_log import ID_SHOWN, Entry, EventLog, Observation
from capsa.core.ids import format_id
from capsa.core.text.quantities import show_seconds, show_size
from capsa.errors import CapsaError
from capsa.node.app import Ready
from capsa.runtime import start_task

LOOK_SECONDS: Final = 60.0
"""The interval between checks for events. The first check waits too, so that online peers can answer."""

_log = logging.getLogger("capsa")
_Observe: TypeAlias = Callable[[], Awaitable[Observation | None]]
_Show: TypeAlias = Callable[[str], Awaitable[None]]


@asynccontextmanager
async def log_lifecycle(look: _Observe, show: _Show | None = None) -> AsyncIterator[LifecycleLog]:
    """Log the start, events and stop of the node that runs inside this context.

    `look` is called once a minute to get the node's state. `show` receives the entries that are also desktop
    notifications, and must not raise.
    """
    life = LifecycleLog()
    logging_events = start_task(_log_events(look, show))
    try:
        yield life
    except asyncio.CancelledError as cancelled:
        life.why = f"{cancelled.args[0]}." if cancelled.args else "The program that ran the node stopped it."
        raise
    except CapsaError as error:
        life.why = error.message
        raise
    except BaseException as error:
        life.why = f"{type(error).__name__}."
        raise
    finally:
        logging_events.cancel()
        life.end()


class LifecycleLog:
    """Logs when a node starts, and why it stops. Nothing is logged for a node that fails to start."""

    def __init__(self) -> None:
        self._began: float | None = None
        self.why = ""

    def began(self, ready: Callable[[Ready], None], capacity: int | None) -> Callable[[Ready], None]:
        """Wrap a node's `ready` callback, so that the node's start is logged before the callback runs."""

        def begin(node: Ready) -> None:
            self._began = asyncio.get_running_loop().time()
            build, where = this_build(), f"listens on {', '.join(node.listen)}" if node.listen else "does not listen"
            keeps = f"up to {show_size(capacity)}" if capacity else "nothing"
            text = (
                f"capsa {build} started: node {format_id(node.node)[:ID_SHOWN]} {where}, and stores {keeps} for others."
            )
            _log_entry(
                Entry(text, {"version": str(build), "node": format_id(node.node), "listen": " ".join(node.listen)})
            )
            ready(node)

        return begin

    def asked(self, *, again: bool) -> None:
        """Record that the user has requested a stop, or a restart if `again` is set."""
        self.why = "'capsa restart' starts it again." if again else "'capsa stop' was called."

    def end(self) -> None:
        """Log that the node has stopped, with its uptime and the reason."""
        if self._began is not None:
            ran_s = asyncio.get_running_loop().time() - self._began
            _log_entry(Entry(f"The node stopped after {show_seconds(ran_s)}. {self.why}", {"seconds": round(ran_s)}))


async def _log_events(look: _Observe, show: _Show | None) -> None:
    """Poll the node's state once a minute, and log new events, until cancelled."""
    events = EventLog()
    while True:
        await asyncio.sleep(LOOK_SECONDS)
        try:
            seen = await look()
        except Exception as error:  # noqa: BLE001 - the cause, such as a failing disk, may be gone at the next poll
            _log.debug("could not read the node's status", exc_info=error)
            continue
        for entry in [] if seen is None else events.read(seen, asyncio.get_running_loop().time()):
            _log_entry(entry)
            if show and entry.for_desktop:
                await show(entry.text)


def _log_entry(entry: Entry) -> None:
    """Log an event's message, with its structured fields for log processors."""
    level = logging.WARNING if entry.urgent else logging.INFO
    _log.log(level, "%s", entry.text, extra={"facts": entry.facts})
