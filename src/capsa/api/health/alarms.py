"""Run the owner's command, show a notification or send an alert when a problem lasts, and when it is over."""

from __future__ import annotations

import asyncio
import logging
import os
import sys
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Final

import msgspec

from capsa.api.backup.jobs.status import TROUBLES_FILE, read_troubles, write_troubles
from capsa.api.health.alerts import Destinations, deliver
from capsa.api.health.assessment import assess
from capsa.api.health.notifications import notification
from capsa.api.home.connection import connect_running_node
from capsa.api.home.folder import DataDirectory
from capsa.api.keystore.unlock import VARIABLE
from capsa.api.runtime import SystemClock, ThreadWorkers
from capsa.core.health.alarms import RETRY_S, Alarm, Problem, after_failed_alert, judge, with_unknown
from capsa.core.health.alerts import PING, Alert, alert_of, is_all_well
from capsa.core.health.records import UNREADABLE_RECORD
from capsa.core.health.status import HealthStatus
from capsa.core.text.times import rfc3339
from capsa.errors import CapsaError, LostConnectionError, RefusedError
from capsa.platform.processes import kill_group, start_group
from capsa.runtime import Lane, Workers
from capsa.suppression import log_suppressed, printing_suppressed

LOOK_S: Final = 300.0
COMMAND_S: Final = 60.0
"""The time limit for the user's alert command, in seconds."""
_log = logging.getLogger(__name__)


class Alarms:
    """Checks a running node's health periodically, and runs the `on_problem` command to report problems."""

    _name = "on_problem"
    _file = TROUBLES_FILE
    _retry_s = RETRY_S

    def __init__(self, root: Path, command: Sequence[str], workers: Workers, *, command_s: float = COMMAND_S) -> None:
        """Load the saved state of earlier problems. `command_s` is the command's time limit in seconds."""
        self._root = root
        self._command = command
        self._workers = workers
        self._command_s = command_s
        self._clock = SystemClock()
        self._troubles = read_troubles(root, self._file)

    async def run(self) -> None:
        """Check the node's health periodically until cancelled. A check that fails is only logged."""
        loop = asyncio.get_running_loop()
        before = loop.time()
        while True:
            try:
                await self.ask_node((now := loop.time()) - before)
                before = now
            except CapsaError as error:
                _log.info("the node did not report its status: %s", error.message)
            except Exception as error:  # noqa: BLE001 - a bug here must not stop the node, which stores others' files
                _log.error("alerts could not be sent", exc_info=error)
            await asyncio.sleep(LOOK_S)

    async def ask_node(self, passed_s: float) -> None:
        """Get the node's health status, and send the alerts that are due.

        `passed_s` is the time since the last check.
        """
        async with connect_running_node(self._root) as connection:
            health_status = (await assess(connection, None)).health_status
        await self.look(self._problems_of(health_status), passed_s, health_status)

    def _problems_of(self, health_status: HealthStatus) -> Mapping[Problem, str]:
        return health_status.problems

    async def look(
        self, seen: Mapping[Problem, str], passed_s: float, health_status: HealthStatus | None = None
    ) -> None:
        """Record the current problems, and send the alerts that are due.

        `passed_s` is how many seconds the node has run since the last check.
        """
        before = self._troubles
        if health_status is not None and any(finding.name == UNREADABLE_RECORD for finding in health_status.findings):
            seen = with_unknown(before, seen)
        self._troubles, alarms = judge(before, seen, self._clock.now(), passed_s)
        # Alarms are sent sequentially, so that only one alert command runs at a time.
        for alarm in alarms:
            if not await self._send_alarm(alarm, health_status):
                trouble = self._troubles.get(alarm.problem) or before[alarm.problem]
                self._troubles[alarm.problem] = after_failed_alert(trouble, alarm, self._retry_s)
        if alarms or self._troubles != before:
            await self._workers.run(Lane.DISK, write_troubles, self._root, dict(self._troubles), self._file)

    def _command_line(self, alarm: Alarm) -> Sequence[str]:
        return self._command

    async def _send_alarm(self, alarm: Alarm, health_status: HealthStatus | None) -> bool:
        """Run the alert command with the details of an alarm, and return whether it succeeded."""
        facts = {
            "problem": alarm.problem.value,
            "event": alarm.event.value,
            "message": " ".join(alarm.message.split()),
            "since": rfc3339(alarm.since),
            "home": str(self._root),
        }
        if health_status is not None:
            facts |= {
                "safety": health_status.safety.value,
                "sentence": health_status.sentence,
                "advice": health_status.advice,
            }
        inherited = {name: value for name, value in os.environ.items() if name != VARIABLE}
        environment = {**inherited, **{f"CAPSA_{name.upper()}": value for name, value in facts.items()}}
        try:
            process = await start_group(*self._command_line(alarm), stdin=PIPE, stdout=DEVNULL, env=environment)
        except OSError as error:
            _log.warning("%s cannot be run: %s: %s", self._name, self._command[0], error.strerror)
            return False
        try:
            async with asyncio.timeout(self._command_s):
                await process.communicate(msgspec.json.encode(facts) + b"\n")
        except TimeoutError:
            _log.warning("%s took longer than %g seconds, and was stopped", self._name, self._command_s)
            return False
        finally:
            # After a success, the command's children may keep running, because `mail` delivers in the background.
            if process.returncode != 0:
                kill_group(process)
            await process.wait()
        if process.returncode:
            _log.warning("%s failed with exit code %d", self._name, process.returncode)
        return not process.returncode


class DesktopAlarms(Alarms):
    """Reports problems as desktop notifications, independently of the `on_problem` command."""

    _name = "the desktop's notification"
    _file = "notified.json"
    # A failure is retried every hour, because the screen may be locked at the same time of every day.
    _retry_s = 3600.0

    def _problems_of(self, health_status: HealthStatus) -> Mapping[Problem, str]:
        return health_status.web_problems

    def _command_line(self, alarm: Alarm) -> Sequence[str]:
        return notification(self._command[0], alarm)


class RemoteAlarms(Alarms):
    """Reports problems to an ntfy topic, independently of other alerts, and pings a healthcheck URL while healthy."""

    _file = "alerted.json"
    # A failure is retried at the next check, because a laptop is often offline only briefly.
    _retry_s = 0.0

    def __init__(self, root: Path, to: Destinations, workers: Workers) -> None:
        super().__init__(root, (), workers)
        self._to = to

    async def look(
        self, seen: Mapping[Problem, str], passed_s: float, health_status: HealthStatus | None = None
    ) -> None:
        await super().look(seen, passed_s, health_status)
        if health_status is not None and is_all_well(health_status, self._troubles):
            await self._send(PING)

    async def _send_alarm(self, alarm: Alarm, health_status: HealthStatus | None) -> bool:
        return await self._send(alert_of(alarm, DataDirectory.open(self._root).name))

    async def _send(self, alert: Alert) -> bool:
        # The alarm counts as undelivered, so that it is sent if a topic is configured later.
        if alert.service not in self._to.urls:
            return False
        if failure := await deliver(self._root, self._to, alert, self._workers):
            _log.warning("%s", failure)
        return not failure


def main() -> None:
    """Run one health check in a worker process, with the alert destination that the node sends on stdin."""
    path, to, passed_s = msgspec.json.decode(sys.stdin.buffer.readline(), type=tuple[bytes, str | Destinations, float])
    root = Path(os.fsdecode(path))
    with printing_suppressed(), closing(ThreadWorkers()) as workers:
        alarms = DesktopAlarms(root, [to], workers) if isinstance(to, str) else RemoteAlarms(root, to, workers)
        try:
            asyncio.run(alarms.ask_node(passed_s))
        except (RefusedError, LostConnectionError) as error:
            log_suppressed(error, reason="The node may have stopped since it started this process.")
        except CapsaError as error:
            _log.warning("no alerts can be sent, because the health check failed: %s", error.message)


if __name__ == "__main__":
    main()
