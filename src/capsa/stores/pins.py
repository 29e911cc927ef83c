"""Detect that an open file was deleted, moved or replaced.

Such a file can still be written and synced, but a restart would not find it. All calls are synchronous and thread-safe.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from capsa.core.control.status import MISPLACED
from capsa.errors import DiskError, reason_of
from capsa.stores.disk import Disk, file_status

_HINT: Final = "Move it back, or restart the node: it fetches what it lacks from other nodes."


class MisplacedError(DiskError):
    """A file that the node has open was deleted, moved or replaced, so a restart would not find it."""


class PinnedFiles:
    """The essential files of a store, each recorded with its identity so that its removal or replacement is noticed."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._identities: dict[str, Hashable] = {}
        self.failure: MisplacedError | None = None
        """The error that the last `check` raised; None if it passed."""

    def pin(self, name: str, identity: Hashable) -> None:
        """Require from now on that `name` refers to the file with the given identity."""
        # The dict is replaced rather than changed, because another thread may be iterating over it.
        self._identities = {**self._identities, name: identity}

    def pin_database(self, name: str) -> None:
        """Require from now on that an open database and its write-ahead log stay in their place.

        The database must be open, because some file systems keep a file's identity only while it is open.
        """
        for each in (name, f"{name}-wal"):
            if (status := file_status(self._disk, each)) is not None:
                self.pin(each, status.identity)

    def check(self) -> None:
        """Raise `MisplacedError` if a pinned file was deleted, moved or replaced. Moving it back clears the error."""
        self.failure = failure = self._find_failure()
        if failure is not None:
            raise failure

    def _find_failure(self) -> MisplacedError | None:
        for name, identity in self._identities.items():
            try:
                status = file_status(self._disk, name)
            except OSError as error:
                raise DiskError(
                    f"The data directory's {name} cannot be found ({reason_of(error)}).", "Check the disk."
                ) from error
            if status is None or status.identity != identity:
                return MisplacedError(f"The data directory's {name} {MISPLACED}.", _HINT)
        return None
