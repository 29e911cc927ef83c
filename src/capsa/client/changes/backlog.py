"""Combine the few changed files of several batches into one commit.

Each commit costs new catalog pages, a partly filled pack and network round trips.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.client.scan.jobs import BATCH_BYTES, BATCH_FILES, Job, Planned

_SIZE_MAX: Final = BATCH_BYTES // 8
"""The total size in bytes at which queued changed files are uploaded without waiting for more.

At this size, the overhead of a catalog commit is negligible.
"""
WAIT_SECONDS: Final = 30.0
"""The longest time for which a backup holds changed files back, to upload them together with later files.

A backup that is interrupted repeatedly must make progress, and files may change while they wait.
"""


class Backlog:
    """Changed files that wait to be uploaded together with those of later batches."""

    def __init__(self) -> None:
        self._waiting: list[Planned] = []
        self._since = 0.0

    def take_unless_fitting(self, files: Sequence[Planned]) -> list[Planned]:
        """Remove and return the files that are queued for upload, if adding `files` would overfill one batch."""
        return self._take() if len(self._waiting) + len(files) > BATCH_FILES else []

    def take_due(self, files: Sequence[Planned], following: Sequence[Job], now: float) -> list[Planned]:
        """Queue changed files for upload, and then remove and return all queued files if they should be sent now.

        The result is empty if they can wait to share a commit with the next batch, `following`. `now` is in seconds.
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
