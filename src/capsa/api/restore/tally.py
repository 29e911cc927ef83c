"""Count a restore's results, and suggest the newest readable backup if the chosen backup cannot be read in full."""

from __future__ import annotations

from collections.abc import Callable
from typing import Self, TypeAlias

from capsa.advice import at_terminal
from capsa.api.files.get import FetchedDetails
from capsa.api.home.connection import CommandContext
from capsa.api.restore.choice import describe_readable, find_readable
from capsa.api.restore.plan import RestorePlan
from capsa.api.results import FailedFile
from capsa.api.snapshots.listing import Snapshot
from capsa.api.targets.listing import warn_of_bad_sectors
from capsa.errors import CapsaError, IntegrityError, LostConnectionError, NotFoundError, UnreachableError

Report: TypeAlias = Callable[[FetchedDetails | FailedFile], None]
UNREADABLE = (IntegrityError, NotFoundError, UnreachableError)


class RestoreTally:
    """A context manager that counts restored and failed files in the restore's summary."""

    def __init__(self, connection: CommandContext, plan: RestorePlan, report: Report) -> None:
        self._connection = connection
        self._plan = plan
        self._done = plan.summary
        self._report = report
        self.unreadable = set[str]()
        """The stored paths of the files whose content could not be fetched."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        backup, done = self._plan.backup, self._done
        ended_unread = isinstance(error, UNREADABLE) and not isinstance(error, LostConnectionError)
        if ended_unread or (error is None and (self.unreadable or backup.is_truncated)):
            found = await find_readable(self._connection, done.key, backup.others, self.unreadable)
            done.readable = Snapshot.of(found) if found else None
        if isinstance(error, CapsaError) and done.readable:
            error.advice += describe_readable(done.key, done.readable)
        if backup.damage:
            self.fail(done.key, CapsaError(backup.damage, at_terminal("`capsa verify` names what is lost.")))
        if self._plan.filter.is_estimate and error is None and not done.failed:
            done.files = done.restored + done.unchanged
        if error is None:
            done.warnings = await warn_of_bad_sectors(self._connection)

    def add(self, file: FetchedDetails) -> None:
        """Count a file that was restored, or was there already."""
        self._done.restored += file.is_counted and not file.unchanged
        self._done.renamed += file.is_counted and file.renamed
        for what in file.lacking:
            self._done.lacking[what] = self._done.lacking.get(what, 0) + 1
        self._report(file)

    def fail(self, stored_path: str, error: CapsaError) -> None:
        """Count and report a file that could not be restored."""
        if isinstance(error, UNREADABLE):
            self.unreadable.add(stored_path)
        self._done.failed += 1
        self._done.failure = self._done.failure or f"{stored_path}: {error.message}"
        self._report(FailedFile(stored_path, error))
