"""Run the owner's command when something is wrong for long, and when it is over."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Final

import msgspec

from capsa.api.health.verdict import assess
from capsa.api.home.connection import watch_node
from capsa.api.keystore.unlock import VARIABLE
from capsa.api.runtime import SystemClock
from capsa.api.schedule.status import read_troubles, write_troubles
from capsa.core.health.alarms import Alarm, Problem, judge, unheard
from capsa.core.health.verdict import Verdict
from capsa.core.text.times import rfc3339
from capsa.errors import CapsaError
from capsa.runtime import Lane, Workers

LOOK_S: Final = 300.0
COMMAND_S: Final = 60.0
"""How long the command may take."""
_log = logging.getLogger(__name__)


class Alarms:
    """Looks at a running node now and then, and tells its owner through a command."""

    def __init__(self, root: Path, command: Sequence[str], workers: Workers, *, command_s: float = COMMAND_S) -> None:
        """Prepare it; the command is ended after `command_s` seconds."""
        self._root = root
        self._command = command
        self._workers = workers
        self._command_s = command_s
        self._clock = SystemClock()
        self._troubles = read_troubles(root)

    async def run(self) -> None:
        """Look until cancelled. If a look fails, the node goes on, and the next one follows."""
        loop = asyncio.get_running_loop()
        before = loop.time()
        while True:
            try:
                async with watch_node(self._root) as connection:
                    verdict = (await assess(connection, None)).verdict
                now = loop.time()
                await self.look(verdict.problems, now - before, verdict)
                before = now
            except CapsaError as error:
                _log.info("the node did not say how it is: %s", error.message)
            except Exception:  # noqa: BLE001 - the files of others matter more
                _log.exception("problems could not be told")
            await asyncio.sleep(LOOK_S)

    async def look(self, seen: Mapping[Problem, str], passed_s: float, verdict: Verdict | None = None) -> None:
        """Note what is wrong, after the node ran for so many seconds, and run the command for what is to be told."""
        before = self._troubles
        self._troubles, alarms = judge(before, seen, self._clock.now(), passed_s)
        for alarm in alarms:  # one after the other, so that there is never more than one command
            if not await self._tell(alarm, verdict):
                trouble = self._troubles.get(alarm.problem) or before[alarm.problem]
                self._troubles[alarm.problem] = unheard(trouble, alarm)
        if alarms or self._troubles != before:
            await self._workers.run(Lane.DISK, write_troubles, self._root, dict(self._troubles))

    async def _tell(self, alarm: Alarm, verdict: Verdict | None) -> bool:
        """Run the command; return whether it succeeded."""
        facts = {
            "problem": alarm.problem.value,
            "event": alarm.event.value,
            "message": " ".join(alarm.message.split()),
            "since": rfc3339(alarm.since),
            "home": str(self._root),
        }
        if verdict is not None:
            facts |= {"safety": verdict.safety.value, "sentence": verdict.sentence, "advice": verdict.advice}
        inherited = {name: value for name, value in os.environ.items() if name != VARIABLE}
        environment = {**inherited, **{f"CAPSA_{name.upper()}": value for name, value in facts.items()}}
        try:
            process = await asyncio.create_subprocess_exec(
                *self._command, stdin=PIPE, stdout=DEVNULL, env=environment, start_new_session=True
            )
        except OSError as error:
            _log.warning("on_problem cannot be run: %s: %s", self._command[0], error.strerror)
            return False
        try:
            async with asyncio.timeout(self._command_s):
                await process.communicate(msgspec.json.encode(facts) + b"\n")
        except TimeoutError:
            _log.warning("on_problem took longer than %g seconds, and was ended", self._command_s)
            return False
        finally:
            # After success, what it started may go on: `mail` leaves the delivery to a process in the background.
            if process.returncode != 0:
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(process.pid, signal.SIGKILL)
            await process.wait()
        if process.returncode:
            _log.warning("on_problem failed with exit code %d", process.returncode)
        return not process.returncode
