"""Store a changed time or changed permissions as a new version: only the root page is new, no content is sent."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.bin.restorer import BinRestorer, PendingRestore
from capsa.client.catalog.versions import version_id
from capsa.client.claim.journal import Journal, Origin, SeenFile
from capsa.client.claim.signer import Block, OpenClaim, store_small_blocks
from capsa.client.encode.roots import ROOTS_SIZE, RootReader, seal_like
from capsa.client.link import ControlClient
from capsa.client.scan.jobs import StoragePolicy, Stored
from capsa.client.scan.sources import Fingerprint
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.commands import Route
from capsa.core.files.pages import INLINE_SIZE_MAX, MODE_MAX, MTIME_MAX_NS, MTIME_MIN_NS, Root
from capsa.core.files.tree import SealedPage
from capsa.core.ids import ClaimId, format_id
from capsa.runtime import Clock, Entropy, Lane, Workers


class MetadataChange(Struct, frozen=True):
    """A request to store a new version of a file whose time or permissions have changed, but not its content."""

    version: VersionEntry
    fingerprint: Fingerprint
    policy: StoragePolicy
    place: str = ""
    """The file's file system and path. A backup needs them to tell later that the file was deleted."""


class MetadataUpdater:
    """Stores changed file times and permissions as new versions, which reuse all blocks except the file's root."""

    def __init__(
        self,
        link: ControlClient,
        journal: Journal,
        roots: RootReader,
        restorer: BinRestorer,
        *,
        convergence: bytes,
        workers: Workers,
        clock: Clock,
        entropy: Entropy,
    ) -> None:
        self._link = link
        self._journal = journal
        self._roots = roots
        self._restorer = restorer
        self._convergence = convergence
        self._workers = workers
        self._clock = clock
        self._entropy = entropy

    async def store(self, changes: Sequence[MetadataChange], route: Route = Route.HOME) -> dict[str, Stored]:
        """Add versions with the new metadata; return the outcomes by path, except for files with a missing block."""
        stored: dict[str, Stored] = {}
        # The batches are limited by size, because the root page of a small file contains the whole file.
        for some in batched(changes, size_max=ROOTS_SIZE, size=lambda one: min(one.version.size, INLINE_SIZE_MAX)):
            stored |= await self._store(some, route)
        return stored

    async def _store(self, changes: Sequence[MetadataChange], route: Route) -> dict[str, Stored]:
        began_ns = int(self._clock.now() * 1e9)
        roots = await self._roots.read([change.version for change in changes])
        known = [change for change in changes if change.version.claim in roots]
        if not known:
            return {}
        claims = await self._journal.open_again([(one.version.key, one.version.claim) for one in known])
        pages = await self._workers.run(Lane.SEAL, self._seal, known, roots)
        copies = max(one.policy.copies for one in known)
        await store_small_blocks(self._link, claims[0], copies, map(Block.of, pages), route=route)
        restoring = [
            PendingRestore(
                _with_new_metadata(one, page),
                one.version.key,
                OpenClaim(claim, one.policy.copies, one.policy.retain_until),
                new_metadata=True,
            )
            for one, page, claim in zip(known, pages, claims, strict=True)
        ]
        await self._announce_origins(known, claims)
        stored = {one.path: one for one in await self._restorer.finish(restoring) if one.error is None}
        await self._journal.remember(
            [
                SeenFile(one.version.key, one.fingerprint, claim)
                for one, claim in zip(known, claims, strict=True)
                if one.version.key in stored and not one.fingerprint.is_racy(began_ns)
            ]
        )
        redated = {one.version.key for one in known if one.fingerprint.mtime_ns in (MTIME_MIN_NS, MTIME_MAX_NS)}
        return {path: replace(one, metadata_changed=True, redated=path in redated) for path, one in stored.items()}

    async def _announce_origins(self, changes: Sequence[MetadataChange], claims: Sequence[ClaimId]) -> None:
        origins = [
            Origin(one.version.key, format_id(claim), one.place)
            for one, claim in zip(changes, claims, strict=True)
            if one.place and not one.version.is_folder_metadata
        ]
        await self._journal.announce_origins(origins, {one.version.key: version_id(one.version) for one in changes})

    def _seal(self, changes: Sequence[MetadataChange], roots: Mapping[bytes, Root]) -> list[SealedPage]:
        pages = []
        for change in changes:
            before = roots[change.version.claim]
            root = replace(before, mtime_ns=change.fingerprint.mtime_ns, mode=change.fingerprint.mode & MODE_MAX)
            pages.append(seal_like(self._convergence, self._entropy, root, before, change.version.cap))
        return pages


def _with_new_metadata(change: MetadataChange, page: SealedPage) -> VersionEntry:
    return replace(
        change.version,
        root=page.id,
        root_key=page.key,
        mtime_ns=change.fingerprint.mtime_ns,
        copies=change.policy.copies,
        retain_until=change.policy.retain_until,
    )
