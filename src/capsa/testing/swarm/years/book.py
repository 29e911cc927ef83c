"""What the owner was told of files and snapshots, compared with what the disks have before and after each loss."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager

from blake3 import blake3
from msgspec import Struct

from capsa.api.results import StoredFile
from capsa.core.catalog.heads import keep
from capsa.core.snapshots.record import SnapshotRecord
from capsa.testing.swarm.ledger import Ledger, Put, PutStatus, Removal
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cast import Cast, now
from capsa.testing.swarm.years.oracle import Knowledge, Look
from capsa.testing.swarm.years.plans import Seen


class Acknowledged(Struct, frozen=True):
    """A put that ended with all its `copies`, the home's included."""

    key: str
    put: Put
    copies: int


class Loss(Struct, frozen=True):
    """A computer's disk, or its store, that was lost `at` some time with all that it `had`."""

    home: str
    at: float
    had: Knowledge


class Book:
    """The owner's files and snapshots, and the losses that may have destroyed some."""

    def __init__(self, cast: Cast) -> None:
        self._cast = cast
        self.ledger = Ledger()
        self.contents: dict[bytes, bytes] = {}
        """All bytes that were ever stored, by their digests."""
        self.complete = list[Acknowledged]()
        self.losses = list[Loss]()
        self.forgotten = set[str]()
        """The ids of the snapshots that a command began to forget."""
        self._snapshots: dict[str, SnapshotRecord] = {}
        """Those that were whole since the last loss, by their ids."""
        self._rewriting, self._rewritten = 0, 0.0

    # --- commands

    def begin_put(self, home: str, key: str, content: bytes) -> Put:
        """Note that a command begins to store some bytes."""
        self.contents[blake3(content).digest()] = content
        return self.ledger.begin_put(home, key, content, now())

    def acknowledge(self, put: Put, stored: StoredFile) -> None:
        """Note that they were stored."""
        self.ledger.acknowledge(stored.key, put, now(), unchanged=stored.unchanged)
        if not stored.copies.complete:
            self._cast.reached.note(Seen.SHORT_PUT)
        elif not stored.unchanged:  # else it goes by receipts that may be older than a loss
            self.complete.append(Acknowledged(stored.key, put, stored.copies.durable))

    @contextmanager
    def removing(self, home: str, keys: Collection[str], of: Collection[str]) -> Iterator[dict[str, Removal]]:
        """Note that, within this context, a command may remove what the computers in `of` stored under some keys."""
        removals = {}
        for key in keys:
            theirs = {put.content for put in self.ledger.puts(key) if put.device in of}
            removals[key] = self.ledger.begin_removal(home, key, theirs)
        try:
            yield removals
        finally:
            for removal in removals.values():
                removal.ended = True

    @contextmanager
    def rewriting(self) -> Iterator[None]:
        """Note that, within this context, removed files may come back, and snapshots may get other ids."""
        self._rewriting += 1
        try:
            yield
        finally:
            self._rewriting, self._rewritten = self._rewriting - 1, now()
            self._excuse_rewritten()

    def is_rewritten(self, *, since: float) -> bool:
        """Whether that was so at any moment `since` then."""
        return bool(self._rewriting) or self._rewritten > since

    def _excuse_rewritten(self) -> None:
        self._snapshots = {}
        for put in (put for key in self.ledger.keys for put in self.ledger.puts(key)):
            if put.status is PutStatus.REMOVED:
                put.status = PutStatus.OPEN

    # --- losses

    def check(self) -> None:
        """Check that the disks that exist have all that is to be there, and nothing that was removed."""
        cast = self._cast
        if self._rewriting:
            self._excuse_rewritten()
        look = cast.look(home for home in cast.homes if home not in cast.lost)
        for key in self.ledger.keys:
            self._excuse_superseded(look, key)
            self.ledger.check(key, self._found(look, key), "the disks of all")
        whole = self._whole_snapshots(look)
        for name in sorted(self._snapshots.keys() - self.forgotten - whole.keys()):
            violated(Invariant.SNAPSHOTS_KEPT, f"snapshot {name} was whole and is not, though nothing was lost since")
        self._snapshots = self._whole_snapshots(cast.look(cast.members))

    @contextmanager
    def losing(self, *homes: str) -> Iterator[None]:
        """Check all before what these computers have is put out of reach, and write off what that destroys."""
        self.check()
        self.losses += [Loss(home, now(), self._cast.knowledge(home)) for home in homes]
        yield
        self.write_off()

    def write_off(self) -> None:
        """Expect no more what the members do not have; but a file must outlive all its copies except one."""
        cast = self._cast
        known = [*map(cast.knowledge, cast.members)]
        look = cast.oracle.look(known, keep(head for one in known for head in one.heads))  # as when all have met
        found = {key: self._found(look, key) for key in self.ledger.keys}
        for key, put, copies in ((one.key, one.put, one.copies) for one in self.complete):
            self._excuse_superseded(look, key)
            lost = {loss.home for loss in self.losses if loss.at >= put.begun} | cast.revoked
            if put.status is PutStatus.STORED and put.content not in found[key] and len(lost) < copies:
                violated(Invariant.READS_BACK, f"{key} had {copies} copies, and is gone with {', '.join(sorted(lost))}")
        for key, contents in found.items():
            for put in self.ledger.puts(key):
                if (put.content in contents) is (put.status is PutStatus.REMOVED):
                    put.status = PutStatus.OPEN
        self._snapshots = self._whole_snapshots(look)

    def _found(self, look: Look, key: str) -> list[bytes]:
        return [self.contents[version.digest] for version in look.view(key).versions if look.has(version)]

    def _excuse_superseded(self, look: Look, key: str) -> None:
        """Allow for what forgetting a snapshot does: it removes the earlier versions that it showed."""
        view = look.view(key)
        newest = max((*view.versions, *view.removed), key=lambda one: (one.lamport, one.dot), default=None)
        gone = {self.contents[version.digest] for version in view.removed if version != newest and self.forgotten}
        for put in self.ledger.puts(key):
            if put.status is PutStatus.STORED and put.content in gone:
                put.status = PutStatus.OPEN

    def _whole_snapshots(self, look: Look) -> dict[str, SnapshotRecord]:
        return {one.batch.hex(): one for one in look.snapshots() if not one.lacking and look.has_snapshot(one)}
