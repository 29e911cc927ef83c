"""The web UI's background jobs on backup targets. They can take hours, and continue if the browser is closed."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final, Literal, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.errors import BusyError, CapsaError
from capsa.runtime import TaskGroup

_log = logging.getLogger(__name__)
_JOBS_MAX: Final = 100

Action: TypeAlias = Literal["sync", "check", "remove", "import", "empty"]
Work: TypeAlias = Callable[[Callable[[int], None]], Awaitable[str]]
"""The body of a job: it takes a progress callback for copied bytes, and returns a message about the outcome."""


class TargetJob(Struct, frozen=True):
    """The state of a background job that updates, checks, removes or imports a backup target, or empties its bin."""

    target: str
    """The target's id; empty for an import."""
    action: Action
    state: Literal["running", "done", "failed"] = "running"
    copied: int = 0
    """The number of bytes that the job has copied so far."""
    outcome: str = ""
    """What was done, or why the job failed and what to do."""


class TargetJobs:
    """Runs background jobs on backup targets, and remembers the last job of each target and the last import."""

    def __init__(self, tasks: TaskGroup) -> None:
        self._tasks = tasks
        self._running: dict[str, asyncio.Task[None]] = {}
        self.jobs: dict[str, TargetJob] = {}

    def begin(self, target: str, action: Action, work: Work) -> TargetJob:
        """Start a job; `BusyError` while another one works on this target."""
        if target in self._running:
            raise BusyError("This target is busy." if target else "An import is running.", "Wait until it is done.")
        if len(self.jobs) >= _JOBS_MAX:
            self.jobs = {one: self.jobs[one] for one in self._running}
        self.jobs[target] = TargetJob(target, action)
        self._running[target] = self._tasks.create_task(self._do(target, work))
        return self.jobs[target]

    def close(self) -> None:
        """Cancel all jobs."""
        for task in self._running.values():
            task.cancel()

    async def _do(self, target: str, work: Work) -> None:
        def note(**changes: object) -> None:
            self.jobs[target] = replace(self.jobs[target], **changes)

        try:
            note(outcome=await work(lambda size: note(copied=self.jobs[target].copied + size)), state="done")
        except CapsaError as error:
            note(state="failed", outcome=(error.message + error.advice).web)
        except Exception as error:  # noqa: BLE001 - the web UI and the other targets go on
            _log.error("the work on a target failed", exc_info=error)
            note(state="failed", outcome="Something went wrong in the node. Its log says what.")
        finally:
            del self._running[target]
