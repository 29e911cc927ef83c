"""Store a changed time or changed permissions as a new version: only the root page is new, no content is sent."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.bin.restorer import BinRestorer, PendingRestore
from capsa.client.link import HomeLink
from capsa.client.puts.jobs import StoragePolicy, Stored
from capsa.client.puts.journal import Journal, SeenFile
from capsa.client.puts.sealer import Block
from capsa.client.puts.sources import Fingerprint
from capsa.client.puts.upload import keep_small
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.files.chunks import open_root
from capsa.core.files.pages import INLINE_SIZE_MAX, MODE_MAX, MTIME_MAX_NS, MTIME_MIN_NS, Root, Shape
from capsa.core.files.private import SECRET_SIZE
from capsa.core.files.tree import SealedPage, seal_page
from capsa.core.ids import BlockId
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, FormatError, IntegrityError
from capsa.runtime import Clock, Entropy, Lane, Workers

ROOTS_SIZE: Final = 16 * 1024 * 1024
"""Bytes of root pages in memory together; each is there twice."""
_SEARCHED_AT_ONCE: Final = 32


class RootReader:
    """Reads the root pages of many versions, for what the catalog leaves out, such as permission bits."""

    def __init__(self, link: HomeLink, *, workers: Workers, shape: Shape) -> None:
        self._link = link
        self._workers = workers
        self._shape = shape

    async def read(self, versions: Sequence[VersionEntry]) -> dict[bytes, Root]:
        """Return the roots by the claims of their versions, without those that are not available at once."""
        roots: dict[bytes, Root] = {}
        packed: defaultdict[BlockId, list[VersionEntry]] = defaultdict(list)
        for version in (one for one in versions if one.packing):
            packed[version.root].append(version)
        for pack, some in packed.items():
            roots |= await self._workers.run(Lane.SEAL, self._open, some, await self._link.fetch_several([pack]))
        left = [one for one in versions if not one.packing]
        while left:
            some = left[:LIST_MAX]
            blocks = await self._link.fetch_several([BlockId(version.root) for version in some])
            if not blocks:
                left = left[len(some) :]
                continue
            roots |= await self._workers.run(Lane.SEAL, self._open, some, blocks)
            left = [version for version in left if version.root not in blocks]
        return roots

    async def fetch(self, version: VersionEntry) -> Root:
        """Return one root, from whichever node has it; raises as `HomeLink.fetch`."""
        return self._parse(version, await self._link.fetch(BlockId(version.root)))

    async def search(self, versions: Sequence[VersionEntry]) -> dict[bytes, Root]:
        """Return roots as `read` does, but ask all nodes for the missing ones, for as long as that finds some."""
        roots = await self.read(versions)

        async def add(version: VersionEntry) -> None:
            with suppress(CapsaError):
                roots[version.claim] = await self.fetch(version)

        for some in batched([one for one in versions if one.claim not in roots], _SEARCHED_AT_ONCE):
            async with asyncio.TaskGroup() as group:
                for version in some:
                    group.create_task(add(version))
            if not any(version.claim in roots for version in some):  # a computer that is offline must not wait for each
                break
        return roots

    def _parse(self, version: VersionEntry, block: memoryview) -> Root:
        return open_root(version.cap, block, self._shape)

    def _open(self, versions: Sequence[VersionEntry], blocks: Mapping[BlockId, memoryview]) -> dict[bytes, Root]:
        roots: dict[bytes, Root] = {}
        for version in versions:
            block = blocks.get(BlockId(version.root))
            if block is None:
                continue
            try:
                roots[version.claim] = self._parse(version, block)
            except (FormatError, IntegrityError):  # skip it: reading the file will report the error
                continue
        return roots


class MetadataChange(Struct, frozen=True):
    """A stored version, the file's new fingerprint, and how to keep the new version."""

    version: VersionEntry
    fingerprint: Fingerprint
    policy: StoragePolicy


class MetadataUpdater:
    """Adds versions that share all blocks except the root page with the previous one."""

    def __init__(
        self,
        link: HomeLink,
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

    async def store(self, changes: Sequence[MetadataChange]) -> dict[str, Stored]:
        """Add the new versions; return the outcomes by key, except for those with a missing block."""
        stored: dict[str, Stored] = {}
        # The root pages of a batch, which hold small files whole, are to fit into a little memory.
        for some in batched(changes, size_max=ROOTS_SIZE, size=lambda one: min(one.version.size, INLINE_SIZE_MAX)):
            stored |= await self._store(some)
        return stored

    async def find_private(self, versions: Sequence[VersionEntry]) -> set[str]:
        """Return the keys of those versions that are private, as far as any node gives their root pages.

        The journal remembers them, so that a daily private put does not read the root page of each unchanged file.
        """
        versions = [one for one in versions if not one.packing]
        known = await self._journal.recall_private(versions)
        left = [one for one in versions if one.key not in known]
        found: set[str] = set()
        for some in batched(left, size_max=ROOTS_SIZE, size=lambda one: min(one.size, INLINE_SIZE_MAX)):
            found |= await self._workers.run(Lane.SEAL, self._private_of, some, await self._roots.search(some))
        await self._journal.remember_private([one for one in left if one.key in found])
        return known | found

    def _private_of(self, versions: Sequence[VersionEntry], roots: Mapping[bytes, Root]) -> set[str]:
        known = [version for version in versions if version.claim in roots]
        return {one.key for one in known if is_private(self._convergence, roots[one.claim], one.cap)}

    async def _store(self, changes: Sequence[MetadataChange]) -> dict[str, Stored]:
        began_ns = int(self._clock.now() * 1e9)
        roots = await self._roots.read([change.version for change in changes])
        known = [change for change in changes if change.version.claim in roots]
        if not known:
            return {}
        claims = await self._journal.open_again([(one.version.key, one.version.claim) for one in known])
        pages = await self._workers.run(Lane.SEAL, self._seal, known, roots)
        copies = max(one.policy.copies for one in known)
        await keep_small(self._link, claims[0], copies, [Block(page.id, memoryview(page.block)) for page in pages])
        restoring = [
            PendingRestore(_dressed(one, page), one.version.key, claim, one.policy.retain_until, new_metadata=True)
            for one, page, claim in zip(known, pages, claims, strict=True)
        ]
        stored = {one.key: one for one in await self._restorer.finish(restoring) if one.error is None}
        await self._journal.remember(
            [
                SeenFile(one.version.key, one.fingerprint, claim)
                for one, claim in zip(known, claims, strict=True)
                if one.version.key in stored and not one.fingerprint.is_racy(began_ns)
            ]
        )
        redated = {one.version.key for one in known if one.fingerprint.mtime_ns in (MTIME_MIN_NS, MTIME_MAX_NS)}
        return {key: replace(one, metadata_changed=True, redated=key in redated) for key, one in stored.items()}

    def _seal(self, changes: Sequence[MetadataChange], roots: Mapping[bytes, Root]) -> list[SealedPage]:
        pages = []
        for change in changes:
            before = roots[change.version.claim]
            root = replace(before, mtime_ns=change.fingerprint.mtime_ns, mode=change.fingerprint.mode & MODE_MAX)
            pages.append(seal_like(self._convergence, self._entropy, root, before, change.version.cap))
        return pages


def is_private(convergence: bytes, root: Root, cap: Cap) -> bool:
    """Whether the root page that a cap opens was encrypted under a secret of its own."""
    return not cap.stored and seal_page(convergence, root).id != cap.root


def seal_like(convergence: bytes, entropy: Entropy, root: Root, before: Root, cap: Cap) -> SealedPage:
    """Encrypt a root page like the one `before` it, which `cap` opens: a private file stays private."""
    return seal_page(entropy.take(SECRET_SIZE) if is_private(convergence, before, cap) else convergence, root)


def _dressed(change: MetadataChange, page: SealedPage) -> VersionEntry:
    return replace(
        change.version,
        root=page.id,
        root_key=page.key,
        mtime_ns=change.fingerprint.mtime_ns,
        copies=change.policy.copies,
        retain_until=change.policy.retain_until,
    )
