"""Combine the few changed files of several batches into one commit.

Each commit costs new catalog pages, a partly filled pack and network round trips.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.client.scan.jobs import BATCH_BYTES, BATCH_FILES, Job, Planned

_SIZE_MAX: Final = BATCH_BYTES // 8
"""The total size in bytes at which waiting files are sent, because the overhead of a commit is then negligible."""
WAIT_SECONDS: Final = 30.0
"""The time after which waiting files are sent in any case.

A backup that is interrupted repeatedly must make progress, and files may change while they wait.
"""


class Backlog:
    """Changed files that wait to be uploaded together with those of later batches."""

    def __init__(self) -> None:
        self._waiting: list[Planned] = []
        self._since = 0.0

    def take_unless_fitting(self, files: Sequence[Planned]) -> list[Planned]:
        """Remove and return the waiting files if they do not fit into one batch together with `files`."""
        return self._take() if len(self._waiting) + len(files) > BATCH_FILES else []

    def take_due(self, files: Sequence[Planned], following: Sequence[Job], now: float) -> list[Planned]:
        """Add files to the backlog, and then remove and return all waiting files if they should be sent now.

        The result is empty if they can wait for the next batch, `following`. `now` is in seconds.
        """
        self._since = self._since if self._waiting else now
        self._waiting += files
        jobs = [job for job, _ in self._waiting]
        size = sum(job.size if job.repeatable and job.size is not None else _SIZE_MAX for job in jobs)
        is_due = 2 * len(jobs) > BATCH_FILES or size >= _SIZE_MAX or now - self._since >= WAIT_SECONDS
        paths = {job.path for job in following}
        return self._take() if is_due or not paths or any(job.path in paths for job in jobs) else []

    def _take(self) -> list[Planned]:
        waiting, self._waiting = self._waiting, []
        return waiting
