"""The crash model of a simulated disk: synced data survives a power failure, and unsynced changes may survive it.

The model guarantees no more than POSIX does:

- Each write, truncation and allocation since the last sync of its file is kept, lost, or torn at 512 bytes,
  independently of the others, because the disk writes in any order.
- Each creation, removal or rename since the last sync of its folder is either kept or lost. A rename is atomic. Of
  several changes to one name, the last one that was kept counts.
- A new folder is an entry with a final `/` in its parent. If that entry is lost, so is everything in the folder.
- A non-durable database behaves like SQLite's write-ahead log with `synchronous=NORMAL`: it may roll back to any
  transaction since its last checkpoint.

A `History` records each change and sync, so that the disk's state at any step can be reconstructed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from capsa.testing.world.changes import Change, Content, Entries, Files, Pending

TRANSACTIONS_MAX: Final = 16
"""The most transactions that a database that is not durable may lose."""

JOURNAL_SUFFIX: Final = "-journal"


@dataclass(slots=True)
class DiskState:
    """The state of a simulated disk below the page cache: its synced files, and its unsynced changes in order."""

    synced: Files = field(default_factory=Files)
    pending: list[Pending] = field(default_factory=list)
    transactions: dict[str, deque[Content]] = field(default_factory=dict)
    """Databases by name, as they were after each transaction that may still be lost; the newest last."""

    def fork(self) -> DiskState:
        """Return an independent copy of this state."""
        transactions = {
            name: deque((content.fork() for content in contents), TRANSACTIONS_MAX)
            for name, contents in self.transactions.items()
        }
        return DiskState(self.synced.fork(), list(self.pending), transactions)

    def add(self, change: Pending) -> None:
        """Record an unsynced change."""
        self.pending.append(change)

    def settle(self, place: int | str, landed: Sequence[Change]) -> None:
        """Finish a sync of a file or folder: make the changes in `landed` durable, and drop its other pending
        changes.
        """
        for change in landed:
            change.apply(self.synced)
        self.pending = [change for change in self.pending if change.place != place]
        if isinstance(place, str):
            self._drop_unlinked()

    def _drop_unlinked(self) -> None:
        """Drop contents and changes of files that no power failure can bring back."""
        named = set(self.synced.names.values())
        for change in self.pending:
            for entries in change.landing:
                if isinstance(entries, Entries):
                    named.update(file for _, file in entries.names if file is not None)
        self.synced.contents = {file: content for file, content in self.synced.contents.items() if file in named}
        self.pending = [change for change in self.pending if isinstance(change.place, str) or change.place in named]

    def of(self, place: int | str) -> list[Pending]:
        """Return the pending changes of a file or a folder."""
        return [change for change in self.pending if change.place == place]

    def commit(self, name: str) -> None:
        """Note that a database that is not durable has committed a transaction."""
        seen = self.found([change.landing for change in self.pending])
        if name in seen.names:
            self.transactions.setdefault(name, deque(maxlen=TRANSACTIONS_MAX)).append(seen.content(seen.names[name]))

    def checkpoint(self, name: str) -> None:
        """Make all that a database has committed durable, including the end of its journal."""
        self.transactions.pop(name, None)
        ended = [change for change in self.pending if _names(change) == {name + JOURNAL_SUFFIX}]
        for change in ended:
            for entries in change.landing:
                entries.apply(self.synced)
        self.pending = [change for change in self.pending if change not in ended]

    def found(self, landed: Sequence[Sequence[Change]]) -> Files:
        """Return the files after a power failure that made these changes durable, in the order given."""
        found = Files(dict(self.synced.contents), dict(self.synced.names))
        forked: set[int] = set()
        for changes in landed:
            for change in changes:
                if not isinstance(change, Entries) and change.file not in forked:
                    found.contents[change.file] = found.content(change.file).fork()
                    forked.add(change.file)
                change.apply(found)
        lost = self._lost_folders(found)
        found.names = {name: file for name, file in found.names.items() if not name.startswith(lost)}
        return found.fork()

    def _lost_folders(self, found: Files) -> tuple[str, ...]:
        """Return the unsynced new folders that are missing from a crash state."""
        made = {name for change in self.pending for name in _names(change) if name.endswith("/")}
        return tuple(made - found.names.keys())

    def rolled_back(self, found: Files, name: str, transaction: int) -> Files:
        """Return a copy of a file tree in which a database is rolled back to the recorded transaction at an index."""
        files = found.fork()
        if name.startswith(self._lost_folders(found)):
            return files
        file = files.names.setdefault(name, -1)
        files.contents[file] = self.transactions[name][transaction].fork()
        files.names.pop(name + JOURNAL_SUFFIX, None)
        return files


def _names(change: Pending) -> set[str]:
    """Return the names that a change of a folder affects."""
    return {name for one in change.landing if isinstance(one, Entries) for name, _ in one.names}


Event = Callable[[DiskState], None]


class History:
    """A recording of a simulated disk's changes and syncs, from which its state at each step can be replayed."""

    def __init__(self, disk_state: DiskState) -> None:
        self._first = disk_state.fork()
        self._events: list[tuple[int, Event]] = []

    def note(self, step: int, event: Event) -> None:
        """Record a change or sync, with the disk's step number."""
        self._events.append((step, event))

    def moments(self) -> Iterator[tuple[int, DiskState]]:
        """Yield the step number and the disk's state, initially and after each event. The state object is reused."""
        disk_state = self._first.fork()
        yield 0, disk_state
        for step, event in self._events:
            event(disk_state)
            yield step, disk_state
