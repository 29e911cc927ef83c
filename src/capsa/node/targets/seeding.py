"""Take the blocks that this node should hold from another member's target, which was carried here.

That needs no key of the owner. As over the network, each claim is checked by its signature, each block by its id, and
the owner's limit applies. When the owner's node later asks for a receipt, it sends only the blocks that are missing.
"""

from __future__ import annotations

from capsa.advice import at_terminal
from capsa.core.batches import batched
from capsa.core.bucket.objects import OBJECTS
from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import BlockId, OwnerId
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX
from capsa.core.targets.layout import Descriptor
from capsa.errors import IntegrityError, NoSpaceError, NotFoundError, RefusedError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.progress import Progress
from capsa.node.targets.recovery import live_blocks, read_blocks
from capsa.stores.bucket.base import BucketError
from capsa.stores.targets.directory import AbsentError
from capsa.stores.targets.states import list_unauthenticated_prefixes
from capsa.stores.targets.store import TargetStore


class Seeder(Component):
    """Imports another member's blocks from their target disk, which saves uploading them over the network."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, replication: ReplicationStack, maintenance: Maintenance
    ) -> None:
        super().__init__(context)
        self._members = peers.members
        self._rebalancer = replication.rebalancer
        self._releases = replication.releases
        self._refiller = maintenance.refiller
        self._limits = maintenance.limits

    async def seed(self, connection: TargetConnection, descriptor: Descriptor, progress: Progress) -> None:
        """Import the blocks that this node should hold from another member's target, without writing to it.

        `progress` counts the blocks that do not fit, and those that cannot be read from the target. A store that fails
        is skipped, unless all of them fail.
        """
        owner, unread, failures = self._check(descriptor), set[BlockId](), 0
        if not (prefixes := await list_unauthenticated_prefixes(connection.requests)):
            raise NotFoundError("No backup to this target was ever finished.", "Ask its owner to update it.")
        try:
            # Without the owner's key, any prefix may be forged. So stores are opened one at a time, and empty ones not
            # at all.
            for prefix in prefixes:
                try:
                    await self._take_store(connection, prefix, owner, unread, progress)
                except AbsentError:
                    raise
                except BucketError:
                    if (failures := failures + 1) == len(prefixes):
                        raise
                    progress.skipped.add(prefix)
        finally:
            await connection.forget()
        # Blocks that one store could not supply may have been found in another store.
        for some in batched(sorted(unread - progress.lacking), LIST_MAX):
            progress.unreadable += len(await self._storage.store.missing(some))

    async def _take_store(
        self, connection: TargetConnection, prefix: str, owner: OwnerId, unread: set[BlockId], progress: Progress
    ) -> None:
        """Import this node's share of the blocks in the folder `prefix` of another member's backup target.

        The ids of the blocks that cannot be read are added to `unread`.
        """
        if not await connection.requests.page(f"{prefix}/{OBJECTS}"):
            progress.skipped.add(f"{prefix}/{OBJECTS}")
            return
        try:
            async with connection.using(prefix) as store:
                for digest in await store.parts(owner):
                    unread.update(await self._take(store, digest, owner, progress))
                progress.skipped.update(f"{prefix}/{name}" for name in store.skipped_objects)
        finally:
            await connection.forget([prefix])

    def _check(self, descriptor: Descriptor) -> OwnerId:
        owner = OwnerId(bytes.fromhex(descriptor.owner))
        if descriptor.network != self._config.network.hex() or not self._members.roster.is_member(owner):
            raise RefusedError("This target belongs to nobody in your network.", "Join its owner's network first.")
        if not self._config.serving or not self._storage.capacity:
            raise RefusedError(
                "This computer stores nothing for others now.",
                at_terminal("Start its node: `capsa up --capacity SIZE`."),
            )
        self._rebalancer.check_not_evicted(owner)
        return owner

    async def _take(self, store: TargetStore, digest: bytes, owner: OwnerId, progress: Progress) -> list[BlockId]:
        """Import this node's share of one signed list of blocks from another member's backup target.

        Returns the ids of the blocks that could not be read, or the list's `digest` if the list itself is unreadable.
        """
        try:
            part = self._storage.parse_part(await store.part(digest))
        except IntegrityError, NotFoundError:
            # The owner's node later sends whatever could not be imported.
            return [BlockId(digest)]
        if part.owner != owner:
            return []
        # The disk may be old, so the other nodes are asked whether these claims have been released since.
        await self._releases.learn_all(part)
        live, ours = await live_blocks(store, part, self._clock.now()), dict(await self._refiller.wanted(part))
        ended = await self._storage.segments.released(
            owner, [item.claim for item in part.items if not item.retain_until]
        )
        live = {block: item.claim for block, _, item in part.blocks if block in live and item.claim not in ended}
        if not (wanted := [block for block in ours if block in live]):
            return []
        missing = await self._storage.store.missing(wanted)
        try:
            async with self._limits.fetching(owner, sum(part.sizes[block] for block in missing)) as has_room:
                if not has_room:
                    progress.lacking.update(missing)
                    return []
                for batch in batched(missing, LIST_MAX, size_max=PAYLOAD_SIZE_MAX, size=part.sizes.__getitem__):
                    if found := await read_blocks(store, batch):
                        await self._storage.guests.put(live[batch[0]], list(found.items()))
                        progress.copied += sum(map(len, found.values()))
                await self._storage.guests.claim(part)
                await self._take_releases(store, part)
        except NoSpaceError:
            progress.lacking.update(await self._storage.store.missing(missing))
        return list(await self._storage.store.missing(missing))

    async def _take_releases(self, store: TargetStore, part: ClaimPart) -> None:
        if released := await store.released_in(part.digest):
            for signed in await store.releases(part.owner, released, LIST_MAX):
                await self._storage.store.release(ReleaseNote.parse(signed, self._config.network))
