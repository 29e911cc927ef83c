"""A put of many files: what changed while it was read is read again, and what stands in the way makes room."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator
from functools import partial
from typing import Final, TypeAlias

from msgspec.structs import replace

from capsa.api.files.replacement import WayMaker
from capsa.api.files.sources import PutSources
from capsa.client.catalog.removal import Removed
from capsa.client.puts.changes import What
from capsa.client.puts.file_writer import Files
from capsa.client.puts.jobs import Job, Preview, Progress, PutOptions, Stored
from capsa.client.puts.origins import OriginNotes
from capsa.client.puts.sources import Source
from capsa.client.puts.walk import Skipped
from capsa.errors import ChangedError, RefusedError

AGAIN_MAX: Final = 1000
"""Files that are read again, at the end, since they changed while they were read. What is more has failed."""

Outcome: TypeAlias = Stored | Skipped | Removed
"""What became of a file, what is passed over, and a key that made way for files."""


class PutRun:
    """One put. Of folders by themselves it tells only what went wrong."""

    def __init__(
        self, sources: PutSources, put_options: PutOptions, *, begin: Callable[[str], None] = lambda key: None
    ) -> None:
        """Prepare it; `begin` is called with the key of each file that is read."""
        self._sources = sources
        self._options = put_options
        self._begin = begin
        self._aside: deque[Outcome] = deque()
        """What is to be told besides the files that are put."""
        self._begun: dict[str, tuple[float, Job]] = {}
        """Since when, by key; of those files alone that are neither done nor untouched."""
        self._again: list[Job] = []
        self._folders: set[str] = set()
        """Folders with files, of which only time and permissions are on their way."""
        self.origins = OriginNotes()

    async def put(self, files: Files, progress: Progress) -> AsyncIterator[Outcome]:
        """Store everything, telling of each file when it is durable and recorded; raises as `Files.put`."""
        way = self._way(files)
        async for found in self._put(files, self._jobs(), progress):
            while self._aside:
                yield self._aside.popleft()
            error = await way.left_of(found.key, found.error, of_folder=found.key in self._folders)
            if found.error is None or error is not None:  # else it is put again, in the place of what made way
                stored = found if error is found.error else replace(found, error=error)
                if self._is_told(stored) and not self._takes_again(stored):
                    yield stored
        while self._aside:
            yield self._aside.popleft()
        if again := way.keys:
            async for stored in self._put(files, self._jobs_of(again), progress):
                if self._is_told(stored) and not self._takes_again(stored):
                    yield stored
        if self._again:
            jobs = (self._watched(replace(job, size=None, fingerprint=None)) for job in self._again)
            async for stored in self._put(files, jobs, progress):
                yield stored

    async def _put(self, files: Files, jobs: Iterable[Job], progress: Progress) -> AsyncIterator[Stored]:
        """Store files, and have the home remember where they were found."""
        async for stored in files.put(map(self._expected, jobs), self._options, progress=progress):
            await self.origins.note(stored, files.journal)
            yield stored
        await self.origins.flush(files.journal)

    def _expected(self, job: Job) -> Job:
        self.origins.expect(job)
        return job

    async def preview(self, files: Files) -> AsyncIterator[Preview | Outcome]:
        """Report what `put` would do, without doing it."""
        way = self._way(files, dry_run=True)
        async for found in files.preview(self._jobs(), self._options):
            while self._aside:
                yield self._aside.popleft()
            error = await way.left_of(found.key, found.error, of_folder=found.key in self._folders)
            preview = found if error is found.error else replace(found, error=error, what=None if error else What.NEW)
            if self._is_told(preview):
                yield preview
        while self._aside:
            yield self._aside.popleft()

    def seconds(self, key: str) -> float:
        """Return how long ago a file was begun, of which the outcome is known now; 0 if it never was."""
        begun = self._begun.pop(key, None)
        return 0.0 if begun is None else round(time.monotonic() - begun[0], 3)

    def _way(self, files: Files, *, dry_run: bool = False) -> WayMaker:
        """Return what removes keys in the way of others; only files found in folders prove that they replaced them."""
        may_replace = self._sources.lies_in_folder if self._options.new_version else lambda _: False
        return WayMaker(files.remover, may_replace, self._aside.append, dry_run=dry_run)

    def _jobs(self) -> Iterator[Job]:
        """Yield the files that are found, and put everything else aside."""
        for found in self._sources.find():
            if not isinstance(found, Job):
                self._aside.append(found)
            elif found.folder_metadata:
                self._folders.add(found.key)
                yield found
            else:
                yield self._watched(found)

    def _jobs_of(self, keys: Collection[str]) -> Iterator[Job]:
        """Find the files of these keys again."""
        yield from (job for job in self._jobs() if job.key in keys)
        self._aside.clear()  # it was told the first time

    def _is_told(self, outcome: Stored | Preview) -> bool:
        """Whether people want to know of this: of a folder only why it failed, if its files do not say the same."""
        if outcome.key not in self._folders:
            return True
        self._folders.discard(outcome.key)
        return outcome.error is not None and not isinstance(outcome.error, RefusedError)

    def _takes_again(self, stored: Stored) -> bool:
        """Whether a file changed while it was read and is to be read once more, later."""
        changed = isinstance(stored.error, ChangedError) and stored.key in self._begun
        if not changed or len(self._again) >= AGAIN_MAX:
            return False
        self._again.append(self._begun[stored.key][1])
        return True

    def _watched(self, job: Job) -> Job:
        return replace(job, open=partial(self._open, job))

    def _open(self, job: Job) -> Source:
        self._begun.setdefault(job.key, (time.monotonic(), job))
        self._begin(job.key)
        return job.open()
