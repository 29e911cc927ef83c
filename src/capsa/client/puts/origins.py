"""Note where the files of a put were found, so that a later one can tell what is no longer there."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from capsa.client.puts.jobs import Job, Stored
from capsa.client.puts.journal import Journal, Origin
from capsa.core.messages import LIST_MAX
from capsa.errors import NoSpaceError

UNSTORED_MAX: Final = 10_000
"""How many failed files are remembered."""


class OriginNotes:
    """Collects the origins of stored files, and has the home's journal remember them, many at a time."""

    def __init__(self) -> None:
        self._under_way: dict[str, Job] = {}
        self._new: list[Origin] = []
        self._unchanged: list[Origin] = []
        self.unstored: set[tuple[int, int]] = set()
        """Size and time of the files that could not be stored: another key may still hold what they are."""

    def expect(self, job: Job) -> None:
        """Note that a file is on its way."""
        if job.place and not job.folder_metadata:
            self._under_way[job.key] = job

    async def note(self, stored: Stored, journal: Journal) -> None:
        """Note what became of a file."""
        job = self._under_way.pop(stored.key, None)
        if job is None:
            return
        if stored.error is not None:
            if job.fingerprint is not None and len(self.unstored) < UNSTORED_MAX:
                self.unstored.add((job.fingerprint.size, job.fingerprint.mtime_ns))
            return
        origins = self._unchanged if stored.unchanged else self._new
        origins.append(Origin(job.key, stored.version, job.place))
        if len(origins) == LIST_MAX:
            await self.flush(journal)

    async def flush(self, journal: Journal) -> None:
        """Have the journal remember what it does not know yet; on a full disk, the next put does."""
        unchanged, new = self._unchanged, self._new
        self._unchanged, self._new = [], []
        known = await journal.came_from(unchanged)
        with suppress(NoSpaceError):
            await journal.note_origins(new)
            await journal.note_origins([origin for origin in unchanged if origin.key not in known])
