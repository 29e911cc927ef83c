"""Sources that are there; and, for `put --watch`, the files in them that are not being written just now."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Self

from msgspec.structs import asdict, replace

from capsa.api.files.sources import PutSources
from capsa.client.scan.jobs import Job
from capsa.client.scan.walk import Found, Select, select_all
from capsa.core.text.quantities import count_of
from capsa.errors import UsageError, from_os_error
from capsa.runtime import Clock


def check_folder(folder: str, files: int = 0) -> None:
    """Raise unless a path is a file, or a folder that can be listed and is not empty if it had `files` before."""
    if os.path.isfile(folder):  # noqa: PTH113 - it never raises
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
    """Sources without the files that changed within the last `quiet_s` seconds, whose keys are added to `busy`.

    Their sizes and times go into `unstored`.
    """

    clock: Clock
    quiet_s: float
    busy: set[str]

    @classmethod
    def of(cls, sources: PutSources, *, clock: Clock, quiet_s: float) -> Self:
        """Return the same sources without what changed lately."""
        return cls(**asdict(replace(sources, unstored=set(), replaces=False)), clock=clock, quiet_s=quiet_s, busy=set())

    def find(self, select: Select = select_all) -> Iterator[Found]:
        """Yield all files to put that have settled."""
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
        return 0 <= self.clock.now() - job.fingerprint.ctime_ns / 1e9 < self.quiet_s  # a time to come proves nothing
