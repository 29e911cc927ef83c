"""What each snapshot showed when it was made, and whether anybody has forgotten it since."""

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
from capsa.testing.swarm.snapshots.cast import Cast
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient

_NAME_SIZE: Final = 8


class Shown(Struct):
    """A snapshot that a command made: what it shows, and the claims that keep it."""

    home: str
    files: Mapping[str, bytes]
    """The root block of each version, by key."""
    whole: bool
    claims: frozenset[ClaimId]
    unsure: bool = False
    """The home that made it was taken back to before that: perhaps no other one had heard of it."""


class Book(Struct):
    """All snapshots of an owner by their names, which are never used twice."""

    ledger: Ledger = field(default_factory=Ledger)
    contents: dict[bytes, bytes] = field(default_factory=dict)
    """All bytes that were ever stored, by their digests."""
    shown: dict[str, Shown] = field(default_factory=dict)
    begun: set[str] = field(default_factory=set)
    """Snapshots whose commands may have come to their end or not."""
    forgotten: set[str] = field(default_factory=set)
    """Those that somebody began to forget."""
    surely_forgotten: set[str] = field(default_factory=set)
    released: set[str] = field(default_factory=set)
    """Homes that others took for gone since they made a snapshot."""
    gone_until: dict[str, float] = field(default_factory=dict)
    """Until when another device took each for gone, on the loop's clock."""
    batches: set[bytes] = field(default_factory=set)

    def know(self, data: bytes) -> bytes:
        """Remember some bytes, and return them."""
        self.contents[blake3(data).digest()] = data
        return data

    def doubt(self, home: str) -> None:
        """Note that a home was taken back to an earlier state: perhaps no other one had heard what it did since."""
        self.surely_forgotten.clear()
        for one in self.shown.values():
            one.unsure |= one.home == home

    @property
    def kept(self) -> dict[str, Shown]:
        """Return the snapshots that nobody began to forget."""
        return {name: one for name, one in self.shown.items() if name not in self.forgotten}

    async def note(self, home: str, client: SimulatedClient, made: StoredSnapshot, begun: float, *, sure: bool) -> None:
        """Note a new snapshot, and check that it shows what its home had stored by then."""
        entries, claims = await read_listing(client, made)
        self.shown[made.name] = Shown(home, _roots(entries), made.record.lacking == 0, claims)
        if made.record.files != sum(not entry.is_folder_metadata for entry in entries):
            violated(Invariant.READS_BACK, f"{made.name} of {home} counts {made.record.files} files")
        if sure and not client.link.gaps.since():
            found = {entry.key: self.contents[entry.digest] for entry in entries}
            selection = Selection(made.prefix)
            for key in self.ledger.keys:
                if key == selection.key or key.startswith(selection.prefix):
                    self.ledger.check_read(key, found.get(key), begun, home)

    async def renew(self, home: str, client: SimulatedClient) -> None:
        """Note which claims keep the earlier snapshots of a home now: it may have claimed them anew."""
        for one in await read_snapshots(client.link, await client.files.catalog.contents()):
            if (known := self.shown.get(one.name)) is not None and known.home == home:
                entries, known.claims = await read_listing(client, one)
                known.whole = one.record.lacking == 0
                if _roots(entries) != known.files:
                    violated(Invariant.RIGHT_BYTES, f"{one.name} of {home} shows something else than when it was made")

    def released_claims(self, cast: Cast, home: str) -> int:
        """Return how many claims of a device's snapshots were released."""
        own = (one for one in self.kept.values() if one.home == home and one.whole)
        return sum(cast.promises.is_released(claim) for one in own for claim in one.claims)

    def check_claims(self, cast: Cast) -> None:
        """Check that nobody released what keeps a snapshot."""
        for name, one in self.kept.items():
            if one.home in self.released or not one.whole:
                continue
            if lost := sum(cast.promises.is_released(claim) for claim in one.claims):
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


async def read_all(client: SimulatedClient, book: Book, snapshot: StoredSnapshot, read: dict[bytes, bytes]) -> None:
    """Check that all files of a snapshot read back; `read` are those that were read before."""
    for entry in (await read_listing(client, snapshot))[0]:
        if entry.is_folder_metadata:
            continue
        if entry.root not in read:
            try:
                read[entry.root] = await client.get(entry.cap)
            except CapsaError as error:
                violated(Invariant.SNAPSHOTS_KEPT, f"{entry.key} of {snapshot.name} cannot be read: {error!r}")
        if read[entry.root] != book.contents[entry.digest]:
            violated(Invariant.RIGHT_BYTES, f"{entry.key} of {snapshot.name}")
