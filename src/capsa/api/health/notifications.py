"""Show problems and events as desktop notifications, and trigger remote alerts.

The health checks for both run in separate processes.
"""

from __future__ import annotations

import asyncio
import logging
import os
from pathlib import Path
from subprocess import DEVNULL
from typing import Final

import msgspec

from capsa.api.health.alerts import Destinations
from capsa.api.home.settings import HomeSettings
from capsa.api.processes import end_process, read_result, start_python
from capsa.api.web.endpoint import was_opened_here
from capsa.core.health.alarms import Alarm, AlarmEvent
from capsa.platform.desktop import Urgency, find_notifier, notification_command
from capsa.platform.terminal import without_window

LOOK_S: Final = 900.0
_LENGTH_MAX: Final = 400
_SHOW_S: Final = 30.0
_log = logging.getLogger(__name__)


def notifier_of(root: Path, settings: HomeSettings) -> str | None:
    """Return the program that shows notifications, if they are wanted: by default, once `capsa web` was used."""
    is_wanted = was_opened_here(root) if settings.notify is None else settings.notify
    return find_notifier() if is_wanted else None


async def notify_if_wanted(root: Path, settings: HomeSettings) -> None:
    """Check the node's health and show problems on the desktop, if notifications are enabled."""
    if program := notifier_of(root, settings):
        await check_in_subprocess(root, program, LOOK_S)


async def alert_if_wanted(root: Path, settings: HomeSettings) -> None:
    """Check the node's health and report to the ntfy topic or the healthcheck URL, if either is configured."""
    if (to := Destinations.of(settings)).urls:
        await check_in_subprocess(root, to, LOOK_S)


async def show_event(root: Path, settings: HomeSettings, text: str) -> None:
    """Show an entry of the event log, if notifications are wanted. A failure is only logged."""
    try:
        if program := notifier_of(root, settings):
            command = notification_command(program, "capsa", text, Urgency.NORMAL)
            process = await asyncio.create_subprocess_exec(*command, stdin=DEVNULL, stdout=DEVNULL, **without_window())
            try:
                await asyncio.wait_for(process.wait(), _SHOW_S)
            finally:
                if process.returncode is None:
                    process.kill()
                    await process.wait()
    except OSError as error:
        # This includes `TimeoutError`, which is a subclass of `OSError`.
        _log.warning("no notification on the desktop: %r", error)


async def check_in_subprocess(root: Path, to: str | Destinations, passed_s: float) -> None:
    """Run one health check in a child process, which sends the alerts that are due.

    The check reads the catalog, so a separate process keeps an idle node's memory small. `to` is the desktop
    notification program, or the alert URLs. `passed_s` is the time since the last check.
    """
    order = msgspec.json.encode((os.fsencode(root), to, passed_s))
    process = await start_python(order, "capsa.api.health.alarms")
    try:
        await read_result(process, LOOK_S)
    finally:
        await end_process(process)


def notification(program: str, alarm: Alarm) -> list[str]:
    """Return the command that shows an alarm on the desktop. If possible, a problem stays until it is clicked."""
    is_over, text = alarm.event is AlarmEvent.OVER, " ".join(alarm.message.split())[:_LENGTH_MAX]
    title = "capsa: a problem is resolved" if is_over else "capsa: your files need attention"
    return notification_command(program, title, text, Urgency.LOW if is_over else Urgency.CRITICAL)
