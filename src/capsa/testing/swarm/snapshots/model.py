"""The model of the snapshots workload: the files of each snapshot, and whether it has been forgotten."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from blake3 import blake3
from msgspec import Struct, field

from capsa.client.listings.snapshots import StoredSnapshot, open_snapshot, read_snapshots
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.restore_paths import Selection
from capsa.core.ids import ClaimId
from capsa.core.snapshots.listing import pages_of
from capsa.errors import CapsaError
from capsa.testing.swarm.ledger import Ledger
from capsa.testing.swarm.snapshots.cluster import Cluster
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient

_NAME_SIZE: Final = 8


class ExpectedSnapshot(Struct):
    """The model's record of a snapshot: its files, and the claims that keep them."""

    home: str
    files: Mapping[str, bytes]
    """The root block of each file version, by path."""
    whole: bool
    claims: frozenset[ClaimId]
    unsure: bool = False
    """Whether the snapshot may be missing, because its device was rolled back before others need have learned of it."""


class Model(Struct):
    """A model of an owner's files and snapshots. Snapshots are identified by names that are never reused."""

    ledger: Ledger = field(default_factory=Ledger)
    contents: dict[bytes, bytes] = field(default_factory=dict)
    """All bytes that were ever stored, by their digests."""
    shown: dict[str, ExpectedSnapshot] = field(default_factory=dict)
    begun: set[str] = field(default_factory=set)
    """The names of all snapshots that a command has started to make, whether or not it completed."""
    forgotten: set[str] = field(default_factory=set)
    """The names of the snapshots that a command has started to forget."""
    surely_forgotten: set[str] = field(default_factory=set)
    released: set[str] = field(default_factory=set)
    """The devices that were presumed lost since their last snapshot, so that their claims may have been released."""
    gone_until: dict[str, float] = field(default_factory=dict)
    """For each device, the event loop time until which another device presumed it lost."""
    batches: set[bytes] = field(default_factory=set)

    def know(self, data: bytes) -> bytes:
        """Record a file's content under its digest, and return the content."""
        self.contents[blake3(data).digest()] = data
        return data

    def note_rollback(self, home: str) -> None:
        """Record that a device was rolled back, so that its snapshots and its deletions of snapshots may be lost."""
        self.surely_forgotten.clear()
        for one in self.shown.values():
            one.unsure |= one.home == home

    @property
    def kept(self) -> dict[str, ExpectedSnapshot]:
        """Return the snapshots that nobody began to forget."""
        return {name: one for name, one in self.shown.items() if name not in self.forgotten}

    async def note(self, home: str, client: SimulatedClient, made: StoredSnapshot, begun: float, *, sure: bool) -> None:
        """Record a new snapshot, and check that it contains the files that its device had stored by then."""
        entries, claims = await read_listing(client, made)
        self.shown[made.name] = ExpectedSnapshot(home, _roots(entries), made.record.lacking == 0, claims)
        if made.record.files != sum(not entry.is_folder_metadata for entry in entries):
            violated(Invariant.READS_BACK, f"{made.name} of {home} counts {made.record.files} files")
        if sure and not client.link.gaps.since():
            found = {entry.key: self.contents[entry.digest] for entry in entries}
            selection = Selection(made.prefix)
            for path in self.ledger.paths:
                if path == selection.path or path.startswith(selection.prefix):
                    self.ledger.check_read(path, found.get(path), begun, home)

    async def renew(self, home: str, client: SimulatedClient) -> None:
        """Update the recorded claims of a device's earlier snapshots, and check that their files are unchanged."""
        for one in await read_snapshots(client.link, await client.files.catalog.contents()):
            if (known := self.shown.get(one.name)) is not None and known.home == home:
                entries, known.claims = await read_listing(client, one)
                known.whole = one.record.lacking == 0
                if _roots(entries) != known.files:
                    violated(Invariant.RIGHT_BYTES, f"{one.name} of {home} shows something else than when it was made")

    def released_claims(self, cluster: Cluster, home: str) -> int:
        """Return how many claims of a device's snapshots were released."""
        own = (one for one in self.kept.values() if one.home == home and one.whole)
        return sum(cluster.promises.is_released(claim) for one in own for claim in one.claims)

    def check_claims(self, cluster: Cluster) -> None:
        """Check that no claim of a complete snapshot was released before the snapshot was forgotten."""
        for name, one in self.kept.items():
            if one.home in self.released or not one.whole:
                continue
            if lost := sum(cluster.promises.is_released(claim) for claim in one.claims):
                violated(Invariant.SNAPSHOTS_KEPT, f"{lost} of {len(one.claims)} claims of {name} were released")


def _roots(entries: list[VersionEntry]) -> dict[str, bytes]:
    return {entry.key: entry.root for entry in entries}


async def read_listing(
    client: SimulatedClient, snapshot: StoredSnapshot
) -> tuple[list[VersionEntry], frozenset[ClaimId]]:
    """Return the files that a snapshot shows, and all claims that keep it."""
    contents = open_snapshot(client.link, snapshot)
    _, pages = await contents.drive(pages_of(snapshot.record.listing))
    entries = [one async for view in contents.scan_all() for one in (*view.versions, *view.metadata)]
    claims = [*(one.claim for one in entries), *(page.claim for page in pages.values())]
    return entries, frozenset(map(ClaimId, claims))


async def read_all(client: SimulatedClient, model: Model, snapshot: StoredSnapshot, read: dict[bytes, bytes]) -> None:
    """Check that all files of a snapshot can be read, and have the content that the test's model expects.

    `read` caches the contents by root block, so that no file is fetched twice.
    """
    for entry in (await read_listing(client, snapshot))[0]:
        if entry.is_folder_metadata:
            continue
        if entry.root not in read:
            try:
                read[entry.root] = await client.get(entry.cap)
            except CapsaError as error:
                violated(Invariant.SNAPSHOTS_KEPT, f"{entry.key} of {snapshot.name} cannot be read: {error!r}")
        if read[entry.root] != model.contents[entry.digest]:
            violated(Invariant.RIGHT_BYTES, f"{entry.key} of {snapshot.name}")
