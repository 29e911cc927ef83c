"""The model of the packs workload, which checks that each version's claim covers all blocks that the version needs."""

from __future__ import annotations

import io
from collections import defaultdict
from collections.abc import Mapping

from blake3 import blake3
from msgspec import Struct

from capsa.client.gets.reader import FileReader
from capsa.client.listings.snapshots import StoredSnapshot, read_snapshots
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.ids import BlockId, ClaimId
from capsa.errors import CapsaError, NotFoundError
from capsa.testing.swarm.snapshots.cluster import Cluster
from capsa.testing.swarm.snapshots.model import read_listing
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SHAPE, SimulatedClient


class Share(Struct, frozen=True):
    """A read capability that the simulation has shared, with all paths that its file version has had since."""

    cap: Cap
    digest: bytes
    paths: set[str]
    since: float


class _Claimed(Struct, frozen=True):
    """Serves only the blocks that one claim asks nodes to keep, to test that they suffice to read the file."""

    blocks: Mapping[BlockId, bytes]

    async def fetch(self, block: BlockId, size: int = 0, /) -> memoryview:
        if block not in self.blocks:
            raise NotFoundError("Its claim does not list a block of it.")
        return memoryview(self.blocks[block])

    async def fetch_run(self, sizes: Mapping[BlockId, int], /) -> Mapping[BlockId, memoryview]:
        return {}


class Model:
    """A model of the versions, snapshots and shared caps that must stay readable. Times are event loop times."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._places: dict[object, object] = {}
        self._checked: set[tuple[ClaimId, Cap]] = set()
        self.stored: dict[str, tuple[str, float]] = {}
        """For each version id, the version's path and the start time of the command that stored it."""
        self.ended: defaultdict[str, float] = defaultdict(float)
        """For each path, the end time of the last command that may have removed, moved or replaced its versions."""
        self.removed: defaultdict[str, float] = defaultdict(float)
        """For each path, the end time of the last command that tried to remove it."""
        self.shares: list[Share] = []
        self.snapshots: dict[str, bool] = {}
        """For each snapshot name, whether it must exist: it was made, and no command has begun to forget it."""
        self.emptied = 0.0

    async def check(self, client: SimulatedClient) -> list[tuple[VersionEntry, StoredSnapshot | None]]:
        """Check and return all versions that a device knows, each with its snapshot, or None if it is in the
        catalog.
        """
        contents, found = await client.files.catalog.contents(), list[tuple[VersionEntry, StoredSnapshot | None]]()
        async for view in contents.scan_all():
            if len({one.id for one in view.versions}) < len(view.versions):
                violated(Invariant.PLACES_KEPT, f"{view.path} has a version twice")
            for one in view.versions:
                self._check_unchanged(one.key, one.id, (one.key, one.lamport, one.digest))
                self._check_copies(one, [old for old in view.removed if old.id == one.id])
                found.append((one, None))
        for snapshot in await read_snapshots(client.link, contents):
            shown = (await read_listing(client, snapshot))[0]
            self._check_unchanged(snapshot.name, snapshot.name, (snapshot.id, [(one.key, one.digest) for one in shown]))
            found += [(one, snapshot) for one in shown if not snapshot.record.lacking]
        for one, within in found:
            await self._check_claim(client, one, f"{one.key} of {within.name if within else 'the catalog'}")
        return found

    def _check_unchanged(self, what: str, name: object, place: object) -> None:
        if self._places.setdefault(name, place) != place:
            violated(Invariant.PLACES_KEPT, f"{what} has changed")

    def _check_copies(self, version: VersionEntry, before: list[VersionEntry]) -> None:
        """Check that a repacked file version had enough new copies before its old packs were released for deletion.

        `before` has its earlier catalog entries. The check runs only when the repacked version is first seen.
        """
        promises = self._cluster.promises
        if not before or (version.claim, version.cap) in self._checked or self._cluster.restored:
            return
        disks = [self._cluster.disk_records.records(host) for host in self._cluster.hosts()]
        now = min(sum(block in disk for disk in disks) for one in promises.of(version.claim) for block in one.blocks)
        if promises.is_released(old := before[0].claim) and now < min(one.copies for one in promises.of(old)):
            violated(Invariant.NOTHING_DROPPED, f"the old packs of {version.key} were released with {now} new copies")

    async def _check_claim(self, client: SimulatedClient, version: VersionEntry, what: str) -> None:
        if (version.claim, version.cap) in self._checked:
            return
        self._checked.add((version.claim, version.cap))
        blocks = {block for one in self._cluster.promises.of(version.claim) for block in one.blocks}
        source = _Claimed({block: self._cluster.disk_records.payloads[block] for block in blocks})
        await read_back(FileReader(source, workers=client.host.workers, shape=SHAPE), version.cap, version.digest, what)
        if version.packing and len(blocks) < version.blocks:
            violated(Invariant.PACKS_KEPT, f"{what} counts {version.blocks} packs, and its claim {len(blocks)}")


async def read_back(reader: FileReader, cap: Cap, digest: bytes, what: str) -> None:
    """Check that a cap gives the bytes with this digest."""
    try:
        await reader.read(await reader.open(cap), out := io.BytesIO())
    except CapsaError as error:
        violated(Invariant.PACKS_KEPT, f"{what} cannot be read: {error!r}")
    if blake3(out.getvalue()).digest() != digest:
        violated(Invariant.RIGHT_BYTES, what)
