"""Take in the owner's data from the store of a node that is gone: its data directory, or its prefix in a bucket.

Unlike a target, such a store is not used afterwards, so all of the owner's blocks are copied. Nothing is written there.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import closing, suppress
from functools import partial

from capsa.advice import at_terminal
from capsa.core.bucket.network_state import NetworkState
from capsa.core.catalog.heads import Head
from capsa.core.control.targets import TargetAddress
from capsa.core.gossip.values import check_value
from capsa.core.messages import Sync
from capsa.errors import HomeError, IntegrityError, NoSpaceError, NotFoundError
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.state.network_change import read_former_values
from capsa.node.state.tables import State
from capsa.node.targets.progress import Progress
from capsa.node.targets.recovery import TargetRecovery
from capsa.stores.bucket.network_state import read_network_state
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import BorrowedDisk, Places
from capsa.stores.targets.other_store import open_other_store
from capsa.stores.targets.store import TargetStore


class OtherStoreRecovery(Component):
    """Recovers the owner's data from another node's data directory or bucket.

    Recoveries run one at a time, because they use the same temporary folder.
    """

    def __init__(self, context: NodeContext, peers: PeerStack, recovery: TargetRecovery, places: Places) -> None:
        super().__init__(context)
        self._members = peers.members
        self._secrets = peers.secrets
        self._recovery = recovery
        self._places = places
        self._lock = asyncio.Lock()

    async def recover(self, address: TargetAddress, progress: Progress) -> None:
        """Import the membership, then the owner's claims and blocks, and last the catalog heads from another store."""
        try:
            async with self._lock, self._places.borrow(address) as borrowed:
                await self._recover(address, borrowed, progress)
        except NoSpaceError:
            raise NoSpaceError(
                "This computer's disk has no space for your files from that store.",
                at_terminal("Free some space, or choose another disk with --home, and repeat the command."),
            ) from None

    async def _recover(self, address: TargetAddress, borrowed: BorrowedDisk, progress: Progress) -> None:
        owner, old_heads = self._config.owner, list[tuple[int, bytes]]()
        bucket = None if address.kind.is_path else self._places.open(address)
        if bucket is not None:
            state = await read_network_state(Requests(bucket, self._clock, self._entropy), self._secrets.held)
        else:
            state, old_heads = await self._on_disk(self._read_state, borrowed)
        await self._members.absorb(Sync(statements=self._valid(state.statements), records=self._valid(state.records)))
        if not (heads := self._own_heads(state.heads)):
            raise NotFoundError(
                "That store has no catalog of the owner of these recovery words.",
                "Check that they are the right words, or recover from another store.",
            )
        async with open_other_store(
            borrowed.disk,
            bucket,
            network=self._config.network,
            owner=owner,
            node=self._config.node,
            workers=self._workers,
            clock=self._clock,
            entropy=self._entropy,
        ) as store:
            parts = await store.parts(owner)
            await self._recovery.take_claims(store, parts, progress, target=None)
            # Released blocks are imported too. Older catalog heads need them, and even a bucket's newest head may be
            # some minutes older than its releases.
            await self._recovery.take_released(store, parts, progress)
            if isinstance(store, TargetStore):
                progress.skipped.update(store.skipped_objects)
        # The claim parts that were already here are gone through too, in order to count the blocks that they still
        # lack.
        earlier = sorted(set(await self._storage.segments.parts(owner)).difference(parts))
        await self._recovery.take_claims(self._storage.segments, earlier, progress, target=None)
        await self._on_disk(self._state.database.write, partial(self._add_old_heads, old_heads))
        await self._members.absorb(Sync(heads=tuple(head.signed for head in heads)))
        progress.as_of = max(head.created for head in heads)

    def _read_state(self, borrowed: BorrowedDisk) -> tuple[NetworkState, list[tuple[int, bytes]]]:
        """Read the membership and the catalog heads from the database of another data directory, for a recovery.

        Also returns the owner's superseded catalog heads, each as its time of arrival and its signed bytes.
        """
        try:
            with closing(State.open(borrowed.disk)) as state:
                statements, records, heads = state.known()
                # If that node has left this network, these values are all that it still knows of it.
                former = read_former_values(state)
                known = NetworkState((*borrowed.statements, *statements, *former), tuple(records), (*heads, *former))
                return known, state.old_heads.of(self._config.owner)
        except HomeError as error:
            message = error.message.replace("This data directory", "That data directory")
            raise HomeError(message, "Recover from another store, or from a member.") from None

    def _valid(self, blobs: Iterable[bytes]) -> tuple[bytes, ...]:
        """Return the gossip values that verify, because one damaged value would get the whole batch rejected.

        Heads are left out, since they must follow the data to which they refer.
        """
        valid = list[bytes]()
        for blob in blobs:
            with suppress(IntegrityError):
                valid += [] if isinstance(check_value(blob, self._config.network), Head | None) else [blob]
        return tuple(valid)

    def _own_heads(self, blobs: Iterable[bytes]) -> list[Head]:
        heads = list[Head]()
        for blob in blobs:
            with suppress(IntegrityError):
                heads.append(Head.parse(blob, self._config.network))
        return [head for head in heads if head.owner == self._config.owner]

    def _add_old_heads(self, old_heads: Sequence[tuple[int, bytes]]) -> None:
        for arrived, signed in old_heads:
            self._state.old_heads.add(self._own_heads([signed]), arrived)
        self._state.old_heads.note_imported(self._config.owner, max((arrived for arrived, _ in old_heads), default=0))
