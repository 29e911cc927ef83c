"""Check that a backup's source exists, and skip files that are still being written during `put --watch`."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Self

from msgspec.structs import asdict, replace

from capsa.api.files.sources import PutSources
from capsa.client.scan.jobs import Job
from capsa.client.scan.rereads import Rereads
from capsa.client.scan.walk import Found, Select, select_all
from capsa.core.text.quantities import count_of
from capsa.errors import UsageError, from_os_error
from capsa.runtime import Clock


def check_folder(folder: str, files: int = 0) -> None:
    """Raise an error if a backup's source is unreadable, or is an empty folder that used to have files.

    `files` is the number of files at the last backup.
    """
    if os.path.isfile(folder):
        return
    try:
        with os.scandir(folder) as found:
            is_empty = next(found, None) is None
    except OSError as error:
        hint = "Name a folder or a regular file." if isinstance(error, NotADirectoryError) else ""
        raise from_os_error(error, f"{folder} cannot be read", hint) from None
    if is_empty and files:
        raise UsageError(f"{folder} is empty, but had {count_of(files, 'file')}.", "Is its disk mounted?")


class SettledSources(PutSources, frozen=True, kw_only=True):
    """Upload sources that skip recently modified files, since those may still be being written.

    The sizes and times of the skipped files are recorded in `unstored`.
    """

    clock: Clock
    quiet_s: float
    """The number of seconds for which a file must be unchanged before it is uploaded."""
    busy: set[str]
    """The stored paths of the files that were skipped because they changed too recently."""

    @classmethod
    def of(cls, sources: PutSources, *, clock: Clock, quiet_s: float, rereads: bool) -> Self:
        """Wrap upload sources so that recently modified files are skipped.

        Files without a change time are judged by their size and modification time, unless `rereads` is set.
        """
        sources = replace(sources, unstored=set(), replaces=False, rereads=Rereads(lambda system: rereads))
        return cls(**asdict(sources), clock=clock, quiet_s=quiet_s, busy=set())

    def find(self, select: Select = select_all) -> Iterator[Found]:
        """Yield the files to upload, skipping those that changed too recently."""
        for found in PutSources.find(self, select):
            if isinstance(found, Job) and self._is_busy(found):
                self.busy.add(found.path)
                if found.fingerprint is not None:
                    self.unstored.add((found.fingerprint.size, found.fingerprint.mtime_ns))
            else:
                yield found

    def _is_busy(self, job: Job) -> bool:
        if job.folder_metadata or job.fingerprint is None:
            return False
        # A change time in the future is no evidence that the file is still being written.
        return 0 <= self.clock.now() - job.fingerprint.ctime_ns / 1e9 < self.quiet_s
