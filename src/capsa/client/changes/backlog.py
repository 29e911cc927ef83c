"""Let the few changed files of a batch wait for those of the next: a head costs pages, a short pack and round trips."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.client.scan.jobs import BATCH_BYTES, BATCH_FILES, Job, Planned

_SIZE_MAX: Final = BATCH_BYTES // 8
"""Beside so many bytes, the cost of a head does not count."""
WAIT_SECONDS: Final = 30.0
"""A long run that is always interrupted must get somewhere, and files change while they wait."""


class Backlog:
    """Files that are to be sent, and wait."""

    def __init__(self) -> None:
        self._waiting: list[Planned] = []
        self._since = 0.0

    def take_unless_fitting(self, files: Sequence[Planned]) -> list[Planned]:
        """Return the files that wait, if one batch cannot hold them and these."""
        return self._take() if len(self._waiting) + len(files) > BATCH_FILES else []

    def take_due(self, files: Sequence[Planned], following: Sequence[Job], now: float) -> list[Planned]:
        """Add files; return all that wait, or none if they can go with the `following` batch. `now` is in seconds."""
        self._since = self._since if self._waiting else now
        self._waiting += files
        jobs = [job for job, _ in self._waiting]
        size = sum(job.size if job.repeatable and job.size is not None else _SIZE_MAX for job in jobs)
        is_due = 2 * len(jobs) > BATCH_FILES or size >= _SIZE_MAX or now - self._since >= WAIT_SECONDS
        keys = {job.key for job in following}
        return self._take() if is_due or not keys or any(job.key in keys for job in jobs) else []

    def _take(self) -> list[Planned]:
        waiting, self._waiting = self._waiting, []
        return waiting
